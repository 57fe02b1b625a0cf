//! `highwater cluster`: runs processes of this program as a cluster.

use std::io;
use std::path::PathBuf;

use highwater_cluster::{ClusterArguments, ClusterError};

use crate::output::{Exit, Failure};

pub(crate) fn run(arguments: &ClusterArguments) -> Result<Exit, Failure> {
    highwater_cluster::run(arguments, &program()?, &mut io::stdout(), &mut io::stderr())?;
    Ok(Exit::Holds)
}

/// The program that nodes run: this one.
pub(crate) fn program() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|error| Failure::usage(format!("cannot find the path of this executable: {error}")))
}

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Refused(why) => Self::usage(why),
            ClusterError::Failed(why) => Self::failed(why),
        }
    }
}
