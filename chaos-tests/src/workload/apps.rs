//! Rooms with an app: time clocks that devices share, and purses that pay each other.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::Draft;
use roomkeeper_client::protocol::{Data, PublishOk};
use roomkeeper_client::{Client, Error, Room, message};
use roomkeeper_types::RoomName;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::ended;
use super::messages::invoke;
use crate::check::PURSE;
use crate::cluster::Cluster;
use crate::history::Recorder;
use crate::history::event::{Content, Event, hash};

/// The app of the examples, as it is.
const CLOCK_APP: &str = include_str!("../../../examples/apps/clock.ts");
const PURSE_APP: &str = include_str!("purse.ts");
const CLOCKS: u32 = 2;
const PURSES: u32 = 4;
/// One event in this many is a payment; the others look into the purse.
const PAY_EVERY: u32 = 4;
/// What is paid at once.
const PAID: std::ops::RangeInclusive<i64> = 1..=100;
/// One payment in this many is of more than there is: the refusal says what the purse has.
const TOO_MUCH_EVERY: u32 = 12;
const TOO_MUCH: i64 = 100 * PURSE;
/// One payment in this many is made later, by this many milliseconds at most.
const LATER_EVERY: u32 = 4;
const LATER_MS: u64 = 500;
/// The number of the one who looks into the purses in the end, as a writer.
const LOOKER: u32 = 2_000;
/// How long payments may take to arrive in the end.
const ARRIVE_LIMIT: Duration = Duration::from_secs(20);

/// Deploys a version of the apps, and notes it.
///
/// # Errors
/// The cluster refuses it, or no node answers.
pub async fn deploy(cluster: &Cluster, recorder: &Recorder, version: u64) -> Result<()> {
    let folder = cluster.aside().join("apps");
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("clock.ts"), CLOCK_APP)?;
    let purse = PURSE_APP.replace("VERSION = 1;", &format!("VERSION = {version};"));
    fs::write(folder.join("purse.ts"), purse)?;
    let folder = folder.to_str().context("the folder's name is no text")?;
    let (code, said) = cluster.roomkeeper(&["app", "deploy", folder]).await?;
    ensure!(code == 0, "the apps cannot be deployed: {said}");
    recorder.record(Event::Deployed { version });
    Ok(())
}

/// The rooms of these apps.
pub(super) fn rooms() -> impl Iterator<Item = String> {
    let clocks = (0..CLOCKS).map(|n| format!("clock:{n}"));
    clocks.chain((0..PURSES).map(|n| format!("purse:{n}")))
}

fn is_clock(room: &RoomName) -> bool {
    room.as_str().starts_with("clock:")
}

pub(super) fn is_purse(room: &RoomName) -> bool {
    room.as_str().starts_with("purse:")
}

/// Whether the load needs the apps.
pub(super) fn are_needed(rooms: &[RoomName]) -> bool {
    rooms.iter().any(is_clock)
}

/// What the history says of messages that are published: their contents as others may see them, and the events that they are.
pub(super) fn noted(room: &RoomName, messages: &[Draft]) -> (Vec<Content>, Vec<Value>) {
    let contents = messages.iter().map(Content::from);
    if !is_clock(room) && !is_purse(room) {
        return (contents.collect(), Vec::new());
    }
    let event = |message: &Draft| serde_json::from_slice(message.data.bytes()).unwrap_or_default();
    let events = messages.iter().map(event).collect();
    let shown =
        |content: Content| if is_purse(room) { Content { hash: hash(&[]), ..content } } else { content };
    (contents.map(shown).collect(), events)
}

/// What a writer says in a room.
pub(super) enum Speech {
    /// Text, which means nothing.
    Text,
    /// Starts and stops entries of a time clock, and does not know what the other devices do.
    Clock { device: u32, entries: u64, is_running: bool },
    /// Looks into a purse, and pays one of these.
    Purse(Vec<RoomName>),
}

/// The entry that still ran when a writer was refused last.
pub(super) type Running = Arc<Mutex<Option<String>>>;

/// Remembers what a refusal says of a clock.
pub(super) fn listen(running: &Running, result: &Result<PublishOk, Error>) {
    let Err(Error::Server(error)) = result else { return };
    let reason = error.items.first().map(|item| item.reason.as_str());
    if let Some(entry) = reason.and_then(|reason| reason.strip_suffix(" is still running")) {
        *running.lock() = Some(entry.to_owned());
    }
}

impl Speech {
    pub(super) fn new(room: &RoomName, writer: u32, rooms: &[RoomName]) -> Self {
        if is_clock(room) {
            Self::Clock { device: writer, entries: 0, is_running: false }
        } else if is_purse(room) {
            Self::Purse(rooms.iter().filter(|room| is_purse(room)).cloned().collect())
        } else {
            Self::Text
        }
    }

    /// The next event; `None`: any text will do.
    pub(super) fn event(&mut self, running: &Running, rng: &mut StdRng) -> Option<Value> {
        match self {
            Self::Text => None,
            Self::Clock { device, entries, is_running } => {
                // Its device may never stop it.
                let others = if rng.random_ratio(1, 10) { running.lock().take() } else { None };
                if let Some(entry) = others {
                    return Some(json!({ "type": "stop", "entry": entry, "at": *entries }));
                }
                *entries += u64::from(!*is_running);
                let kind = if *is_running { "stop" } else { "start" };
                *is_running = !*is_running;
                Some(json!({ "type": kind, "entry": format!("{device}-{entries}"), "at": *entries }))
            }
            Self::Purse(_) if !rng.random_ratio(1, PAY_EVERY) => Some(json!({ "type": "look" })),
            Self::Purse(purses) => {
                let to = &purses[rng.random_range(0..purses.len())];
                let after = if rng.random_ratio(1, LATER_EVERY) { rng.random_range(0..LATER_MS) } else { 0 };
                let is_too_much = rng.random_ratio(1, TOO_MUCH_EVERY);
                let amount = if is_too_much { TOO_MUCH } else { rng.random_range(PAID) };
                Some(json!({ "type": "pay", "to": to, "amount": amount, "after": after }))
            }
        }
    }
}

/// Waits until what was paid has arrived, which is when the purses have together what they began with. The one who asks them
/// is a writer as well.
pub(super) async fn settle(recorder: &Recorder, client: &Client, rooms: &[RoomName]) {
    let purses: Vec<Room> =
        rooms.iter().filter(|room| is_purse(room)).map(|room| client.room(room.clone())).collect();
    let end = Instant::now() + ARRIVE_LIMIT;
    while Instant::now() < end {
        let (mut sum, mut all) = (0, 0);
        for purse in &purses {
            sum += look(recorder, purse).await.unwrap_or_default();
            all += PURSE;
        }
        if sum == all {
            return;
        }
        sleep(Duration::from_millis(200)).await;
    }
    // The checker says what is missing.
}

/// What is in a purse; `None`: it does not say.
async fn look(recorder: &Recorder, purse: &Room) -> Option<i64> {
    let messages = vec![message(Data::Json(r#"{"type":"look"}"#.into()))];
    let op = invoke(recorder, purse, (LOOKER, 1, None), &messages);
    let result = purse.publish(messages).await;
    let answer =
        result.as_ref().ok().and_then(|ok| serde_json::from_slice::<Value>(ok.answers.first()?).ok());
    recorder.record(ended(op, result));
    answer?[1].as_i64()
}
