//! Embeds a coordination server in your own program: `cargo run --release -p highwater-coordination --example
//! serve -- zoo.cfg`.

use std::error::Error;
use std::io::{Write, stdout};
use std::path::Path;

use highwater_coordination::{Server, ServiceConfig};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::args().nth(1).ok_or("which configuration? serve zoo.cfg")?;
    let mut server = Server::start(ServiceConfig::load(Path::new(&file), &[])?).await?;
    let mode = server.serves().await?;
    writeln!(stdout(), "{} serves as {}", server.address(), mode.name())?;
    tokio::select! {
        ended = server.ended() => ended?,
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    Ok(server.stop().await?)
}
