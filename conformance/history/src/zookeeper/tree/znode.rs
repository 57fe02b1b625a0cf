//! What the replay knows of one znode.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::operation::Time;
use crate::zookeeper::EventType;
use crate::zookeeper::index::Part;
use crate::zookeeper::paths::PathId;

pub(super) const CZXID: usize = 0;
pub(super) const CTIME: usize = 1;
pub(super) const OWNER: usize = 2;
pub(super) const MZXID: usize = 3;
pub(super) const DATA: usize = 4;
pub(super) const VERSION: usize = 5;
pub(super) const MTIME: usize = 6;
pub(super) const LENGTH: usize = 7;
pub(super) const ACL: usize = 8;
pub(super) const AVERSION: usize = 9;
pub(super) const PZXID: usize = 10;
pub(super) const CVERSION: usize = 11;
pub(super) const CHILDREN: usize = 12;
pub(super) const CREATIONS: usize = 13;

pub(super) const NAMES: [&str; 14] = [
    "czxid",
    "ctime",
    "ephemeralOwner",
    "mzxid",
    "data",
    "version",
    "mtime",
    "dataLength",
    "ACL",
    "aversion",
    "pzxid",
    "cversion",
    "numChildren",
    "next sequence number",
];

/// The fields that a response shows. Data and ACLs are there by their number.
pub(super) type Fields = [Option<i64>; NAMES.len()];

pub(super) const NOTHING: Fields = [None; NAMES.len()];

pub(super) fn only(field: usize, value: Option<i64>) -> Fields {
    let mut fields = NOTHING;
    fields[field] = value;
    fields
}

/// The fields of a part's `stat`.
pub(super) fn stat_of(part: &Part<'_>) -> Fields {
    let Some(stat) = &part.call.stat else { return NOTHING };
    let wide = |number: Option<i32>| number.map(i64::from);
    let mut fields = NOTHING;
    (fields[CZXID], fields[CTIME], fields[OWNER]) = (stat.czxid, stat.ctime, stat.ephemeral_owner);
    (fields[MZXID], fields[VERSION], fields[MTIME]) = (stat.mzxid, wide(stat.version), stat.mtime);
    (fields[LENGTH], fields[AVERSION]) = (wide(stat.data_length), wide(stat.aversion));
    (fields[PZXID], fields[CVERSION]) = (stat.pzxid, wide(stat.cversion));
    fields[CHILDREN] = wide(stat.num_children);
    fields[CREATIONS] = fields[CVERSION].zip(fields[CHILDREN]).map(|(changes, left)| (changes + left) / 2);
    fields
}

/// The length of a part's data.
pub(super) fn length_of(part: &Part<'_>) -> Option<i64> {
    part.call.size.map(i64::from).or_else(|| i64::try_from(part.call.data.as_ref()?.len()).ok())
}

/// Fields that one kind of transaction changes together.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) fields: Range<usize>,
    /// The field that has the zxid of the last change.
    pub(super) zxid: Option<usize>,
    /// The field that counts the changes.
    pub(super) counter: Option<usize>,
    pub(super) event: Option<EventType>,
}

pub(super) const OF_DATA: usize = 1;
pub(super) const OF_ACL: usize = 2;
pub(super) const OF_CHILDREN: usize = 3;
pub(super) const OF_CREATIONS: usize = 4;

pub(super) static GROUPS: [Group; 5] = [
    Group { fields: CZXID..MZXID, zxid: None, counter: None, event: None },
    Group {
        fields: MZXID..ACL,
        zxid: Some(MZXID),
        counter: Some(VERSION),
        event: Some(EventType::DataChanged),
    },
    Group { fields: ACL..PZXID, zxid: None, counter: Some(AVERSION), event: None },
    Group {
        fields: PZXID..CREATIONS,
        zxid: Some(PZXID),
        counter: Some(CVERSION),
        event: Some(EventType::ChildrenChanged),
    },
    Group { fields: CREATIONS..NAMES.len(), zxid: None, counter: Some(CREATIONS), event: None },
];

/// A value, and where it is known from.
#[derive(Debug, Clone, Copy)]
pub(super) struct Known<T> {
    pub(super) value: T,
    /// The line that wrote it, or first showed it.
    pub(super) by: u32,
    /// It follows from the entries of [`Znode::touched`] from this one on.
    pub(super) from: u32,
}

/// A znode between its creation and its deletion.
#[derive(Debug, Default)]
pub(super) struct Existing {
    pub(super) fields: [Option<Known<i64>>; NAMES.len()],
    /// The least value of each group's counter.
    pub(super) least: [Option<Known<i64>>; GROUPS.len()],
    /// For each group, the zxid after which a transaction that no client saw may have changed it.
    pub(super) unsure: [Option<i64>; GROUPS.len()],
    /// The session that owns it, and the line that shows this.
    pub(super) owner: Option<(usize, usize)>,
    /// From when the servers may delete it.
    pub(super) expiry: Time,
    /// How many of the children that it has ever had are known to be persistent.
    pub(super) persistent_children: i64,
}

impl Existing {
    /// A field, unless it may have changed.
    pub(super) fn certain(&self, field: usize) -> Option<Known<i64>> {
        let group = GROUPS.iter().position(|group| group.fields.contains(&field))?;
        self.fields[field].filter(|_| self.unsure[group].is_none())
    }

    pub(super) fn forget(&mut self, group: usize) {
        self.fields[GROUPS[group].fields.clone()].fill(None);
    }

    /// Counts a change of a group by this line.
    pub(super) fn change(&mut self, group: usize, by: u32) {
        if self.unsure[group].take().is_some() {
            self.forget(group);
        }
        let counter = GROUPS[group].counter.and_then(|counter| self.fields[counter].as_mut());
        for known in counter.into_iter().chain(&mut self.least[group]) {
            (known.value, known.by) = (known.value + 1, by);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Znode {
    /// The zxid up to which it has been replayed.
    pub(super) zxid: i64,
    pub(super) exists: Option<Known<bool>>,
    /// The last zxid at which `exists` was certain.
    pub(super) sure: i64,
    /// What a transaction that no client saw may have done since.
    pub(super) may_be_created: bool,
    pub(super) may_be_deleted: bool,
    pub(super) may_be_expired: bool,
    /// Whether it is gone because its session has ended.
    pub(super) is_expired: bool,
    pub(super) existing: Option<Box<Existing>>,
    /// The zxid of the last known creation, deletion or change of its data.
    pub(super) latest: Option<Known<i64>>,
    /// The last zxid at which all of its children were known, and the line that showed them.
    pub(super) listed: Option<(i64, usize)>,
    /// The children that existed when they were last replayed.
    pub(super) children: BTreeSet<PathId>,
    /// The lines that concerned it, in the order of the replay.
    pub(super) touched: Vec<u32>,
}

impl Znode {
    pub(super) fn known<T>(&self, value: T, by: usize) -> Known<T> {
        Known { value, by: by as u32, from: self.touched.len().saturating_sub(1) as u32 }
    }

    pub(super) fn certain(&self, field: usize) -> Option<i64> {
        Some(self.existing.as_ref()?.certain(field)?.value)
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.may_be_created || self.may_be_deleted || self.may_be_expired
    }
}
