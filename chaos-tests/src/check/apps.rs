//! The apps of the load as their checkers know them: the rules of `examples/apps/clock.ts` and `workload/purse.ts`. A room with an
//! app is a fold over its log, so the log says what its state was at any time.

use std::collections::HashMap;

use roomkeeper_types::{MessageId, RoomName};
use serde_json::{Value, json};

use crate::history::event::Seen;
use crate::history::{History, Room};

/// What is in a purse in the beginning.
pub const PURSE: i64 = 100_000;

/// What a room's app keeps. The load's entries are all of the same minute, in which the clock does not compare times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// The entry that runs.
    Clock(Option<String>),
    /// What is left.
    Purse(i64),
}

impl State {
    /// That of a new room; `None`: it has no app.
    pub(super) fn new(room: &RoomName) -> Option<Self> {
        match room.as_str().split_once(':')?.0 {
            "clock" => Some(Self::Clock(None)),
            "purse" => Some(Self::Purse(PURSE)),
            _ => None,
        }
    }

    /// What the app answers to an event, or why it refuses it.
    pub(super) fn handle(&mut self, event: &Value) -> Result<Value, String> {
        let entry = event["entry"].as_str().unwrap_or_default();
        let amount = event["amount"].as_i64().unwrap_or_default();
        match (self, event["type"].as_str().unwrap_or_default()) {
            (Self::Clock(Some(running)), "start") => return Err(format!("{running} is still running")),
            (Self::Clock(running), "start") => *running = Some(entry.to_owned()),
            (Self::Clock(running), "stop") if running.as_deref() == Some(entry) => *running = None,
            (Self::Clock(_), "stop") => return Err(format!("{entry} is not running")),
            (Self::Purse(left), "pay") if amount > *left => return Err(format!("only {left} left")),
            (Self::Purse(left), "pay") => {
                *left -= amount;
                return Ok(json!(left));
            }
            (Self::Purse(left), "look") => return Ok(json!(left)),
            (Self::Purse(left), "paid") => *left += amount,
            // What a purse is told has no data, except in earlier releases. The `paid` that it sends behind it counts.
            (Self::Purse(_), "" | "credit") => {}
            (_, other) => return Err(format!("there is no event \"{other}\"")),
        }
        Ok(Value::Null)
    }
}

/// A room's log as its app has to have handled it.
pub(super) struct Fold<'h> {
    pub(super) name: &'h RoomName,
    pub(super) room: &'h Room,
    /// The state in the beginning, and the one after each message.
    pub(super) states: Vec<State>,
    /// Each message, its event, and what the app has to say to it.
    pub(super) handled: Vec<(Seen, &'h Value, Result<Value, String>)>,
}

/// All rooms with an app.
pub(super) fn folds(history: &History) -> impl Iterator<Item = Fold<'_>> {
    history.rooms.iter().filter_map(|(name, room)| {
        let (mut state, log) = (State::new(name)?, room.log.as_ref()?);
        let published =
            room.sends.iter().flat_map(|send| send.invoke.messages.iter().zip(&send.invoke.events));
        let published = published.map(|(content, event)| (content.id, event));
        let events: HashMap<MessageId, &Value> =
            published.chain(room.told.iter().map(|(id, event)| (*id, event))).collect();
        let (mut states, mut handled) = (vec![state.clone()], Vec::new());
        for seen in &log.items {
            // One that nobody knows is I3's to find.
            if let Some(event) = events.get(&seen.id) {
                handled.push((*seen, *event, state.handle(event)));
            }
            states.push(state.clone());
        }
        Some(Fold { name, room, states, handled })
    })
}

/// The message that an app refused by a server's answer, and the reason.
pub(super) fn refusal(why: &str) -> Option<(usize, &str)> {
    let (index, reason) = why.split_once("refused message ")?.1.split_once(": ")?;
    Some((index.parse().ok()?, reason))
}
