//! Follows the topics and the groups' settings in the cluster's metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_core::Offset;
use highwater_core::collect::CollectTree;
use highwater_core::controller::ConfigKey;
use highwater_core::group::MetadataImage;
use highwater_log::disk::RealDisk;
use highwater_node::Node;

use crate::config::ConsumerGroups;
use crate::runtime::{NodeHandle, Stopped};
use crate::{pattern, reconfigure};

/// The topics as of the last check.
#[derive(Debug, Clone)]
pub(super) struct Topics {
    settings: Arc<ConsumerGroups>,
    /// The settings of brokers and groups, from which the image has its configurations.
    configs: Arc<[(ConfigKey, BTreeMap<String, String>)]>,
    /// The applied metadata offset.
    pub(super) applied: Option<Offset>,
    pub(super) image: Arc<MetadataImage>,
}

impl Topics {
    pub(super) fn new(settings: ConsumerGroups, has_authorizer: bool) -> Self {
        let mut image = MetadataImage::default();
        image.resolve_regex = pattern::matching_topics;
        image.has_authorizer = has_authorizer;
        image.config = settings.config(&BTreeMap::new(), &BTreeMap::new());
        Self { settings: settings.into(), configs: Arc::default(), applied: None, image: image.into() }
    }

    /// Updates the image. Returns the names of the topics deleted since the last call, even if a name has been
    /// reused.
    pub(super) async fn deleted(&mut self, node: &NodeHandle) -> Result<Vec<String>, Stopped> {
        let mut topics = self.clone();
        let looked = node.look(move |node| {
            let deleted = topics.compare(node);
            (topics, deleted)
        });
        let (topics, deleted) = looked.await?;
        *self = topics;
        Ok(deleted)
    }

    fn compare(&mut self, node: &Node<RealDisk>) -> Vec<String> {
        let applied = node.metadata_applied();
        if self.applied == Some(applied) {
            return Vec::new();
        }
        self.applied = Some(applied);
        self.compare_settings(node);
        let (old, now) = (self.image.clone(), node.image().topic_names());
        let mut deleted = Vec::new();
        for (name, (id, _)) in old.topics() {
            let stays = now.get(name) == Some(id);
            if !stays {
                self.change_topics(applied).remove_topic(name);
                deleted.push(name.clone());
            }
        }
        for (id, topic) in node.image().topics() {
            let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            if old.topics().get(&topic.name) != Some(&(*id, count)) {
                self.change_topics(applied).set_topic(&topic.name, *id, count);
            }
        }
        deleted
    }

    /// Most metadata changes no topic, and then the image and its version stay.
    fn change_topics(&mut self, applied: Offset) -> &mut MetadataImage {
        let image = Arc::make_mut(&mut self.image);
        image.version = applied;
        image
    }

    fn compare_settings(&mut self, node: &Node<RealDisk>) {
        let configs = node.image().configs().iter().filter(|(key, _)| key.kind != ConfigKey::TOPIC);
        if configs.clone().eq(self.configs.iter().map(|(key, own)| (key, own))) {
            return;
        }
        self.configs = configs.map(|(key, own)| (key.clone(), own.clone())).collect();
        let broker = reconfigure::settings_of(node.image(), node.id());
        let config = self.settings.config(&broker, &BTreeMap::new());
        let groups = node.image().configs().iter().filter(|(key, _)| key.kind == ConfigKey::GROUP);
        let groups: BTreeMap<_, _> =
            groups.map(|(key, own)| (key.name.clone(), self.settings.config(&broker, own))).collect_tree();
        if config != self.image.config || groups != self.image.group_configs {
            let image = Arc::make_mut(&mut self.image);
            (image.config, image.group_configs) = (config, groups);
        }
    }
}
