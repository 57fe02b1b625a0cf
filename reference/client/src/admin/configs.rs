//! Configuration of topics, brokers and groups.

use highwater_wire::Str;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_configs::response::DescribeConfigsResult;
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::incremental_alter_configs::response::AlterConfigsResourceResponse;
use highwater_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::Admin;
use crate::error::ClientError;

/// The kinds of resource that can be configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ResourceKind {
    /// A topic.
    Topic = 2,
    /// A broker, or all brokers if the name is empty.
    Broker = 4,
    /// A consumer group.
    Group = 32,
}

/// A configurable resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The resource's kind.
    pub kind: ResourceKind,
    /// The resource's name. For a broker, this is its id or empty.
    pub name: Str,
}

impl ConfigResource {
    /// The resource for a topic.
    pub fn topic(name: impl Into<Str>) -> Self {
        Self { kind: ResourceKind::Topic, name: name.into() }
    }

    /// The id of the broker that must be asked directly about this resource, if any.
    fn owner(&self) -> Option<i32> {
        (self.kind == ResourceKind::Broker).then(|| self.name.parse().ok()).flatten()
    }
}

impl Admin {
    /// Describes the configuration of these resources, with sources and synonyms. A broker's own
    /// configuration is requested from that broker. Per-resource errors are in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn describe_configs(
        &self,
        of: &[ConfigResource],
        synonyms: bool,
    ) -> Result<Vec<DescribeConfigsResult>, ClientError> {
        let (owned, shared): (Vec<_>, Vec<_>) = of.iter().partition(|resource| resource.owner().is_some());
        let mut results = Vec::new();
        for group in shared.chunks(1000) {
            let request = describing(group, synonyms);
            results.extend(self.describe(&request, |_| None).await?.results);
        }
        for resource in owned {
            let request = describing(&[resource], synonyms);
            let broker = resource.owner().unwrap_or(-1);
            let ask = || async { self.broker(broker).await?.ask(&request).await };
            results.extend(self.cluster().retry("DescribeConfigs", true, ask).await?.results);
        }
        Ok(results)
    }

    /// Alters individual configuration keys (KIP-339). Per-resource errors are in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn alter_configs(
        &self,
        changes: Vec<(ConfigResource, Vec<AlterableConfig>)>,
    ) -> Result<Vec<AlterConfigsResourceResponse>, ClientError> {
        let resource = |(resource, configs): (ConfigResource, Vec<AlterableConfig>)| AlterConfigsResource {
            resource_type: resource.kind as i8,
            resource_name: resource.name,
            configs,
        };
        let resources = changes.into_iter().map(resource).collect();
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let response =
            self.change(&request, |answer| super::sole(&answer.responses, |resource| resource.error_code));
        Ok(response.await?.responses)
    }
}

fn describing(resources: &[&ConfigResource], synonyms: bool) -> DescribeConfigsRequest {
    let resource = |resource: &&ConfigResource| DescribeConfigsResource {
        resource_type: resource.kind as i8,
        resource_name: resource.name.clone(),
        configuration_keys: None,
    };
    DescribeConfigsRequest {
        resources: resources.iter().map(resource).collect(),
        include_synonyms: synonyms,
        include_documentation: false,
    }
}
