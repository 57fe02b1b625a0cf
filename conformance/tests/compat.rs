//! The frozen types convert to the suite's and back without loss, and a target written against them is played.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use highwater_conformance::case::cases;
use highwater_conformance::play::{Verdict, needs, play};
use highwater_conformance::scenario::{LiveStep, Member, Scenario, Step, parse};
use highwater_conformance::suite::Registry;
use highwater_conformance::targets::cluster::{Election, PartitionView, Partitions, ReplicaView, Topic};
use highwater_conformance::targets::exec::EnvironmentAct;
use highwater_conformance::targets::exec::protocol::Act;
use highwater_conformance::targets::{Builder, Capability, Extension, Fault, Setup, System};
use highwater_conformance_suite as suite;

#[test]
fn every_case_converts_both_ways_and_has_the_same_json() {
    for (frozen, current) in cases().unwrap().into_iter().zip(suite::case::cases().unwrap()) {
        let (id, frozen, current) = (frozen.id, frozen.scenario, current.scenario);
        assert_eq!(suite::scenario::Scenario::from(frozen.clone()), current, "{id}");
        let json = serde_json::to_value(&frozen).unwrap();
        assert_eq!(json, serde_json::to_value(&current).unwrap(), "{id}");
        assert_eq!(serde_json::from_value::<Scenario>(json).unwrap(), frozen, "{id}");
        assert_eq!((frozen.members(), frozen.about()), (current.members(), current.about()), "{id}");
    }
}

#[test]
fn later_steps_and_capabilities_are_where_the_first_releases_had_them() {
    let mut scenario = parse("title: t\nneeds: live\nquorum: n1 n2\ntransfer n1 -> n2\nkill n1\n").unwrap();
    let step = &scenario.steps[0].step;
    assert!(matches!(step, Step::Configure { key, .. } if key == "highwater.live"));
    assert_eq!(step.live_step(), Some(LiveStep::Transfer { from: Member(1).into(), to: Member(2) }));
    assert_eq!(needs(&scenario), [Capability::Processes].into());
    assert_eq!(scenario.needed_extensions(), [Extension::Live, Extension::LeaderTransfer].into());
    scenario.require(Extension::Steady);
    assert_eq!((&scenario.needs[..], &scenario.config["highwater.needs"][..]), (&[][..], "live,steady"));
}

#[test]
fn acts_promise_frozen_capabilities() {
    let (word, capabilities) = suite::adapter::protocol::Act::from(EnvironmentAct::Pass { ms: 1 }).promise();
    let frozen = Act::from(EnvironmentAct::Pass { ms: 1 }).promise();
    assert_eq!(frozen.0, word);
    assert!(!frozen.1.is_empty() && frozen.1.iter().all(|one| capabilities.contains(&(*one).into())));
}

/// A user's target: the reference behind the frozen traits. It records the steps that it is offered.
struct Mine<T> {
    inner: T,
    offered: Rc<RefCell<Vec<Step>>>,
}

impl Builder for Mine<Box<dyn Builder>> {
    fn name(&self) -> String {
        "mine".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        self.inner.capabilities()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        Ok(Box::new(Mine { inner: self.inner.build(setup)?, offered: self.offered.clone() }))
    }
}

impl System for Mine<Box<dyn System>> {
    fn partitions(&mut self) -> Option<&mut dyn Partitions> {
        Some(self)
    }

    fn clients(&mut self) -> Option<&mut dyn suite::targets::cluster::Clients> {
        self.inner.clients()
    }

    fn clock(&mut self) -> Option<&mut dyn suite::targets::cluster::Clock> {
        self.inner.clock()
    }
}

impl Partitions for Mine<Box<dyn System>> {
    fn offers(&mut self, step: &Step) -> Result<(), Fault> {
        self.offered.borrow_mut().push(step.clone());
        self.inner.partitions().unwrap().offers(step)
    }

    fn create(&mut self, topic: &Topic) -> Result<(), Fault> {
        self.inner.partitions().unwrap().create(topic)
    }

    fn delete(&mut self, topic: &str) -> Result<(), Fault> {
        self.inner.partitions().unwrap().delete(topic)
    }

    fn partition(&mut self, node: Member, topic: &str) -> Result<Option<PartitionView>, Fault> {
        self.inner.partitions().unwrap().partition(node, topic)
    }

    fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault> {
        self.inner.partitions().unwrap().replica(node, topic)
    }

    fn elect(&mut self, topic: &str, election: Election) -> Result<(), Fault> {
        self.inner.partitions().unwrap().elect(topic, election)
    }

    fn configure(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault> {
        self.inner.partitions().unwrap().configure(topic, key, value)
    }

    fn controller(&mut self, node: Member) -> Result<Option<Member>, Fault> {
        self.inner.partitions().unwrap().controller(node)
    }
}

#[test]
fn target_with_the_frozen_traits_is_played_and_judged() {
    let inner = Registry::default().open("reference", None).unwrap().builder().unwrap();
    assert!(inner.extensions().contains(&Extension::VoterChanges));
    let mut mine = Mine { inner, offered: Rc::default() };
    let scenario = |value: &str| {
        parse(&format!(
            "title: t\nwithin: 2s\ncluster: n1\ntopic: t on n1\nproduce t a\nexpect t reads is {value}\n"
        ))
        .unwrap()
    };
    assert_eq!(play(&scenario("a"), &mut mine, 1).verdict, Verdict::Pass);
    assert!(mine.offered.borrow().contains(&scenario("a").steps[0].step));
    assert!(matches!(play(&scenario("b"), &mut mine, 1).verdict, Verdict::Fail(_)));
    let dynamic = parse("title: t\nneeds: voter-changes\nquorum: n1\nsettle\n").unwrap();
    assert_eq!(
        play(&dynamic, &mut mine, 1).verdict,
        Verdict::Skip { because: "mine has no voter-changes".to_owned() }
    );
}
