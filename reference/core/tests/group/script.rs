//! The verbs of the transcripts in `tests/scripts/group`.
//!
//! A command is a client's request (`join a`, `commit a t/0=5`), the passing of time, or the outcome of the coordinator's writes. A client takes its member id
//! and generation from its last response, unless the command sets them. An output line is a response (`a <- join ok member=a1 generation=1 ...`, with the
//! client's name and a number for the member id), or records that the coordinator appends.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::Uuid;
use highwater_core::group::assign::Subscription;
use highwater_core::group::{
    Config, GroupRequest, GroupResponse, Heartbeat, JoinGroup, LeaveGroup, LeavingMember, ListGroups,
    OffsetCommitTopic, OffsetDelete, OffsetFetch, OffsetFetchTopic, SyncGroup,
};
use highwater_core::partition::PartitionError;
use highwater_lab::transcript::{Args, Outcome, Script, check_folder};

use crate::group::bytes;
use crate::group::world::{World, offset_commit, one_offset};

/// A client's identity in its group.
#[derive(Clone, Default)]
struct Client {
    member_id: String,
    generation: i32,
}

struct Session {
    world: World,
    clients: BTreeMap<String, Client>,
}

impl Script for Session {
    fn run(&mut self, name: &str, args: &mut Args<'_>) -> Outcome<String> {
        self.world.story.record();
        match name {
            "coordinator" => self.coordinator(args)?,
            "join" => self.join(args)?,
            "sync" => self.sync(args)?,
            "heartbeat" => {
                let who: String = args.pos("client")?;
                let (member_id, generation_id) = self.identity(&who, args)?;
                let group_instance_id = args.take_key("instance").map(Into::into);
                let request =
                    Heartbeat { group_id: group(args), generation_id, member_id, group_instance_id };
                self.world.ask(&who, GroupRequest::Heartbeat(request));
            }
            "leave" => self.leave(args)?,
            "commit" => self.commit(args)?,
            "fetch" => self.fetch(args)?,
            "describe" | "delete" => {
                let groups = args.rest().into_iter().map(String::from).collect();
                let request = if name == "delete" { GroupRequest::Delete } else { GroupRequest::Describe };
                self.world.ask("admin", request(groups));
            }
            "list" => {
                let words = |key: Option<&str>| key.map_or_else(Vec::new, |text| split(text, ','));
                let states_filter = words(args.take_key("states"));
                let types_filter = words(args.take_key("types"));
                self.world.ask("admin", GroupRequest::List(ListGroups { states_filter, types_filter }));
            }
            "offset-delete" => {
                let group_id = group(args);
                let mut topics = Vec::new();
                while let Some(place) = args.next_pos() {
                    let (topic, index) = topic_partition(place)?;
                    topics.push((topic.to_string(), vec![index]));
                }
                self.world.ask("admin", GroupRequest::OffsetDelete(OffsetDelete { group_id, topics }));
            }
            "forget-topic" => {
                let topic: String = args.pos("topic")?;
                self.world.core.forget_topic(self.world.now, &topic);
                self.world.settle();
            }
            "elapse" => self.world.elapse(Duration::from_millis(args.key("ms")?)),
            "hold" => self.world.holds = true,
            "release" | "go" => {
                if name == "go" {
                    self.world.holds = false;
                }
                let refusal = args.next_pos().map(error).transpose()?;
                while !self.world.pending.is_empty() {
                    self.release(refusal);
                }
            }
            "release-one" => self.release(args.next_pos().map(error).transpose()?),
            "fail-over" => {
                let loaded = self.world.fail_over(self.world.log.len())?;
                self.world.tell(|_| format!("loaded {} records", loaded.applied));
            }
            "begin-load" => {
                self.world.core.begin_load(self.world.now);
                self.world.settle();
            }
            "unlead" => {
                self.world.core.unlead(self.world.now);
                self.world.settle();
            }
            // Loads a log that Kafka wrote.
            "load-samples" => {
                self.world.log = bytes::samples();
                self.world.committed = 0;
                let loaded = self.world.fail_over(self.world.log.len())?;
                self.world
                    .tell(|_| format!("loaded {}, passed over {:?}", loaded.applied, loaded.passed_over));
            }
            _ => return Err(format!("unknown command {name}").into()),
        }
        if self.world.answered_twice {
            return Err("a request got two responses".into());
        }
        self.note();
        Ok(self.world.story.take())
    }
}

impl Session {
    /// Completes the oldest write, or fails it before or after the append.
    fn release(&mut self, refusal: Option<PartitionError>) {
        match refusal {
            Some(PartitionError::RequestTimedOut) => {
                self.world.append(None);
                self.world.time_out(0);
            }
            Some(error @ PartitionError::NotEnoughReplicasAfterAppend) => {
                self.world.append(None);
                self.world.commit_as(Some(error));
            }
            Some(error) => self.world.append(Some(error)),
            None => self.world.complete(),
        }
    }

    fn coordinator(&mut self, args: &mut Args<'_>) -> Outcome {
        let mut config = config();
        for (key, duration) in [
            ("delay", &mut config.initial_rebalance_delay),
            ("retention", &mut config.offsets_retention),
            ("check", &mut config.offsets_retention_check_interval),
        ] {
            *duration = Duration::from_millis(args.key_or(key, duration.as_millis() as u64)?);
        }
        config.group_max_size = args.key_or("max-size", 100)?;
        config.offset_metadata_max = args.key_or("metadata-max", 4096)?;
        self.world = World::new(config);
        self.clients.clear();
        Ok(())
    }

    /// Updates the clients from their responses.
    fn note(&mut self) {
        while let Some((who, _, response)) = self.world.answers.pop_front() {
            if let GroupResponse::Join(response) = response {
                let client = self.clients.entry(who).or_default();
                if !response.member_id.is_empty() {
                    client.member_id = response.member_id;
                }
                client.generation = response.generation_id;
            }
        }
    }

    /// A client's member id and generation, unless the command overrides them.
    fn identity(&mut self, who: &str, args: &mut Args<'_>) -> Outcome<(String, i32)> {
        let client = self.clients.get(who).cloned().unwrap_or_default();
        let member = match args.take_key("member") {
            Some("none") => String::new(),
            Some(name) => self.world.names.long(name),
            None => client.member_id,
        };
        let generation = args.key_or("generation", client.generation)?;
        Ok((member, generation))
    }

    fn join(&mut self, args: &mut Args<'_>) -> Outcome {
        let who: String = args.pos("client")?;
        let (member_id, _) = self.identity(&who, args)?;
        let protocols = split(args.take_key("protocols").unwrap_or("range:t"), ',');
        let protocol = |text: &String| {
            let (name, metadata) = text.split_once(':').unwrap_or((text, ""));
            (name.to_string(), metadata.as_bytes().into())
        };
        let version: i16 = args.key_or("version", 9)?;
        let mut protocols: Vec<_> = protocols.iter().filter(|text| !text.is_empty()).map(protocol).collect();
        if let Some(topics) = args.take_key("subscribes") {
            let subscription =
                Subscription { topics: split(topics, ','), ..Subscription::default() }.encode(0);
            protocols = vec![("range".to_string(), subscription.as_slice().into())];
        }
        let request = JoinGroup {
            group_id: group(args),
            session_timeout_ms: args.key_or("session", 10_000)?,
            rebalance_timeout_ms: args.key_or("rebalance", 60_000)?,
            member_id,
            group_instance_id: args.take_key("instance").map(Into::into),
            protocol_type: args.take_key("type").unwrap_or("consumer").into(),
            protocols,
            reason: None,
            client_id: who.clone(),
            client_host: "/127.0.0.1".into(),
            requires_known_member_id: version >= 4,
            supports_skipping_assignment: version >= 9,
        };
        self.world.ask(&who, GroupRequest::Join(request));
        Ok(())
    }

    fn sync(&mut self, args: &mut Args<'_>) -> Outcome {
        let who: String = args.pos("client")?;
        let (member_id, generation_id) = self.identity(&who, args)?;
        let mut request = SyncGroup {
            group_id: group(args),
            generation_id,
            member_id,
            group_instance_id: args.take_key("instance").map(Into::into),
            protocol_type: Some(args.take_key("type").unwrap_or("consumer").into()),
            protocol_name: args.take_key("protocol").map(Into::into),
            assignments: Vec::new(),
        };
        while let Some((member, what)) = args.next_key() {
            request.assignments.push((self.world.names.long(member), what.as_bytes().into()));
        }
        self.world.ask(&who, GroupRequest::Sync(request));
        Ok(())
    }

    /// `leave a b`: these clients; `leave instance=i`: a static member, by an administrator.
    fn leave(&mut self, args: &mut Args<'_>) -> Outcome {
        let group_id = group(args);
        let mut members = Vec::new();
        if let Some(instance) = args.take_key("instance") {
            members.push(LeavingMember { group_instance_id: Some(instance.into()), ..Default::default() });
        }
        let names = args.rest();
        for who in &names {
            let member_id = self.clients.get(*who).cloned().unwrap_or_default().member_id;
            members.push(LeavingMember { member_id, ..Default::default() });
        }
        self.world
            .ask(names.first().unwrap_or(&"admin"), GroupRequest::Leave(LeaveGroup { group_id, members }));
        Ok(())
    }

    /// `commit a t/0=5` commits as a member, `commit nobody t/0=5` from outside the group.
    fn commit(&mut self, args: &mut Args<'_>) -> Outcome {
        let who: String = args.pos("client")?;
        let identity = self.identity(&who, args)?;
        let mut request = offset_commit(&group(args), Vec::new());
        if who != "nobody" {
            (request.member_id, request.generation_id) = identity;
        }
        request.group_instance_id = args.take_key("instance").map(Into::into);
        request.retention_time_ms = args.key_or("retention", -1)?;
        request.names_missing_group = args.key_or("version", 9)? >= 9;
        let (metadata, topic_id) = (args.take_key("metadata"), Uuid(args.key_or("topic-id", 0)?));
        while let Some((place, offset)) = args.next_key() {
            let (name, index) = topic_partition(place)?;
            request
                .topics
                .push(OffsetCommitTopic { topic_id, ..one_offset(name, index, offset.parse()?, metadata) });
        }
        self.world.ask(&who, GroupRequest::OffsetCommit(request));
        Ok(())
    }

    fn fetch(&mut self, args: &mut Args<'_>) -> Outcome {
        let group_id = group(args);
        let require_stable = args.flag("stable");
        let topic_id = Uuid(args.key_or("topic-id", 0)?);
        let mut topics = Vec::new();
        while let Some(place) = args.next_pos() {
            let (name, index) = topic_partition(place)?;
            topics.push(OffsetFetchTopic { name: name.into(), topic_id, partition_indexes: vec![index] });
        }
        let topics = (!topics.is_empty()).then_some(topics);
        self.world.ask("reader", GroupRequest::OffsetFetch(OffsetFetch { group_id, topics, require_stable }));
        Ok(())
    }
}

/// Kafka's defaults, without the initial rebalance delay.
fn config() -> Config {
    Config { initial_rebalance_delay: Duration::ZERO, ..Config::default() }
}

fn group(args: &mut Args<'_>) -> String {
    args.take_key("group").unwrap_or("g").into()
}

/// Parses `t/0`.
fn topic_partition(text: &str) -> Outcome<(&str, i32)> {
    let (topic, index) = text.split_once('/').ok_or("topic/partition")?;
    Ok((topic, index.parse()?))
}

fn split(text: &str, by: char) -> Vec<String> {
    text.split(by).map(str::to_string).collect()
}

fn error(name: &str) -> Outcome<PartitionError> {
    Ok(match name {
        "timed-out" => PartitionError::RequestTimedOut,
        "too-few" => PartitionError::NotEnoughReplicas,
        "too-few-after" => PartitionError::NotEnoughReplicasAfterAppend,
        "too-large" => PartitionError::MessageTooLarge,
        "not-leader" => PartitionError::NotLeaderOrFollower,
        _ => return Err(format!("no error is called {name}").into()),
    })
}

#[test]
fn transcripts() {
    check_folder("tests/scripts/group", 45, || Session {
        world: World::new(config()),
        clients: BTreeMap::new(),
    });
}
