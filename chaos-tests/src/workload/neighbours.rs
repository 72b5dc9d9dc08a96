//! A bulk load into one shard, beside a chat in that shard and users who ask for their badges.
//!
//! They use no SDK, because its retries would hide failures. Every error and every incomplete badge counts as a failure.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use roomkeeper_types::{MessageId, RoomName};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::shard_of;
use crate::admission;
use crate::history::Recorder;
use crate::probe::{Socket, socket_url};

/// The counts of a run. Those of the chat and the badges end with the bulk load.
pub(crate) const BULK_REPLIES: &str = "bulk_replies";
pub(crate) const CHAT_ACKS: &str = "chat_acks";
pub(crate) const BADGES: &str = "badges";
pub(crate) const QUICKEST_ACK_MS: &str = "quickest_ack_ms";
pub(crate) const FAILED: &str = "failed_commands";

/// At one publish for each commit of 20 ms, these take longer than their timeout.
pub(crate) const BULK_PUBLISHES: u64 = 560;
const BULK_SOCKETS: usize = 8;
const BULK_BATCH: usize = 50;
const BULK_MESSAGE_BYTES: usize = 1_024;
/// The product's default, which relaxed timers raise.
const TIMEOUT_MS: u64 = 10_000;

const CHAT_PAUSE: Duration = Duration::from_millis(100);
const READERS: usize = 12;
const CHANNELS: usize = 4;
/// A channel's unread messages take several steps to read.
const CHANNEL_BATCHES: usize = 6;
const CHANNEL_BATCH: usize = 500;
const BADGE_PAUSE: Duration = Duration::from_secs(1);
const TOKEN_LIFETIME: Duration = Duration::from_secs(3_600);

/// The three loads, ready to run.
pub(crate) struct Neighbours {
    urls: Vec<String>,
    rng: Mutex<StdRng>,
    /// Rooms of one shard: the chat's, and one for each socket of the loader.
    chat: RoomName,
    archives: Vec<RoomName>,
    channels: Vec<Channel>,
    is_loaded: AtomicBool,
    /// How often each kind of command has failed, and why.
    failures: Mutex<BTreeMap<String, u64>>,
}

/// A room that all readers share.
struct Channel {
    room: String,
    /// The messages that may be redacted.
    ids: Vec<Value>,
}

impl Neighbours {
    /// Fills the readers' channels.
    pub(crate) async fn prepare(urls: Vec<String>, seed: u64) -> Result<Self> {
        let mut rng = StdRng::seed_from_u64(seed);
        let prefix = format!("neighbours:{:08x}", rng.random::<u32>());
        let chat: RoomName = format!("{prefix}:chat").parse()?;
        let archives = (0..).filter_map(|number| format!("{prefix}:archive-{number}").parse().ok());
        let archives = archives.filter(|room| shard_of(room) == shard_of(&chat)).take(BULK_SOCKETS).collect();
        let mut neighbours = Self {
            urls,
            rng: Mutex::new(rng),
            chat,
            archives,
            channels: Vec::new(),
            is_loaded: AtomicBool::new(false),
            failures: Mutex::default(),
        };
        let mut author = neighbours.connect("author", 0).await?;
        for room in neighbours.archives.iter().chain([&neighbours.chat]) {
            author.ok("create", json!({ "room": room, "options": { "access": "token" } })).await?;
        }
        let members: Vec<_> = (0..READERS).map(|number| json!({ "user": reader(number) })).collect();
        for number in 0..CHANNELS {
            let room = format!("{prefix}:channel-{number}");
            author.ok("create", json!({ "room": room, "members": members })).await?;
            let mut ids = Vec::new();
            for _ in 0..CHANNEL_BATCHES {
                let messages = neighbours.messages(CHANNEL_BATCH, "a line of a chat");
                ids.extend(messages.iter().map(|message| message["id"].clone()));
                author.ok("publish", json!({ "room": room, "messages": messages })).await?;
            }
            neighbours.channels.push(Channel { room, ids });
        }
        Ok(neighbours)
    }

    /// Runs all loads until the bulk load is answered, records their counts, and describes the result.
    pub(crate) async fn run(&self, recorder: &Recorder) -> Result<String> {
        let began = Instant::now();
        let bulk = async {
            let sockets = self.archives.iter().enumerate().map(|(number, room)| self.load(number, room));
            let replies = try_join_all(sockets).await.context("the bulk load")?;
            self.is_loaded.store(true, Ordering::Relaxed);
            Ok(replies.into_iter().sum())
        };
        let chat = async { self.chat().await.context("the chat") };
        let badges = async { self.read_badges().await.context("the badges") };
        let (ack_times, badges, bulk_replies) = tokio::try_join!(chat, badges, bulk)?;

        let quickest = ack_times.iter().min().copied().unwrap_or_default();
        let slowest = ack_times.iter().max().copied().unwrap_or_default();
        let failures = self.failures.lock();
        recorder.count(BULK_REPLIES, bulk_replies);
        recorder.count(CHAT_ACKS, ack_times.len() as u64);
        recorder.count(QUICKEST_ACK_MS, u64::try_from(quickest.as_millis())?);
        recorder.count(BADGES, badges);
        recorder.count(FAILED, failures.values().sum());
        let took = began.elapsed();
        Ok(format!(
            "loaded in {took:.1?}; chat acks took {quickest:.0?} to {slowest:.0?}; failures: {failures:?}"
        ))
    }

    /// Sends all of a socket's publishes without waiting for replies. Returns the number of replies.
    async fn load(&self, number: usize, room: &RoomName) -> Result<u64> {
        let mut socket = self.connect("loader", number).await?;
        let text = "x".repeat(BULK_MESSAGE_BYTES);
        let count = BULK_PUBLISHES / BULK_SOCKETS as u64;
        for id in 1..=count {
            let publish = self.publish(room, BULK_BATCH, &text);
            socket.send_text(&json!({ "id": id, "publish": publish }).to_string()).await?;
        }
        for _ in 0..count {
            let reply = socket.reply().await?;
            if reply.get("ok").is_none() {
                self.note_failure("bulk publish", &reply["error"]["code"]);
            }
        }
        Ok(count)
    }

    /// Returns how long each ack took.
    async fn chat(&self) -> Result<Vec<Duration>> {
        let mut socket = self.connect("ann", 0).await?;
        let mut ack_times = Vec::new();
        while !self.is_loaded.load(Ordering::Relaxed) {
            let sent = Instant::now();
            match socket.call("publish", self.publish(&self.chat, 1, "hello")).await? {
                Ok(_) => ack_times.push(sent.elapsed()),
                Err(error) => self.note_failure("chat publish", &error["code"]),
            }
            sleep(CHAT_PAUSE).await;
        }
        Ok(ack_times)
    }

    /// A redaction makes the owners read each channel again, and then all readers ask at once. Returns the number of complete badges.
    async fn read_badges(&self) -> Result<u64> {
        let mut author = self.connect("author", 1).await?;
        let mut readers = Vec::new();
        for number in 0..READERS {
            readers.push(self.connect(&reader(number), number).await?);
        }
        let mut badges = 0;
        for round in (0..).take_while(|_| !self.is_loaded.load(Ordering::Relaxed)) {
            for Channel { room, ids } in &self.channels {
                let messages = json!([{ "id": self.new_id(), "ref": ids[round % ids.len()] }]);
                let redact = json!({ "room": room, "messages": messages, "timeout_ms": TIMEOUT_MS });
                if let Err(error) = author.call("redact", redact).await? {
                    self.note_failure("redact", &error["code"]);
                }
            }
            let replies =
                try_join_all(readers.iter_mut().map(|socket| socket.call("unread", json!({})))).await?;
            for (number, reply) in replies.into_iter().enumerate() {
                match reply {
                    Ok(ok) if ok["incomplete"] == true => self.note_failure("unread", &json!("incomplete")),
                    Ok(ok) if ok["users"][reader(number)]["rooms"].as_u64() >= Some(CHANNELS as u64) => {
                        badges += 1
                    }
                    Ok(ok) => self.note_failure("unread", &ok),
                    Err(error) => self.note_failure("unread", &error["code"]),
                }
            }
            sleep(BADGE_PAUSE).await;
        }
        Ok(badges)
    }

    /// Opens a socket. The sockets' numbers spread them over the nodes.
    async fn connect(&self, user: &str, number: usize) -> Result<Socket> {
        let expires = (SystemTime::now() + TOKEN_LIFETIME).duration_since(UNIX_EPOCH)?.as_secs();
        let actions = ["publish", "subscribe", "history", "presence", "create", "manage"];
        let token =
            admission::token_of(user, expires, json!([{ "rooms": "neighbours:*", "actions": actions }]))?;
        let mut socket =
            Socket::open(&socket_url(&self.urls[number % self.urls.len()], "/v1/ws"), &[]).await?;
        socket.ok("hello", json!({ "token": token })).await?;
        Ok(socket)
    }

    fn publish(&self, room: &RoomName, count: usize, text: &str) -> Value {
        json!({ "room": room, "messages": self.messages(count, text), "timeout_ms": TIMEOUT_MS })
    }

    fn messages(&self, count: usize, text: &str) -> Vec<Value> {
        (0..count).map(|_| json!({ "id": self.new_id(), "data": text })).collect()
    }

    fn new_id(&self) -> MessageId {
        MessageId::from_random(self.rng.lock().random())
    }

    fn note_failure(&self, command: &str, reason: &Value) {
        *self.failures.lock().entry(format!("{command}: {reason}")).or_default() += 1;
    }
}

fn reader(number: usize) -> String {
    format!("reader-{number}")
}
