//! A candidate to try with others, each in a terminal of its own:
//!
//! ```text
//! cargo run -p highwater-election --example candidate -- 127.0.0.1:2181 anna
//! cargo run -p highwater-election --example candidate -- 127.0.0.1:2181 bert
//! ```
//!
//! Ctrl-C withdraws the offer, and the next one leads at once. Kill one with `kill -9`, or stop it with `kill -STOP`: the next one leads once its session is over.

#![expect(clippy::print_stdout, reason = "a program for people")]

use std::time::Duration;

use highwater_election::{Election, Error, Offer};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut arguments = std::env::args().skip(1);
    let (Some(servers), Some(name)) = (arguments.next(), arguments.next()) else {
        println!("expected where the service is and a name: candidate HOST:PORT,… NAME");
        std::process::exit(2);
    };
    let election = Election::new(servers, "/highwater/election-example").named(name.as_str());
    loop {
        let mut offer = match election.offer().await {
            Ok(offer) => offer,
            Err(error @ Error::Unreachable { .. }) => {
                println!("{error} Trying again.");
                continue;
            }
            Err(error) => return Err(error),
        };
        println!("{name}: offers to lead, with {}", offer.path());
        tokio::select! {
            why = campaign(&mut offer, &name) => println!("{name}: {why}"),
            _ = tokio::signal::ctrl_c() => {
                offer.resign().await?;
                println!("{name}: has withdrawn its offer");
                return Ok(());
            }
        }
    }
}

/// Leads whenever it can, until the offer is over.
async fn campaign(offer: &mut Offer, name: &str) -> Error {
    loop {
        if let Ok(Some(leader)) = offer.leader().await {
            println!("{name}: {} leads", String::from_utf8_lossy(&leader));
        }
        let leadership = match offer.lead().await {
            Ok(leadership) => leadership,
            Err(over) => return over,
        };
        println!("{name}: leads, with the token {}", leadership.token());
        while leadership.holds() {
            // What only the leader may do, shown to the resource with the token.
            println!("{name}: works");
            tokio::select! {
                ended = leadership.ended() => println!("{name}: no longer the leader: {ended}"),
                () = tokio::time::sleep(Duration::from_secs(2)) => {}
            }
        }
    }
}
