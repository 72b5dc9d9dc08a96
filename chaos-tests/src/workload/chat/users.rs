//! What the users of the chat load do. Each loop runs until it is dropped.

use std::ops::Range;
use std::time::Duration;

use futures::TryStreamExt;
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::protocol::{Data, From, PublishOk};
use roomkeeper_client::{Client, Draft, Error, Event as Push, LogItem, NewGrant, Room};
use roomkeeper_types::{MessageId, Offset, RoomName, Since, UserId};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::receiver::Backlog;
use super::{DEADLINE, shard_of};
use crate::history::chat::{ChatEvent, Item, Path};
use crate::history::{At, Event, Recorder};
use crate::probe::{Socket, socket_url};

const WRITE_PAUSE: Duration = Duration::from_millis(40);
const MEMBER_PAUSE: Duration = Duration::from_millis(200);
/// Between two quiet rooms. The receiver refuses each for longer, so several are pending at every failover.
const QUIET_PAUSE: Duration = Duration::from_millis(400);
/// How long a grant lasts, and the time until the next one.
const TURN_MS: Range<u64> = 500..1_500;
/// Longer than a grant and the time until the next one.
const OVERHEAR_FOR: Duration = Duration::from_secs(3);
/// How far back a member asks: beyond the start of a new grant.
pub(super) const RECENT: u32 = 40;

/// A user in one room.
#[derive(Clone)]
pub(super) struct User {
    pub(super) name: UserId,
    pub(super) room: RoomName,
    pub(super) client: Client,
    pub(super) recorder: Recorder,
}

impl User {
    /// Grants and revokes a member in turns, and signals each revocation.
    pub(super) async fn manage(self, member: UserId, since: Since, mut rng: StdRng) {
        let room = self.open();
        loop {
            self.note(self.client.grant(&self.room, NewGrant::to(member.clone()).since(since)).await);
            sleep(Duration::from_millis(rng.random_range(TURN_MS))).await;
            if let Some(offset) = self.note(self.client.revoke(&self.room, Some(member.clone())).await) {
                self.record(ChatEvent::Revoked { user: member.clone(), offset });
                let data = Data::json_string(&format!("{member} {}", offset.get()));
                self.note(room.signal(data).await);
            }
            sleep(Duration::from_millis(rng.random_range(TURN_MS))).await;
        }
    }

    /// Reads and subscribes, with or without a grant.
    pub(super) async fn listen(self) {
        loop {
            let room = self.open();
            self.note(self.read(&room, From::Beginning).await);
            self.note(self.follow(&room, From::Last(RECENT.into()), Offset(u64::MAX)).await);
            sleep(MEMBER_PAUSE).await;
        }
    }

    /// Listens for signals at each node in turn. It gives no credit, so it never reads its own revocation.
    pub(super) async fn overhear(self, urls: Vec<String>, token: String) {
        for url in urls.iter().cycle() {
            if let Ok(Err(error)) = timeout(OVERHEAR_FOR, self.overhear_at(url, &token)).await {
                self.record(ChatEvent::Failed { user: self.name.clone(), why: error.to_string() });
                sleep(MEMBER_PAUSE).await;
            }
        }
    }

    async fn overhear_at(&self, url: &str, token: &str) -> anyhow::Result<()> {
        let mut socket = Socket::open(&socket_url(url, "/v1/ws"), &[]).await?;
        socket.ok("hello", json!({ "token": token })).await?;
        let joined = loop {
            match socket.call("join", json!({ "room": self.room, "credit": 0 })).await? {
                Ok(mut ok) => break serde_json::from_value(ok["next"].take())?,
                Err(_) => sleep(MEMBER_PAUSE).await,
            }
        };
        loop {
            let push = socket.push().await?;
            if let Some((revoked, offset)) = push["signal"]["data"].as_str().and_then(|it| it.split_once(' '))
            {
                let revoked = revoked.parse()?;
                let offset = Offset(offset.parse()?);
                self.record(ChatEvent::Signalled { user: self.name.clone(), joined, revoked, offset });
            }
        }
    }

    /// Publishes, with or without a grant.
    pub(super) async fn talk(self, backlog: Backlog) {
        let room = self.open();
        loop {
            // With an old time in its id, the message marks nothing as read, so that I38 can count from the cursor.
            let mut id = MessageId::generate();
            id.0[0] = 0;
            self.store(&room, &backlog, id, Draft::message).await;
            sleep(MEMBER_PAUSE).await;
        }
    }

    /// Publishes, edits and redacts. Some targets are still in the feeds, and others are older than the last fault.
    pub(super) async fn write(self, backlog: Backlog, mut rng: StdRng) {
        let (room, mut messages) = (self.open(), Vec::new());
        loop {
            let id = MessageId::generate();
            if let Some(ok) = self.store(&room, &backlog, id, Draft::message).await {
                messages.push((id, ok.offsets[0]));
                let index =
                    if rng.random() { messages.len() - 1 } else { rng.random_range(0..messages.len()) };
                if rng.random() {
                    let target = messages[index].0;
                    let edit = move |text| Draft::edit(target, text);
                    self.store(&room, &backlog, MessageId::generate(), edit).await;
                }
                if rng.random_ratio(1, 3) {
                    self.redact(&room, messages.remove(index), rng.random_ratio(1, 4)).await;
                }
            }
            sleep(WRITE_PAUSE).await;
        }
    }

    /// Redacts a message, perhaps repeats its publish, and at once looks for it through a random node.
    async fn redact(&self, room: &Room, (target, offset): (MessageId, Offset), repeats: bool) {
        let Some(ok) = self.note(room.redact(target).await) else { return };
        self.record(ChatEvent::Redacted { target });
        if repeats {
            self.note(room.publish(vec![Draft::message(text_of(target)).with_id(target)]).await);
        }
        let (other, from) = (self.open(), From::Offset(offset));
        let last = ok.offsets[0].min(Offset(offset.get() + u64::from(RECENT)));
        // A node that is cut off may never deliver. The items until then are recorded.
        if let Ok(result) = timeout(DEADLINE, self.follow(&other, from, last)).await {
            self.note(result);
        }
        self.note(self.read(&other, from).await);
    }

    /// Publishes one message each to new rooms.
    pub(super) async fn fill_quiet_rooms(self, backlog: Backlog) {
        for number in 0..u64::MAX {
            let room = format!("chat:quiet-{number}").parse().expect("a valid room name");
            let user = Self { room, ..self.clone() };
            if let Some(ok) = user.store(&user.open(), &backlog, MessageId::generate(), Draft::message).await
            {
                user.record(ChatEvent::Quiet { shard: shard_of(&user.room), epoch: ok.epoch });
            }
            sleep(QUIET_PAUSE).await;
        }
    }

    async fn store(
        &self,
        room: &Room,
        backlog: &Backlog,
        id: MessageId,
        draft: impl FnOnce(Data) -> Draft,
    ) -> Option<PublishOk> {
        let began = self.recorder.now();
        let result = room.publish(vec![draft(text_of(id)).with_id(id)]).await;
        if result.as_ref().is_err_and(Error::is_missing_grant) {
            self.record(ChatEvent::Refused);
        }
        let ok = self.note(result)?;
        self.record(ChatEvent::Stored { began, id, offset: ok.offsets[0] });
        backlog.expect(&self.room, ok.offsets[0]);
        Some(ok)
    }

    async fn read(&self, room: &Room, from: From) -> Result<(), Error> {
        let began = self.recorder.now();
        self.record_items(began, Path::Read, room.history(from, RECENT).await?.items);
        Ok(())
    }

    /// Subscribes until `last` has arrived.
    async fn follow(&self, room: &Room, from: From, last: Offset) -> Result<(), Error> {
        let node = room.connect().await?.node;
        let began = self.recorder.now();
        let mut subscription = room.subscribe(from).await?;
        let path = if subscription.joined().owner == node { Path::Direct } else { Path::Relayed };
        while let Some(push) = subscription.try_next().await? {
            let Push::Items(items) = push else { continue };
            let is_done = items.last().is_some_and(|item| item.offset >= last);
            self.record_items(began, path, items);
            if is_done {
                break;
            }
        }
        Ok(())
    }

    /// A new socket.
    pub(super) fn open(&self) -> Room {
        self.client.room(self.room.clone())
    }

    /// Records an error, unless it is the expected one of a missing grant.
    pub(super) fn note<T>(&self, result: Result<T, Error>) -> Option<T> {
        if let Some(error) = result.as_ref().err().filter(|error| !error.is_missing_grant()) {
            self.record(ChatEvent::Failed { user: self.name.clone(), why: error.to_string() });
        }
        result.ok()
    }

    pub(super) fn record_items(&self, began: At, path: Path, items: Vec<LogItem>) {
        let items = items.into_iter().map(Item::from).collect();
        self.record(ChatEvent::Received { user: self.name.clone(), began, path, items });
    }

    pub(super) fn record(&self, what: ChatEvent) {
        self.recorder.record(Event::Chat { room: self.room.clone(), what });
    }
}

/// A unique text, so that the checkers can tell which edit a page shows.
fn text_of(id: MessageId) -> Data {
    Data::json_string(&id.to_string())
}
