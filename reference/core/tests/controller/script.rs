//! The verbs of the transcripts in `tests/scripts/controller`. The output is the records and responses. A flag is written `word=yes`.

use std::time::Duration;

use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerRequest, ElectionKind, MorePartitions, NewTopic,
    Rules, TopicReference,
};
use highwater_core::partition::{AlterPartition, LeaderRecovery};
use highwater_core::{NodeId, Uuid};
use highwater_lab::transcript::{Args, Outcome, Script, check_folder};

use crate::controller::invariants::{self, Before};
use crate::controller::requests::{broker_epoch, registration};
use crate::controller::show;
use crate::controller::world::{Event, World, config, config_with_elr};

/// Checks the invariants after every command.
struct Session {
    world: World,
    before: Before,
}

impl Script for Session {
    fn run(&mut self, verb: &str, args: &mut Args<'_>) -> Outcome<String> {
        let events = match verb {
            "cluster" => self.cluster(args)?,
            "register" => self.register(args)?,
            "heartbeat" => self.heartbeat(args)?,
            "unregister" => self.world.ask(ControllerRequest::UnregisterBroker(node(args)?)),
            "create" => self.create(args)?,
            "delete" => {
                let topic = TopicReference::Name(args.pos("topic")?);
                self.world.ask(ControllerRequest::DeleteTopics(vec![topic]))
            }
            "partitions" => self.partitions(args)?,
            "alter" => self.alter(args)?,
            "elect" => self.elect(args)?,
            "config" => self.config(args)?,
            "feature" => self.feature(args)?,
            "producer-ids" => {
                let broker = node(args)?;
                let broker_epoch = args.key_or("epoch", broker_epoch(self.world.image(), broker))?;
                self.world.ask(ControllerRequest::AllocateProducerIds { broker, broker_epoch })
            }
            "elapse" => self.world.elapse(Duration::from_secs_f64(args.pos("seconds")?)),
            "hold" => {
                self.world.commits = false;
                Vec::new()
            }
            "release" => {
                self.world.commits = true;
                self.world.settle()
            }
            "commit" => self.world.commit(args.key_or("upto", self.world.end())?),
            "lead" => self.lead(args)?,
            "unlead" => self.world.unlead(),
            "restart" => {
                self.world.restart(args.pos("controller")?, args.flag("snapshot"));
                Vec::new()
            }
            "show" => return self.show(args),
            other => return Err(format!("unknown command {other}").into()),
        };
        if verb == "lead" {
            self.before.clear();
        }
        invariants::check(&self.world, &mut self.before)?;
        Ok(events.iter().map(|event| show::event(self.world.image(), event)).collect())
    }
}

impl Session {
    /// `cluster brokers=3 [min-isr=2] [batch=10000] [elr] [unclean] [waits]`
    fn cluster(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let brokers = args.key_or("brokers", 3)?;
        let rebalance = args.key_or("rebalance", 0)?;
        let mut config = if args.flag("elr") { config_with_elr() } else { config() };
        config.min_isr = args.key_or("min-isr", 2)?;
        config.records_per_batch_max = args.key_or("batch", 10_000)?;
        config.unclean_election = args.flag("unclean");
        config.last_known_leader = !args.flag("waits");
        config.rebalance_interval = (rebalance > 0).then(|| Duration::from_secs(rebalance));
        self.world = World::with_brokers(config, Rules::default(), brokers);
        Ok(Vec::new())
    }

    /// `register 1 [incarnation=7] [previous=3] [rack=a] [directory=1001] [cluster=x] [features=none]`
    fn register(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let id = node(args)?.0;
        let mut request =
            registration(id, args.key_or("incarnation", id as u128)?, args.key_or("previous", -1)?);
        request.rack = args.take_key("rack").map(str::to_string);
        request.cluster = args.key_or("cluster", request.cluster)?;
        if let Some(directory) = args.take_key("directory") {
            request.directories = vec![Uuid(directory.parse()?)];
        }
        if args.take_key("features").is_some() {
            request.features.clear();
        }
        let at = args.key_or("at", self.world.leader.unwrap_or(0))?;
        Ok(self.world.ask_of(at, ControllerRequest::RegisterBroker(request)))
    }

    /// `heartbeat 1 [epoch=3] [behind] [fence] [stop]`
    fn heartbeat(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let mut heartbeat = self.world.heartbeat(node(args)?.0);
        heartbeat.broker_epoch = args.key_or("epoch", heartbeat.broker_epoch)?;
        heartbeat.metadata_offset = args.key_or("applied", heartbeat.metadata_offset)?;
        (heartbeat.want_fence, heartbeat.want_shut_down) = (args.flag("fence"), args.flag("stop"));
        Ok(self.world.ask(ControllerRequest::Heartbeat(heartbeat)))
    }

    /// `create t [partitions=1] [replicas=3] [assign=1,2/2,1] [config=key:value] [check]`
    fn create(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let name: String = args.pos("topic")?;
        let assignments = assignments(args)?;
        let default = if assignments.is_empty() { 1 } else { -1 };
        let partitions = args.key_or("partitions", default)?;
        let replication_factor = args.key_or("replicas", if assignments.is_empty() { 3 } else { -1 })?;
        let configs = args.take_key("config").and_then(|config| config.split_once(':'));
        let configs = configs.map(|(key, value)| (key.to_string(), value.to_string())).into_iter().collect();
        let validate_only = args.flag("check");
        let topics = vec![NewTopic { name, partitions, replication_factor, assignments, configs }];
        Ok(self.world.ask(ControllerRequest::CreateTopics { topics, validate_only }))
    }

    /// `partitions t 3 [assign=1,2/2,1] [check]`
    fn partitions(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let name: String = args.pos("topic")?;
        let count = args.pos("count")?;
        let more = MorePartitions { name, count, assignments: assignments(args)? };
        let validate_only = args.flag("check");
        Ok(self.world.ask(ControllerRequest::CreatePartitions { topics: vec![more], validate_only }))
    }

    /// `alter t isr=1,2 [partition=0] [by=1] [epoch=0] [at=0] [broker-epoch=3] [members=1@3,2@5] [recovering]`
    fn alter(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let name: String = args.pos("topic")?;
        let index = args.key_or("partition", 0)?;
        let image = self.world.image();
        let topic = image.topic_id(&name).unwrap_or(Uuid(99));
        let state = image.partition(topic, index);
        let leader =
            NodeId(args.key_or("by", state.and_then(|state| state.leader).map_or(1, |leader| leader.0))?);
        let known = |id| broker_epoch(image, id);
        let isr = args.take_key("isr").ok_or("isr?")?.split(',').filter(|member| !member.is_empty());
        let isr = isr.map(|member| {
            let (id, epoch) = member.split_once('@').map_or((member, None), |(id, epoch)| (id, Some(epoch)));
            let id = NodeId(id.parse()?);
            Ok((id, epoch.map_or(Ok(known(id)), str::parse)?))
        });
        let isr = isr.collect::<Outcome<Vec<_>>>()?;
        let request = AlterPartition {
            leader,
            broker_epoch: args.key_or("broker-epoch", known(leader))?,
            leader_epoch: args.key_or("epoch", state.map_or(0, |state| state.leader_epoch))?,
            partition_epoch: args.key_or("at", state.map_or(0, |state| state.partition_epoch))?,
            isr,
            recovery: if args.flag("recovering") {
                LeaderRecovery::Recovering
            } else {
                LeaderRecovery::Recovered
            },
        };
        Ok(self.world.ask(ControllerRequest::AlterPartitions(vec![(topic, index, request)])))
    }

    /// `elect preferred|unclean [t] [partition=0]`
    fn elect(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let kind = match args.next_pos() {
            Some("preferred") => ElectionKind::Preferred,
            Some("unclean") => ElectionKind::Unclean,
            other => return Err(format!("no election {other:?}").into()),
        };
        let index = args.key_or("partition", 0)?;
        let partitions = args.next_pos().map(|name| vec![(name.to_string(), index)]);
        Ok(self.world.ask(ControllerRequest::ElectLeaders { kind, partitions }))
    }

    /// `config topic=t|broker=1|brokers key set=1|append=1|subtract=1|delete [check]`
    fn config(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let resource = match (args.take_key("topic"), args.take_key("broker")) {
            (Some(topic), _) => ConfigResource::Topic(topic.to_string()),
            (_, Some(broker)) => ConfigResource::Broker(Some(NodeId(broker.parse()?))),
            _ => ConfigResource::Broker(None),
        };
        for word in ["brokers", "delete"] {
            args.take_key(word);
        }
        let operation = [
            ("set", ConfigOperation::Set as fn(String) -> ConfigOperation),
            ("append", ConfigOperation::Append),
            ("subtract", ConfigOperation::Subtract),
        ];
        let operation =
            operation.iter().find_map(|(key, make)| args.take_key(key).map(|value| make(value.into())));
        let key = args.pos("key")?;
        let validate_only = args.flag("check");
        let change = ConfigChange { key, operation: operation.unwrap_or(ConfigOperation::Delete) };
        let changes = vec![(resource, vec![change])];
        Ok(self.world.ask(ControllerRequest::AlterConfigs { changes, validate_only }))
    }

    /// `feature eligible.leader.replicas.version=1 [check]`
    fn feature(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let validate_only = args.flag("check");
        let mut updates = Vec::new();
        while let Some((name, level)) = args.next_key() {
            updates.push((name.to_string(), level.parse()?));
        }
        Ok(self.world.ask(ControllerRequest::UpdateFeatures { updates, validate_only }))
    }

    /// `lead 1 [has=12]`: the new leader has the uncommitted records below that offset.
    fn lead(&mut self, args: &mut Args<'_>) -> Outcome<Vec<Event>> {
        let at = args.pos("controller")?;
        let has = args.key_or("has", self.world.high_watermark)?;
        Ok(self.world.lead(at, has))
    }

    /// `show [TOPIC | brokers | roles]`
    fn show(&self, args: &mut Args<'_>) -> Outcome<String> {
        let what = args.next_pos();
        let at = args.key_or("at", self.world.leader.unwrap_or(0))?;
        let image = self.world.controllers[at].image();
        let mut text = String::new();
        if what == Some("brokers") {
            for (id, broker) in image.brokers() {
                let fenced = if broker.fenced { " fenced" } else { "" };
                let stopping = if broker.in_controlled_shutdown { " in controlled shutdown" } else { "" };
                text += &format!("{} epoch={}{fenced}{stopping}\n", id.0, broker.epoch);
            }
            return Ok(text);
        }
        if what == Some("roles") {
            for (at, controller) in self.world.controllers.iter().enumerate() {
                let role = if controller.is_active() { "active" } else { "inactive" };
                text += &format!("{at} {role}, applied below {}\n", controller.applied());
            }
            return Ok(text + &format!("high watermark {}\n", self.world.high_watermark));
        }
        for topic in image.topics().values().filter(|topic| what.is_none_or(|name| name == topic.name)) {
            for (index, partition) in &topic.partitions {
                let (replicas, state) =
                    (show::ids(&partition.state.replicas), show::partition(&partition.state));
                text += &format!("{}-{index} replicas={replicas} {state}\n", topic.name);
            }
        }
        Ok(text)
    }
}

fn node(args: &mut Args<'_>) -> Outcome<NodeId> {
    Ok(NodeId(args.pos("broker")?))
}

fn assignments(args: &mut Args<'_>) -> Outcome<Vec<Vec<NodeId>>> {
    let Some(assign) = args.take_key("assign") else { return Ok(Vec::new()) };
    let replicas = |list: &str| {
        let ids = list.split(',').filter(|id| !id.is_empty());
        ids.map(|id| Ok(NodeId(id.parse()?))).collect::<Outcome<Vec<_>>>()
    };
    assign.split('/').map(replicas).collect()
}

#[test]
fn transcripts() {
    check_folder("tests/scripts/controller", 31, || Session {
        world: World::new(config(), Rules::default()),
        before: Before::new(),
    });
}
