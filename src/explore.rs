//! `highwater explore`: serves the playground.

use std::net::TcpListener;

use highwater_model::catalogue;
use highwater_model::family::Switch;
use highwater_playground::Server;

use crate::arguments::ExploreArguments;
use crate::output::{self, Exit, Failure};
use crate::{searching, specifications};

pub(crate) fn run(arguments: &ExploreArguments) -> Result<Exit, Failure> {
    let mut entry = arguments.model.as_deref().map(specifications::find_model).transpose()?;
    let request =
        searching::request(&arguments.shape, entry.as_ref().map_or(catalogue(), std::slice::from_ref))?;
    if let (None, Switch::Flaw(id)) = (entry, &request.switch) {
        let owner = catalogue().iter().find(|model| searching::has_flaw(**model, id));
        entry = Some(*owner.ok_or_else(|| {
            Failure::usage(format!("--flaw {id}: no model has this flaw; `highwater flaws` lists theirs"))
        })?);
    }
    let server = match entry {
        Some(entry) => Server::of(entry, request, arguments.stateright)?,
        None => Server::default(),
    };
    let cannot_listen = |error| {
        Failure::usage(format!(
            "--address {}: cannot listen: {error}; try another, such as --address 127.0.0.1:3001",
            arguments.address
        ))
    };
    let listener = TcpListener::bind(arguments.address).map_err(cannot_listen)?;
    let address = listener.local_addr().map_err(cannot_listen)?;
    // Exit on Ctrl-C even if the shell set it to be ignored, as it does for a script's background jobs.
    ctrlc::set_handler(|| std::process::exit(0))
        .map_err(|error| Failure::usage(format!("cannot listen for interrupts: {error}")))?;
    let name = entry.map_or("the playground", |entry| entry.name());
    output::say(&format!("{name} at http://{address} until Ctrl-C"));
    Err(cannot_listen(server.serve(&listener)))
}
