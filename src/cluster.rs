//! `highwater cluster`: runs processes of this program as a cluster.

use std::io;

use highwater_cluster::{ClusterArguments, ClusterError};

use crate::output::{Exit, Failure};

pub(crate) fn run(arguments: &ClusterArguments) -> Result<Exit, Failure> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::usage(format!("cannot find the path of this executable: {error}")))?;
    match highwater_cluster::run(arguments, &program, &mut io::stdout(), &mut io::stderr()) {
        Ok(()) => Ok(Exit::Holds),
        Err(ClusterError::Refused(why)) => Err(Failure::usage(why)),
        Err(ClusterError::Failed(why)) => Err(Failure { message: why, exit: Exit::Violated }),
    }
}
