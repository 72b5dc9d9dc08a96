//! Rooms whose app calls the harness' service once for each event.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::TryStreamExt;
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::{Draft, Event as Push, LogItem, Room};
use roomkeeper_types::{MessageId, Offset, RoomName};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::http::Server;
use super::service::{self, Script};
use super::users::User;
use super::{AUTHOR, shard_of, user};
use crate::cluster::Cluster;
use crate::history::Recorder;
use crate::history::chat::{CallEvent, CallItem, ChatEvent};

const APP: &str = include_str!("bot.ts");
/// With the bursts, a room stays below its 600 calls a minute.
const ASK_PAUSE: Duration = Duration::from_millis(200);
/// Half of the answers take this long, so that every fault falls into some.
const SLOW_MS: u64 = 2_500;
/// With the slow calls, a room stays below its 100 open ones.
const BURST_CALLS: u64 = 80;
/// When a burst's first answer comes, and the time between two. That is less than a commit takes.
const BURST_BEGIN_MS: u64 = 300;
const BURST_STEP_MS: u64 = 2;
/// How long results may take: a burst's first, and the last ones after the load.
const RESULT_LIMIT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(200);

/// Starts and adds the service, and deploys the app.
pub(super) async fn install(cluster: &Cluster, recorder: &Recorder) -> Result<Server> {
    let service = service::start(cluster.net().host(), recorder.clone()).await?;
    cluster.operate(&["service", "add", "chaos", "--to", &service.url, "--apps", "bot"]).await?;
    let folder = cluster.aside().join("apps");
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("bot.ts"), APP)?;
    cluster.operate(&["app", "deploy", folder.to_str().context("the folder's name is no text")?]).await?;
    Ok(service)
}

/// The user of the app's room in a chat room's shard. A fault that hits the owner of one room hits that of the other.
pub(super) fn asker(recorder: &Recorder, urls: &[String], chat: &RoomName) -> Result<User> {
    let prefix = format!("bot:{}", chat.as_str().replace(':', "-"));
    let mut names = (0..u16::MAX).filter_map(|number| format!("{prefix}-{number}").parse().ok());
    let room = names.find(|name| shard_of(name) == shard_of(chat)).context("no name has that shard")?;
    user(recorder, urls, AUTHOR, &room)
}

/// Starts many calls in a chat room's shard, and returns when the first of their results is stored.
///
/// An owner stores a result in one commit and removes its call in a later one. During the burst, some call is nearly always between the two.
pub(crate) async fn begin_burst(recorder: &Recorder, urls: &[String], chat: &RoomName) -> Result<()> {
    let asker = asker(recorder, urls, chat)?;
    let room = asker.open();
    let mut subscription = room.subscribe(From::Last(1)).await?;
    let script = |number| Script {
        room: asker.room.clone(),
        delay_ms: BURST_BEGIN_MS + number * BURST_STEP_MS,
        stream: false,
        fails_once: false,
    };
    let asks = asker.ask(&room, (0..BURST_CALLS).map(script)).await.context("a burst was not acked")?;
    let is_result = |item: &LogItem| matches!(decode(item), Some(CallItem::Answered(result)) if asks.contains(&result.context));
    let first_result = async {
        loop {
            let push = subscription.try_next().await?.context("the subscription has ended")?;
            if matches!(push, Push::Items(items) if items.iter().any(is_result)) {
                return Ok(());
            }
        }
    };
    timeout(RESULT_LIMIT, first_result).await.context("no call of a burst has a result")?
}

impl User {
    /// Starts calls of all kinds until it is dropped.
    pub(super) async fn keep_asking(self, mut rng: StdRng) {
        let room = self.open();
        loop {
            let script = Script {
                room: self.room.clone(),
                delay_ms: if rng.random() { SLOW_MS } else { 0 },
                stream: rng.random_ratio(1, 3),
                fails_once: rng.random_ratio(1, 8),
            };
            self.ask(&room, [script]).await;
            sleep(ASK_PAUSE).await;
        }
    }

    /// Publishes an event for each script. Returns their ids, if they are acked.
    async fn ask(&self, room: &Room, scripts: impl IntoIterator<Item = Script>) -> Option<Vec<MessageId>> {
        let event = |script| Data::Json(json!({ "type": "ask", "request": script }).to_string().into());
        let drafts: Vec<_> = scripts.into_iter().map(|script| Draft::message(event(script))).collect();
        let asks: Vec<MessageId> = drafts.iter().map(|draft| draft.id).collect();
        self.note(room.publish(drafts).await)?;
        asks.iter().for_each(|ask| self.record(ChatEvent::Call(CallEvent::Acked { ask: *ask })));
        Some(asks)
    }

    /// Waits until each event has a result, then records the log and the app's rows. I36 reports what is still missing.
    pub(super) async fn settle_calls(&self) -> Result<()> {
        let (room, end) = (self.open(), Instant::now() + RESULT_LIMIT);
        let (mut log, mut next, mut open) = (Vec::new(), Offset::FIRST, BTreeSet::new());
        loop {
            let page = room.history(From::Offset(next), 1_000).await?;
            for item in &page.items {
                let decoded = decode(item).with_context(|| format!("an item is unknown: {item:?}"))?;
                match &decoded {
                    CallItem::Ask => open.insert(item.id),
                    CallItem::Answered(result) => open.remove(&result.context),
                    CallItem::Delta { .. } => false,
                };
                log.push((item.id, decoded));
            }
            if !page.items.is_empty() {
                next = page.next;
            } else if open.is_empty() || Instant::now() >= end {
                break;
            } else {
                sleep(POLL).await;
            }
        }
        self.record(ChatEvent::Call(CallEvent::Settled { log, counts: read_counts(&room).await? }));
        Ok(())
    }
}

async fn read_counts(room: &Room) -> Result<Vec<(MessageId, u32)>> {
    let (mut counts, mut args) = (Vec::new(), BTreeMap::new());
    loop {
        let view = room.watch("counts", Some(serde_json::to_string(&args)?.into())).await?;
        let page: Vec<(MessageId, u32)> = serde_json::from_slice(&view.borrow().value)?;
        let Some((last, _)) = page.last() else { return Ok(counts) };
        args.insert("after", *last);
        counts.extend(page);
    }
}

fn decode(item: &LogItem) -> Option<CallItem> {
    serde_json::from_slice(item.data.bytes()).ok()
}
