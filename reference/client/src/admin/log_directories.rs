//! A broker's log directories (KIP-113).

use highwater_wire::messages::alter_replica_log_dirs::request::AlterReplicaLogDir;
use highwater_wire::messages::alter_replica_log_dirs::response::AlterReplicaLogDirTopicResult;
use highwater_wire::messages::describe_log_dirs::response::DescribeLogDirsResult;
use highwater_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};

use super::Admin;
use crate::error::{ClientError, check};

impl Admin {
    /// Lists a broker's log directories, with their replicas and future replicas.
    ///
    /// # Errors
    /// If there is no response, or the request is refused.
    pub async fn describe_log_dirs(&self, broker: i32) -> Result<Vec<DescribeLogDirsResult>, ClientError> {
        let request = DescribeLogDirsRequest { topics: None };
        let ask = || async { self.broker(broker).await?.ask(&request).await };
        let response = self.cluster().retry("DescribeLogDirs", true, ask).await?;
        check("DescribeLogDirs", || format!("broker {broker}"), response.error_code, None)?;
        Ok(response.results)
    }

    /// Begins to move replicas to other directories of their broker. Each partition's error is in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn alter_replica_log_dirs(
        &self,
        broker: i32,
        dirs: Vec<AlterReplicaLogDir>,
    ) -> Result<Vec<AlterReplicaLogDirTopicResult>, ClientError> {
        let request = AlterReplicaLogDirsRequest { dirs };
        let ask = || async { self.broker(broker).await?.ask(&request).await };
        Ok(self.cluster().retry("AlterReplicaLogDirs", true, ask).await?.results)
    }
}
