//! The nodes' ids in their own protocol. The proxies need them from the first vote on, and only a cluster that serves tells them.

use std::collections::BTreeMap;

use super::Nodes;

impl Nodes {
    pub(super) fn expect_ids(&self) {
        let Some(messages) = self.messages() else { return };
        match self.expected_ids() {
            Some(ids) => messages.set_ids(&ids),
            None => messages.ignore_ids(),
        }
    }

    /// Brokers are taken to number themselves as in the first cluster. ZooKeeper's servers tell their ids only to `conf`, which is off by default.
    pub(crate) fn expected_ids(&self) -> Option<BTreeMap<i32, i32>> {
        let launch = &self.launch;
        let has_given_ids = (launch.uses("id") || launch.uses("node.id")) && !launch.uses("index");
        let added = launch.added_to_ids.get().copied().unwrap_or_default();
        (has_given_ids || !launch.is_ensemble()).then(|| self.layout.ids(added))
    }

    /// Takes the ids that Metadata has shown, by node.
    pub(crate) fn learn_ids(&self, ids: &BTreeMap<i32, i32>) {
        if let Some((found, given)) = ids.values().zip(self.layout.ids(0).into_values()).next() {
            self.launch.added_to_ids.get_or_init(|| found.saturating_sub(given));
        }
        self.messages().inspect(|messages| messages.set_ids(ids));
    }

    /// The checks that the proxies have left out because of the launch file, and why.
    pub(crate) fn checks_left_out(&self) -> Option<String> {
        let messages = self.messages().filter(|_| self.layout.nodes().count() > 1)?;
        if self.expected_ids().is_none() {
            return Some(format!(
                "checks of the messages between the servers (in {}, make {{{{node.id}}}} or {{{{id}}}} each server's id, and do not use {{{{index}}}})",
                self.launch.origin
            ));
        }
        messages.why_uncounted().map(|why| format!("counts of votes and fetches between the nodes ({why})"))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;
    use crate::Launch;
    use crate::starter::Starter;

    fn starter(head: &str, command: &str) -> Starter {
        let text =
            format!("{head}\ncuts = ['proxies']\n[node]\ncommand = 'x {{{{advertised.client}}}} {command}'");
        Starter::new(Arc::new(Launch::parse(&text, "x.toml", Path::new("/"), &[]).unwrap())).unwrap()
    }

    /// For each of two clusters that show these ids, whether they were expected.
    fn are_expected(ids: [i32; 2]) -> [bool; 2] {
        let (starter, ids) = (starter("", ""), BTreeMap::from_iter((1..).zip(ids)));
        [(); 2].map(|()| {
            let nodes = starter.prepare(&[1, 2], &BTreeMap::new()).unwrap();
            let expected = nodes.expected_ids().unwrap();
            nodes.learn_ids(&ids);
            expected == ids
        })
    }

    #[test]
    fn consecutive_ids_are_known_from_the_second_cluster_on() {
        assert_eq!(
            [[1, 2], [0, 1], [1001, 1002]].map(are_expected),
            [[true; 2], [false, true], [false, true]]
        );
        assert_eq!(are_expected([10, 20]), [false; 2]);
    }

    #[test]
    fn ensemble_with_its_own_ids_is_told_what_it_loses() {
        let left_out = |command, nodes| {
            starter("protocol = 'zookeeper'", command)
                .prepare(nodes, &BTreeMap::new())
                .unwrap()
                .checks_left_out()
        };
        assert!(left_out("{{index}}", &[1, 2]).unwrap().contains("or {{id}} each server's id"));
        assert_eq!([left_out("{{id}}", &[1, 2]), left_out("{{index}}", &[1])], [None, None]);
    }
}
