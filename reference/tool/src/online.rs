//! Code shared by the tools that talk to a cluster: its address, client settings, and running a call.

use std::future::Future;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use highwater_client::Cluster;
use highwater_client::admin::Admin;

use crate::ToolError;
use crate::settings::Settings;

/// Where the cluster is.
#[derive(Debug, Clone, Args)]
pub struct Place {
    /// The brokers to connect to, as a comma-separated list of HOST:PORT
    #[arg(long, value_name = "HOST:PORT,…")]
    pub bootstrap_server: String,
    /// A file of client properties, such as request.timeout.ms
    #[arg(long, alias = "admin.config", value_name = "FILE")]
    pub command_config: Option<PathBuf>,
}

impl Place {
    /// An admin client with the settings of `--command-config`, once a broker has responded.
    pub(crate) async fn admin(&self, err: &mut dyn Write) -> Result<Admin, ToolError> {
        let settings = Settings::load(self.command_config.as_deref(), &[])?;
        Ok(Admin::new(connect(settings.into_cluster(&self.bootstrap_server, err)?).await?))
    }
}

/// Waits for a broker to respond.
pub(crate) async fn connect(cluster: Cluster) -> Result<Cluster, ToolError> {
    cluster.refresh(Some(&[])).await?;
    Ok(cluster)
}

/// Where the cluster is, for tools that can also ask its controllers.
#[derive(Debug, Clone, Args)]
#[command(group(clap::ArgGroup::new("where").required(true).multiple(false).args(["bootstrap_server", "bootstrap_controller"])))]
pub(crate) struct EitherPlace {
    /// The brokers to connect to, as a comma-separated list of HOST:PORT
    #[arg(long, aliases = ["boot", "bootstrap"], value_name = "HOST:PORT,…")]
    bootstrap_server: Option<String>,
    /// The controllers to connect to, as a comma-separated list of HOST:PORT
    #[arg(long, value_name = "HOST:PORT,…")]
    pub(crate) bootstrap_controller: Option<String>,
    /// A file of client properties, such as request.timeout.ms
    #[arg(long, alias = "admin.config", value_name = "FILE")]
    pub(crate) command_config: Option<PathBuf>,
}

impl EitherPlace {
    /// An admin client with the settings of `--command-config`.
    pub(crate) async fn admin(&self, err: &mut dyn Write) -> Result<Admin, ToolError> {
        self.admin_with(Settings::load(self.command_config.as_deref(), &[])?, err).await
    }

    pub(crate) async fn admin_with(
        &self,
        settings: Settings,
        err: &mut dyn Write,
    ) -> Result<Admin, ToolError> {
        let place = self.bootstrap_server.as_ref().or(self.bootstrap_controller.as_ref());
        let missing = || ToolError::Usage("give --bootstrap-server or --bootstrap-controller".to_owned());
        let cluster = settings.into_cluster(place.ok_or_else(missing)?, err)?;
        Ok(match self.bootstrap_server {
            Some(_) => Admin::new(connect(cluster).await?),
            None => Admin::by_controllers(cluster),
        })
    }
}

/// Runs a call to completion. Tasks get their own thread, so that records and heartbeats go out while the
/// call blocks on standard input or output.
pub(crate) fn block_on<T>(call: impl Future<Output = Result<T, ToolError>>) -> Result<T, ToolError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime
        .map_err(|error| ToolError::Refused(format!("cannot set up networking: {error}. Try again.")))?;
    let result = runtime.block_on(call);
    // A name lookup that hangs must not hold up the exit.
    runtime.shutdown_background();
    result
}

/// Parses a `KEY=VALUE` argument. As in Kafka, a key alone has an empty value.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=').unwrap_or((text, "")) {
        ("", _) => Err("expected KEY=VALUE".to_owned()),
        (key, value) => Ok((key.trim().to_owned(), value.to_owned())),
    }
}

/// Parses a list of partition numbers or similar, such as `0` or `0,2`.
pub(crate) fn numbers(text: &str) -> Result<Vec<i32>, ToolError> {
    let number = |text: &str| {
        text.trim()
            .parse::<i32>()
            .ok()
            .filter(|number| *number >= 0)
            .ok_or_else(|| ToolError::Usage(format!("found '{text}', expected a non-negative number")))
    };
    text.split(',').map(number).collect()
}
