//! Which partitions `consume` reads. New topics that match `--include`, and new partitions, join as they appear.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use highwater_client::{Cluster, Consumer, TopicPartition};
use highwater_wire::Str;

use super::ConsumeArgs;
use crate::ToolError;
use crate::pattern::Pattern;

/// How often to look for new topics and partitions, unless `metadata.max.age.ms` is less.
const INTERVAL: Duration = Duration::from_secs(5);

/// How long such a look may hold up the reading.
const LOOK_MAX: Duration = Duration::from_secs(1);

pub(super) struct Selection<'a> {
    args: &'a ConsumeArgs,
    pattern: Option<Pattern>,
    excludes_internal: bool,
    in_group: bool,
    /// What the last look found, and when.
    last: Option<(BTreeSet<TopicPartition>, Instant)>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(
        args: &'a ConsumeArgs,
        has_group: bool,
        excludes_internal: bool,
    ) -> Result<Self, ToolError> {
        let pattern = args.include.as_deref().map(Pattern::new).transpose()?;
        Ok(Self {
            args,
            pattern,
            excludes_internal,
            in_group: has_group && args.partition.is_none(),
            last: None,
        })
    }

    pub(super) fn in_group(&self) -> bool {
        self.in_group
    }

    /// Subscribes or assigns, the first time and whenever something has changed.
    pub(super) async fn update(
        &mut self,
        cluster: &Cluster,
        consumer: &mut Consumer,
    ) -> Result<(), ToolError> {
        let is_fixed = self.pattern.is_none() && (self.in_group || self.args.partition.is_some());
        let interval = INTERVAL.min(cluster.config().metadata_max_age);
        if self.last.as_ref().is_some_and(|(_, when)| is_fixed || when.elapsed() < interval) {
            return Ok(());
        }
        let found = self.look(cluster).await?;
        let before = self.last.replace((found.clone(), Instant::now())).map(|(before, _)| before);
        if before.as_ref() == Some(&found) {
            return Ok(());
        }
        if self.in_group {
            let named = self.args.topic.as_deref().map(Str::from);
            let topics: BTreeSet<Str> = found.into_iter().map(|of| of.topic).chain(named).collect();
            return Ok(consumer.subscribe(topics.into_iter().collect())?);
        }
        if let (Some(topic), Some(partition), true) =
            (&self.args.topic, self.args.partition, found.is_empty())
        {
            return Err(ToolError::Refused(format!("topic {topic} has no partition {partition}")));
        }
        consumer.assign(found.iter().cloned().collect())?;
        // Everything in a partition that appears later was written after this tool started.
        let (new, offset) = match &before {
            Some(before) => (found.difference(before).collect(), Some(0)),
            None => (Vec::from_iter(&found), self.args.start()?),
        };
        if let Some(offset) = offset {
            new.into_iter().try_for_each(|partition| consumer.seek(partition, offset))?;
        }
        // Now, so that records written from here on are read however late the first poll is.
        Ok(consumer.locate().await?)
    }

    async fn look(&self, cluster: &Cluster) -> Result<BTreeSet<TopicPartition>, ToolError> {
        let named = self.args.topic.as_deref().map(|topic| [Str::from(topic)]);
        let refresh = || cluster.refresh(named.as_ref().map(|named| &named[..]));
        let mut found = BTreeSet::new();
        match (&self.last, &named) {
            (None, Some(_)) if self.in_group => return Ok(found),
            // One broker has confirmed the topic. Another may not know it yet.
            (None, Some([name])) => _ = cluster.retry("Metadata", true, || cluster.topic(name)).await?,
            (None, None) => _ = cluster.retry("Metadata", true, refresh).await?,
            (Some((before, _)), _) => {
                // Reading goes on if a broker does not answer, and the next look asks another.
                let _ = tokio::time::timeout(LOOK_MAX, refresh()).await;
                // A broker that has just started may not know every topic yet, and a position must survive that.
                found.extend(before.iter().filter(|_| !self.in_group).cloned());
            }
        }
        for (name, topic) in &cluster.view().topics {
            let is_wanted = match &self.pattern {
                Some(pattern) => !(topic.is_internal && self.excludes_internal) && pattern.matches(name)?,
                None => self.args.topic.as_deref() == Some(name),
            };
            let numbers = topic.partitions.keys().copied();
            let numbers = numbers
                .filter(|number| is_wanted && self.args.partition.is_none_or(|wanted| wanted == *number));
            found.extend(numbers.map(|number| TopicPartition::new(name.clone(), number)));
        }
        Ok(found)
    }
}
