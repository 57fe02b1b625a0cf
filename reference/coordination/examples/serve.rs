//! Embeds a coordination server in your own program: `cargo run --release -p highwater-coordination --example
//! serve -- zoo.cfg`.

use std::error::Error;
use std::io::{Write, stdout};
use std::path::Path;

use highwater_coordination::{Server, ServiceConfig};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::args().nth(1).ok_or("which configuration? serve zoo.cfg")?;
    tracing_subscriber::fmt().with_ansi(false).with_writer(std::io::stderr).init();
    let (config, security) = ServiceConfig::load_secured(Path::new(&file), &[])?;
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    let mut server = Server::start_secured(config, security).await?;
    let mode = server.serves().await?;
    writeln!(stdout(), "{} serves as {}", server.address(), mode.name())?;
    tokio::select! {
        ended = server.ended() => ended?,
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    Ok(server.stop().await?)
}
