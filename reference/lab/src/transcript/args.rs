//! The arguments of a command.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};
use std::str::FromStr;

use goldenscript::{ArgumentConsumer, Command, Context};
use highwater_core::{NodeId, ServerId};

use super::Outcome;

/// The unused arguments of a command. Each method consumes those that it returns.
pub struct Args<'a> {
    /// The `c1` of `c1: command`.
    pub prefix: Option<&'a str>,
    command: &'a Command,
    unused: ArgumentConsumer<'a>,
}

impl<'a> Args<'a> {
    pub(super) fn new(command: &'a Command, context: &'a Context) -> Self {
        Self { prefix: context.prefix.as_deref(), command, unused: command.consume_args() }
    }

    /// The next positional argument. `what` names it in the error.
    pub fn pos<T: FromStr<Err: Display>>(&mut self, what: &str) -> Outcome<T> {
        parse(what, self.next_pos())
    }

    /// The next positional argument, as a process.
    pub fn id<Id: Name>(&mut self) -> Outcome<Id> {
        Id::parse(self.next_pos().ok_or("missing argument: process")?)
    }

    /// The remaining positional arguments.
    pub fn rest(&mut self) -> Vec<&'a str> {
        std::iter::from_fn(|| self.next_pos()).collect()
    }

    /// The value of a required `key=value`.
    pub fn key<T: FromStr<Err: Display>>(&mut self, key: &str) -> Outcome<T> {
        parse(key, self.take_key(key))
    }

    /// The value of an optional `key=value`.
    pub fn key_or<T: FromStr<Err: Display>>(&mut self, key: &str, default: T) -> Outcome<T> {
        self.take_key(key).map_or(Ok(default), |text| parse(key, Some(text)))
    }

    /// Whether `key=` is present, with any value.
    pub fn flag(&mut self, key: &str) -> bool {
        self.take_key(key).is_some()
    }

    /// The whole command as text, with its verb.
    pub fn line(&mut self) -> String {
        // A command that starts with `>` is all verb.
        if self.unused.by_ref().count() == 0 { self.command.name.clone() } else { self.command.to_string() }
    }
}

fn parse<T: FromStr<Err: Display>>(what: &str, text: Option<&str>) -> Outcome<T> {
    let text = text.ok_or_else(|| format!("missing argument: {what}"))?;
    Ok(text.parse().map_err(|error| format!("invalid {what} {text:?}: {error}"))?)
}

impl<'a> Deref for Args<'a> {
    type Target = ArgumentConsumer<'a>;

    fn deref(&self) -> &Self::Target {
        &self.unused
    }
}

impl DerefMut for Args<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.unused
    }
}

/// The id of a process, as transcripts write it.
pub trait Name: Copy + Ord + Display {
    /// The inverse of `Display`.
    fn parse(text: &str) -> Outcome<Self>;
}

impl Name for NodeId {
    fn parse(text: &str) -> Outcome<Self> {
        parse("node such as n1", text.strip_prefix('n')).map(Self)
    }
}

impl Name for ServerId {
    fn parse(text: &str) -> Outcome<Self> {
        parse("server such as s1", text.strip_prefix('s')).map(Self)
    }
}
