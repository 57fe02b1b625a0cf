//! The nodes' ids in their own protocol. The proxies need them from the first vote on, and only a cluster that serves tells them.

use std::collections::BTreeMap;

use super::Nodes;

impl Nodes {
    /// Brokers are taken to number themselves as in the first cluster. No client's request tells the id of a ZooKeeper server.
    pub(super) fn expect_ids(&self) {
        let (Some(messages), launch) = (self.messages(), &self.launch) else { return };
        if !launch.is_ensemble() {
            messages.set_ids(&self.expected_ids);
        } else if !(launch.uses("id") || launch.uses("node.id")) || launch.uses("index") {
            messages.ignore_ids();
        }
    }

    /// Takes the ids that Metadata has shown, by node.
    pub(crate) fn learn_ids(&self, ids: &BTreeMap<i32, i32>) {
        if let Some((found, given)) = ids.values().zip(self.layout.ids(0).into_values()).next() {
            self.launch.added_to_ids.get_or_init(|| found.saturating_sub(given));
        }
        self.messages().inspect(|messages| messages.set_ids(ids));
    }

    /// Whether the proxies have put the first messages down to the wrong nodes, or to none.
    pub(crate) fn were_mistaken(&self, ids: &BTreeMap<i32, i32>) -> bool {
        self.messages().is_some() && *ids != self.expected_ids
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;
    use crate::Launch;
    use crate::starter::Starter;

    /// For each of two clusters that show these ids, whether the proxies were mistaken.
    fn mistakes(ids: [i32; 2]) -> [bool; 2] {
        let text = "cuts = ['proxies']\n[node]\ncommand = 'x {{advertised.client}}'";
        let launch = Launch::parse(text, "x.toml", Path::new("/"), &[]).unwrap();
        let (starter, ids) = (Starter::new(Arc::new(launch)).unwrap(), (1..).zip(ids).collect());
        [(); 2].map(|()| {
            let nodes = starter.prepare(&[1, 2], &BTreeMap::new()).unwrap();
            nodes.learn_ids(&ids);
            nodes.were_mistaken(&ids)
        })
    }

    #[test]
    fn consecutive_ids_are_known_from_the_second_cluster_on() {
        assert_eq!([[1, 2], [0, 1], [1001, 1002]].map(mistakes), [[false; 2], [true, false], [true, false]]);
        assert_eq!(mistakes([10, 20]), [true; 2]);
    }
}
