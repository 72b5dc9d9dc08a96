//! A bounded list of recent events or log lines, each with a sequence number and a time.

use std::collections::VecDeque;
use std::time::UNIX_EPOCH;

use roomkeeper_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::events::Event;

/// An event with its place in this node's list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded<T = Event> {
    /// From 1, ascending, without gaps. App logs start again when the node does.
    pub number: u64,
    /// Wall clock, milliseconds since 1970.
    pub at_ms: u64,
    /// What happened.
    #[serde(flatten)]
    pub event: T,
}

/// What one node told of its events, or why it did not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told<T = Event> {
    /// The node.
    pub node: NodeId,
    /// Oldest first; empty when it did not answer.
    pub events: Vec<Recorded<T>>,
    /// Why it did not answer, if it did not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Keeps the newest entries.
pub struct Journal<T> {
    last: u64,
    kept: VecDeque<Recorded<T>>,
}

impl<T> Default for Journal<T> {
    fn default() -> Self {
        Self { last: 0, kept: VecDeque::new() }
    }
}

impl<T> Journal<T> {
    /// A journal that continues these entries, which are oldest first.
    pub(crate) fn resume(entries: Vec<Recorded<T>>) -> Self {
        Self { last: entries.last().map_or(0, |last| last.number), kept: entries.into() }
    }

    /// Adds an entry. Of more than `kept_max` the oldest goes.
    pub fn push(&mut self, event: T, kept_max: usize) {
        self.last += 1;
        if self.kept.len() >= kept_max {
            self.kept.pop_front();
        }
        let at_ms = UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64);
        self.kept.push_back(Recorded { number: self.last, at_ms, event });
    }

    /// Entries after this number, newest first. A number that this node has not come to is of an earlier run: then all.
    pub fn newest_after(&self, number: u64) -> impl Iterator<Item = &Recorded<T>> {
        let number = if number > self.last { 0 } else { number };
        self.kept.iter().rev().take_while(move |recorded| recorded.number > number)
    }
}
