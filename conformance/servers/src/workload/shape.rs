//! What the seed draws for a new cluster: its nodes, their roles and their settings.

use std::collections::BTreeMap;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Fault;

use super::round::Round;
use super::scripts::shares::share_of;
use super::{Statuses, Workload};
use crate::Launch;
use crate::launch::file::Feature;

/// The nodes and voters of consecutive seeds, so that a short run has each kind of cluster. Seed 1 has three nodes.
const SIZES: [(usize, usize); 12] =
    [(3, 3), (3, 3), (1, 1), (4, 3), (3, 3), (5, 5), (2, 2), (3, 3), (4, 4), (3, 3), (5, 3), (6, 5)];

/// The places in [`SIZES`] that get dedicated controllers instead, if the launch file allows.
const DEDICATED: [usize; 2] = [3, 7];

/// How many controllers such a cluster has, and its fewest brokers. One of each kind may then fail.
const CONTROLLERS: usize = 3;
const BROKERS_MIN: usize = 3;

/// The first broker's `{{node.id}}` for consecutive seeds. Faulty servers mistake 0 for no node, cut ids to a byte, or use them as indexes.
/// No seed that draws a single node gets 0, where a field that is never set would look right.
const FIRST_BROKER_IDS: [i32; 4] = [255, 0, 1, 0];

/// The same for ZooKeeper's servers, whose ids are 1 to 254. The id is the top byte of a session id, which is negative from 128 on.
/// As text, 10 sorts before 9.
const FIRST_SERVER_IDS: [i32; 4] = [1, 127, 128, 9];

#[derive(Clone, Default)]
pub(crate) struct Shape {
    pub(crate) ids: Vec<i32>,
    /// The last nodes, which are only brokers or observers.
    pub(crate) non_voters: Vec<i32>,
    /// Whether the others are only controllers.
    pub(crate) has_dedicated_controllers: bool,
    /// `{{node.id}}` minus `{{id}}`.
    pub(crate) id_offset: i32,
    pub(crate) settings: BTreeMap<String, String>,
}

impl Shape {
    /// For a cluster that someone else has started.
    pub(super) fn of(nodes: impl IntoIterator<Item = i32>) -> Self {
        Self { ids: nodes.into_iter().collect(), ..Self::default() }
    }

    pub(super) fn voters(&self) -> usize {
        self.ids.len() - self.non_voters.len()
    }

    /// Each node's `{{node.id}}`.
    pub(super) fn node_ids(&self) -> BTreeMap<i32, i32> {
        self.ids.iter().map(|node| (*node, node + self.id_offset)).collect()
    }

    /// For the header of a history.
    pub(super) fn describe(&self, seed: u64, listed_ids: Option<&str>) -> String {
        let roles = if self.has_dedicated_controllers { " that are only controllers" } else { "" };
        let ids = listed_ids.map(|ids| format!(" (node ids {ids})")).unwrap_or_default();
        let settings = String::from_iter(self.settings.iter().map(|(key, value)| format!(" {key}={value}")));
        format!("seed {seed}, {} nodes, {} voters{roles}{ids}{settings}", self.ids.len(), self.voters())
    }

    /// Whether a node serves clients.
    pub(super) fn serves(&self, id: i32) -> bool {
        !self.has_dedicated_controllers || self.non_voters.contains(&id)
    }
}

/// Such as `n1=0 n2=1`. `None` if each node's id is its number.
pub(super) fn list_ids(ids: &BTreeMap<Node, i32>) -> Option<String> {
    let listed = Vec::from_iter(ids.iter().map(|(node, id)| format!("n{node}={id}"))).join(" ");
    ids.iter().any(|(node, id)| node != id).then_some(listed)
}

fn place_of(seed: u64) -> usize {
    (seed % SIZES.len() as u64) as usize
}

/// Some checks need a single node. If none of these seeds draws one, this gives a seed to replace, and the next that does.
/// Both have the same share of the scripts.
pub(super) fn swap_for_single_node(first: u64, count: usize) -> Option<(u64, u64)> {
    let seeds = (0..).map(|number| first.wrapping_add(number));
    let (place, single) = seeds.clone().enumerate().find(|(_, seed)| SIZES[place_of(*seed)].0 == 1)?;
    let replaced = seeds.take(count).filter(|seed| share_of(*seed) == share_of(single)).last()?;
    (place >= count).then_some((replaced, single))
}

pub(super) fn draw<W: Workload>(
    launch: &Launch,
    round: Round<'_>,
    rng: &mut Rng,
    statuses: &Statuses,
) -> Result<Shape, Fault> {
    let place = place_of(round.seed);
    let ((drawn, voters), dedicated) = (SIZES[place], dedicated_size(launch, round, place)?);
    let size = dedicated.or(round.nodes.map(usize::from)).unwrap_or_else(|| launch.nearest_size(drawn));
    let controllers = if dedicated.is_some() { CONTROLLERS } else { 0 };
    launch.admit(size, BTreeMap::new())?;
    let mut settings = BTreeMap::new();
    for (key, value) in W::settings(rng, size - controllers, round.seed) {
        if value.contains("{{data}}") && !launch.sees_data_directory() {
            continue;
        }
        let need = W::SETTINGS_THAT_NEED.iter().find(|it| it.0 == key).map(|it| &it.1);
        match launch.admit(size, [(key.to_owned(), value)].into()) {
            Ok(admitted)
                if need.is_some_and(|need| {
                    !launch.capabilities().contains(need) || !admitted.contains_key(key)
                }) =>
            {
                statuses.leave_out(format!(
                    "{key} in the nodes' files, which {} does not allow for",
                    launch.origin
                ));
            }
            Ok(admitted) => settings.extend(admitted),
            Err(_) => statuses.leave_out(format!(
                "settings that {} does not pass on, such as sizes of segments and snapshots",
                launch.origin
            )),
        }
    }
    let ids: Vec<i32> = (1..).take(size).collect();
    // The other nodes can fail without the quorum, and follow it as observers.
    let has_roles = launch.has_roles() || launch.has_observers();
    let voters = match dedicated {
        Some(_) => CONTROLLERS,
        None if size == drawn => voters,
        None => rng.choice([3, size]).unwrap_or(size),
    };
    let non_voters: Vec<i32> = ids.iter().copied().skip(voters).filter(|_| has_roles).collect();
    let first_ids = if launch.is_ensemble() { FIRST_SERVER_IDS } else { FIRST_BROKER_IDS };
    let id_offset = if launch.has_drawn_ids() { first_ids[place % first_ids.len()] - 1 } else { 0 };
    Ok(Shape { ids, non_voters, has_dedicated_controllers: dedicated.is_some(), id_offset, settings })
}

/// The size of the cluster, if it gets dedicated controllers.
fn dedicated_size(launch: &Launch, round: Round<'_>, place: usize) -> Result<Option<usize>, Fault> {
    if launch.is_ensemble() {
        return Ok(None);
    }
    if round.has_dedicated_controllers {
        let size = size_with_controllers(launch, round.nodes, SIZES[place].0);
        return size.map(Some).map_err(|why| Fault::Broken(format!("--dedicated-controllers: {why}")));
    }
    let is_drawn = round.nodes.is_none() && DEDICATED.contains(&place);
    Ok(size_with_controllers(launch, None, BROKERS_MIN).ok().filter(|_| is_drawn))
}

/// The size of a cluster with dedicated controllers and about so many brokers, unless the user has chosen the `nodes`.
pub(crate) fn size_with_controllers(
    launch: &Launch,
    nodes: Option<u8>,
    brokers: usize,
) -> Result<usize, String> {
    let (origin, fewest) = (&launch.origin, CONTROLLERS + BROKERS_MIN);
    match nodes.map_or_else(|| launch.nearest_size(fewest.max(CONTROLLERS + brokers)), usize::from) {
        _ if !launch.has(Feature::DedicatedControllers) => {
            Err(format!("add \"dedicated-controllers\" to the capabilities in {origin} (specs/launch.md)"))
        }
        size if size < fewest => Err(format!(
            "found {size} nodes, expected at least {fewest}; change --nodes, or `nodes` in {origin}"
        )),
        size => Ok(size),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::super::kafka::Kafka;
    use super::super::scripts::shares::{CLUSTERS_MIN, SHARES};
    use super::*;

    const ALLOWED: &str = "capabilities = ['dedicated-controllers']";

    fn shape(launch: &Launch, seed: u64, nodes: Option<u8>, is_chosen: bool) -> Result<Shape, Fault> {
        let round = Round {
            seed,
            nodes,
            has_dedicated_controllers: is_chosen,
            time: Duration::ZERO,
            extension: Duration::ZERO,
            is_alone: false,
            turns: None,
            sequences: &[],
            except_sequences: &[],
        };
        draw::<Kafka>(launch, round, &mut Rng::with_seed(1), &Statuses::default())
    }

    /// How many nodes are only controllers, only brokers, and both.
    fn roles(keys: &str, seed: u64, nodes: Option<u8>, is_chosen: bool) -> Result<[usize; 3], String> {
        let node = "[node]\nports = ['client', 'controller']\ncommand = 'x {{process.roles}} {{settings}}'";
        let launch = Launch::parse(&format!("{keys}\n{node}"), "x.toml", Path::new("/"), &[]).unwrap();
        let shape = shape(&launch, seed, nodes, is_chosen).map_err(|fault| fault.to_string())?;
        let controllers = shape.ids.iter().filter(|id| !shape.serves(**id)).count();
        Ok([controllers, shape.non_voters.len(), shape.ids.len() - controllers - shape.non_voters.len()])
    }

    #[test]
    fn default_run_has_a_single_node_and_each_share_on_three_voters() {
        assert_eq!([1, 7].map(|first| swap_for_single_node(first, CLUSTERS_MIN)), [None, Some((11, 14))]);
        for (first, count) in (0..24).flat_map(|first| (CLUSTERS_MIN..=13).map(move |count| (first, count))) {
            let swap = swap_for_single_node(first, count);
            let seeds =
                (first..).take(count).map(|seed| swap.filter(|it| it.0 == seed).map_or(seed, |it| it.1));
            let clusters = Vec::from_iter(seeds.map(|seed| (seed, SIZES[place_of(seed)].1)));
            // The command that repeats a failure begins with its seed.
            assert_eq!(clusters[0].0, first);
            assert!(clusters.iter().any(|it| it.1 == 1), "{clusters:?}");
            let has_share = |share| clusters.iter().any(|it| share_of(it.0) == share && it.1 >= 3);
            assert!((0..SHARES).all(has_share), "{clusters:?}");
        }
    }

    #[test]
    fn only_nodes_that_take_a_node_id_get_others_than_their_numbers() {
        let first_ids = |head: &str, id: &str| {
            let text = format!("{head}\n[node]\ncommand = 'x {{{{{id}}}}}'");
            let launch = Launch::parse(&text, "x.toml", Path::new("/"), &[]).unwrap();
            [1, 2, 3, 4, 14].map(|seed| shape(&launch, seed, None, false).unwrap().id_offset + 1)
        };
        assert_eq!(first_ids("", "node.id"), [0, 1, 0, 255, 1]);
        assert_eq!(first_ids("protocol = 'zookeeper'", "node.id"), [127, 128, 9, 1, 128]);
        assert_eq!([first_ids("", "id"), first_ids("protocol = 'zookeeper'", "id")], [[1; 5]; 2]);
    }

    #[test]
    fn only_a_file_that_allows_it_gets_dedicated_controllers() {
        assert_eq!(roles(ALLOWED, 3, None, false), Ok([3, 3, 0]));
        assert_eq!(roles(ALLOWED, 1, None, false), Ok([0, 0, 3]));
        assert_eq!(roles(ALLOWED, 3, Some(4), false), Ok([0, 1, 3]));
        assert_eq!(roles(&format!("{ALLOWED}\nnodes = [1, 4]"), 3, None, false), Ok([0, 1, 3]));
        assert!((0..24).all(|seed| roles("", seed, None, false).unwrap()[0] == 0));
    }

    #[test]
    fn flag_gives_each_cluster_three_controllers_or_says_what_is_missing() {
        assert_eq!(
            [1, 2, 5].map(|seed| roles(ALLOWED, seed, None, true).unwrap()),
            [[3, 3, 0], [3, 3, 0], [3, 5, 0]]
        );
        assert_eq!(roles(ALLOWED, 1, Some(7), true), Ok([3, 4, 0]));
        assert!(roles(ALLOWED, 1, Some(5), true).unwrap_err().contains("found 5 nodes, expected at least 6"));
        assert!(roles("", 1, None, true).unwrap_err().contains("to the capabilities in x.toml"));
    }
}
