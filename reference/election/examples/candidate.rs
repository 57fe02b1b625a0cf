//! An example candidate. Run several, each in its own terminal:
//!
//! ```text
//! cargo run -p highwater-election --example candidate -- 127.0.0.1:2181 anna
//! cargo run -p highwater-election --example candidate -- 127.0.0.1:2181 bert
//! ```
//!
//! Ctrl-C withdraws the offer, and the next candidate leads at once. After `kill -9` or `kill -STOP`, the
//! next candidate leads once the old leader's session has expired.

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

/// Leads whenever possible, until the offer ends.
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
            // Leader-only work goes here, passing the token to the resource.
            println!("{name}: works");
            tokio::select! {
                ended = leadership.ended() => println!("{name}: no longer the leader: {ended}"),
                () = tokio::time::sleep(Duration::from_secs(2)) => {}
            }
        }
    }
}
