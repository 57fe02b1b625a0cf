//! Stops the node when a task that owns a core panics, as it does on a broken invariant.

use std::pin::Pin;

use super::handle::{Job, NodeHandle};

impl NodeHandle {
    /// Spawns a task that the node cannot do without. If it panics, the node fails with the panic's message.
    pub(crate) fn spawn_essential(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let node = self.clone();
        highwater_net::spawn(async move {
            if let Err(why) = highwater_net::catch_panic(task).await {
                // It may have stopped already.
                let _ = node.send(Job::Fail(why)).await;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use highwater_core::{NodeId, Uuid};
    use highwater_log::DataDirectory;
    use highwater_log::disk::RealDisk;
    use highwater_log::files::meta_properties::MetaProperties;
    use tempfile::TempDir;

    use crate::config::ServerConfig;
    use crate::{Server, Sockets};

    /// A sole controller.
    async fn start() -> (TempDir, Server) {
        let directory = tempfile::tempdir().expect("a directory");
        let (cluster_id, directory_id) = ("dGVzdHRlc3R0ZXN0dGVzdA".to_owned(), Some(Uuid(0xd001)));
        let properties = MetaProperties { cluster_id, node_id: NodeId(1), directory_id };
        DataDirectory::format(&RealDisk::open(directory.path()).expect("a disk"), &properties)
            .expect("blank");
        let socket = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let (address, path) = (socket.local_addr().expect("bound"), directory.path().display());
        let text = format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@{address}\n\
             listeners=CONTROLLER://{address}\ncontroller.listener.names=CONTROLLER\nlog.dirs={path}\n"
        );
        let config = ServerConfig::read("server.properties", text.as_bytes(), &[]).expect("a configuration");
        let sockets = Sockets::from([("CONTROLLER".to_owned(), socket)]);
        (directory, Server::start(config, sockets).await.expect("it starts"))
    }

    fn break_invariant() {
        highwater_core::invariant!(false, "kraft/vote/1", "two votes");
    }

    async fn assert_fails_with_clause(mut server: Server) {
        let ended = tokio::time::timeout(std::time::Duration::from_secs(60), server.ended()).await;
        let why = ended.expect("it stops").expect_err("it fails");
        assert!(why.ends_with("a bug in Highwater: broken invariant kraft/vote/1: two votes"), "{why}");
        assert!(server.node().look(|_| ()).await.is_err(), "it takes no more jobs");
    }

    #[tokio::test]
    async fn broken_invariant_in_the_nodes_task_stops_the_server() {
        let (_directory, server) = start().await;
        assert!(server.node().look(|_| break_invariant()).await.is_err());
        assert_fails_with_clause(server).await;
    }

    #[tokio::test]
    async fn broken_invariant_in_an_essential_task_stops_the_server() {
        let (_directory, server) = start().await;
        server.node().spawn_essential(Box::pin(async { break_invariant() }));
        assert_fails_with_clause(server).await;
    }
}
