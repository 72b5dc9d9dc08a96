//! Readers beside the chat load: subscribers on every transport, readers of pages, and watchers of summaries.
//!
//! They speak the protocols themselves, because an SDK would hide the gaps and repeats that the checkers look for.

mod centrifuge;
mod frames;
mod inbox;
mod pages;
mod revoker;
mod sse;
mod subscriber;
mod wire;

use std::time::Duration;

use anyhow::{Context, Result};
use roomkeeper_client::NewGrant;
use roomkeeper_client::protocol::From;
use roomkeeper_types::{Offset, RoomName, Since};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::inbox::Inbox;
use self::revoker::revoke_after_resumptions;
use self::subscriber::Subscriber;
use super::users::User;
use super::{AUTHOR, MEMBERS, token, until, user};
use crate::check::counts::MALFORMED;
use crate::history::Recorder;
use crate::history::chat::ChatEvent;
use crate::history::readers::{Position, ReaderEvent, Transport};
use crate::workload::{Plan, all_ended};

/// A member who is never revoked.
const PERMANENT: (&str, Since) = ("eve", Since::Beginning);
/// A member who is revoked only after a change of owner. With `Since::Now`, no later grant excuses an item that it got meanwhile.
const RESUMING: (&str, Since) = ("cat", Since::Now);
/// Before a reader repeats a request that failed or was refused.
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// How long the readers of a room may take to catch up in the end.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);
/// How many items follow the final read marks. Earlier marks stay further behind.
const FINAL_UNREAD_ITEMS: u64 = 20;

/// The running readers.
#[derive(Debug)]
pub(super) struct Readers {
    recorder: Recorder,
    urls: Vec<String>,
    rooms: Vec<Progress>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    /// The revokers write to the rooms, so they stop before the readers catch up.
    stop_revokers: watch::Sender<bool>,
    revokers: JoinSet<()>,
}

/// How far the readers of one room are.
#[derive(Debug)]
struct Progress {
    room: RoomName,
    /// The next offset of each permanent subscription.
    subscribers: Vec<watch::Receiver<Offset>>,
    inboxes: Vec<watch::Receiver<Position>>,
}

impl Progress {
    fn has_reached(&self, goal: Position) -> bool {
        self.subscribers.iter().all(|next| *next.borrow() >= goal.head)
            && self.inboxes.iter().all(|position| position.borrow().has_reached(goal))
    }
}

impl Readers {
    /// The permanent member has a subscriber for each transport and node, and an inbox at each node. The members who are revoked in
    /// turns have a subscriber for each transport, and an inbox for each room.
    pub(super) async fn start(
        recorder: &Recorder,
        urls: &[String],
        rooms: &[RoomName],
        plan: &Plan,
    ) -> Result<Self> {
        let progress =
            |room: &RoomName| Progress { room: room.clone(), subscribers: Vec::new(), inboxes: Vec::new() };
        let mut readers = Self {
            recorder: recorder.clone(),
            urls: urls.to_vec(),
            rooms: rooms.iter().map(progress).collect(),
            stop: watch::Sender::new(false),
            tasks: JoinSet::new(),
            stop_revokers: watch::Sender::new(false),
            revokers: JoinSet::new(),
        };
        for (number, room) in rooms.iter().enumerate() {
            let (name, since) = PERMANENT;
            let member = user(recorder, urls, name, room)?;
            member.record(ChatEvent::Member { user: member.name.clone(), since });
            readers.grant(room, PERMANENT).await?;
            readers.start_pages(number, plan)?;
            readers.start_inboxes(number)?;
            readers.grant(room, RESUMING).await?;
            readers.start_resuming_member(number)?;
        }
        for (number, transport) in Transport::ALL.into_iter().enumerate() {
            readers.start_subscribers(number, transport)?;
        }
        Ok(readers)
    }

    fn start_pages(&mut self, room: usize, plan: &Plan) -> Result<()> {
        for (name, _) in members() {
            let reader = self.reader(name, room, self.urls.clone())?;
            let rng = plan.rng(&format!("pages of {name}"), room);
            self.tasks.spawn(until(&self.stop, reader.read_pages(rng)));
        }
        Ok(())
    }

    fn start_inboxes(&mut self, room: usize) -> Result<()> {
        let permanent = self.urls.iter().map(|url| (PERMANENT.0, vec![url.clone()]));
        let revoked = MEMBERS.iter().zip(room..).map(|((name, _), node)| (*name, self.urls_from(node)));
        let watchers: Vec<_> = permanent.chain(revoked).collect();
        let transports = Transport::WITH_VIEWS.into_iter().cycle().skip(room);
        for ((name, urls), transport) in watchers.into_iter().zip(transports) {
            let inbox = Inbox::new(self.reader(name, room, urls)?, transport);
            self.rooms[room].inboxes.push(inbox.progress());
            self.tasks.spawn(until(&self.stop, inbox.run()));
        }
        Ok(())
    }

    /// Gives the member a multiplexed socket at each node, so that some survive the loss of any owner.
    fn start_resuming_member(&mut self, room: usize) -> Result<()> {
        let (name, since) = RESUMING;
        let author = user(&self.recorder, &self.urls, AUTHOR, &self.rooms[room].room)?;
        author.record(ChatEvent::Member { user: name.parse()?, since });
        let resumed = watch::Sender::new(());
        let revoker = revoke_after_resumptions(author, name.parse()?, since, resumed.subscribe());
        self.revokers.spawn(until(&self.stop_revokers, revoker));
        for url in &self.urls {
            let subscriber = Subscriber::new(self.reader(name, room, vec![url.clone()])?, Transport::Socket);
            let subscriber = subscriber.reporting_resumptions(resumed.clone());
            self.tasks.spawn(until(&self.stop, subscriber.follow_in_turns()));
        }
        Ok(())
    }

    /// Spreads one transport's subscribers over the rooms.
    fn start_subscribers(&mut self, number: usize, transport: Transport) -> Result<()> {
        let mut rooms = (0..self.rooms.len()).cycle().skip(number);
        for (url, room) in self.urls.iter().zip(&mut rooms) {
            let subscriber = Subscriber::new(self.reader(PERMANENT.0, room, vec![url.clone()])?, transport);
            self.rooms[room].subscribers.push(subscriber.progress());
            self.tasks.spawn(until(&self.stop, subscriber.follow_permanently()));
        }
        for ((name, _), room) in MEMBERS.into_iter().zip(rooms) {
            let subscriber = Subscriber::new(self.reader(name, room, self.urls_from(number))?, transport);
            self.tasks.spawn(until(&self.stop, subscriber.follow_in_turns()));
        }
        Ok(())
    }

    /// All nodes, beginning with this one.
    fn urls_from(&self, node: usize) -> Vec<String> {
        self.urls.iter().cycle().skip(node).take(self.urls.len()).cloned().collect()
    }

    fn reader(&self, name: &str, room: usize, urls: Vec<String>) -> Result<Reader> {
        Ok(Reader {
            user: user(&self.recorder, &self.urls, name, &self.rooms[room].room)?,
            token: token(name)?,
            http: crate::probe::http().build()?,
            urls,
        })
    }

    async fn grant(&self, room: &RoomName, (name, since): (&str, Since)) -> Result<()> {
        let author = user(&self.recorder, &self.urls, AUTHOR, room)?;
        let granted = author.client.grant(room, NewGrant::to(name.parse()?).since(since)).await;
        granted.map(drop).with_context(|| format!("cannot grant {name} in {room}"))
    }

    /// Lets the readers catch up, and stops them. Call it after the writers have stopped.
    pub(super) async fn finish(mut self) -> Result<()> {
        self.stop_revokers.send_replace(true);
        all_ended(&mut self.revokers).await?;
        for progress in &self.rooms {
            self.settle(progress).await?;
        }
        self.stop.send_replace(true);
        all_ended(&mut self.tasks).await
    }

    /// Waits until a room's readers have caught up. I39 reports those that have not.
    async fn settle(&self, progress: &Progress) -> Result<()> {
        let author = user(&self.recorder, &self.urls, AUTHOR, &progress.room)?;
        let end = Instant::now() + SETTLE_LIMIT;
        loop {
            // Each time, because a revocation may have been in flight when the writers stopped.
            match self.set_final_state(&author).await {
                Ok(goal) => {
                    sleep(RETRY_PAUSE).await;
                    if progress.has_reached(goal) || Instant::now() >= end {
                        author.record(ChatEvent::Reader(ReaderEvent::Settled(goal)));
                        return Ok(());
                    }
                }
                Err(error) if Instant::now() >= end => return Err(error),
                Err(error) => {
                    author.record(ChatEvent::Failed { user: author.name.clone(), why: format!("{error:#}") });
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Grants every member, and then moves their read marks. Repeating it changes nothing.
    async fn set_final_state(&self, author: &User) -> Result<Position> {
        for member in members() {
            self.grant(&author.room, member).await?;
        }
        let head = author.open().history(From::Last(1), 1).await?.next;
        let committed = Offset(head.get().saturating_sub(FINAL_UNREAD_ITEMS));
        for (name, _) in members() {
            let member = user(&self.recorder, &self.urls, name, &author.room)?;
            member.mark_read(&member.open(), committed).await?;
        }
        Ok(Position { head, committed })
    }
}

fn members() -> impl Iterator<Item = (&'static str, Since)> {
    MEMBERS.into_iter().chain([PERMANENT])
}

/// A user in one room, and the nodes that it connects to in turn.
struct Reader {
    user: User,
    token: String,
    http: reqwest::Client,
    urls: Vec<String>,
}

impl Reader {
    fn next_url(&mut self) -> String {
        let url = self.urls[0].clone();
        self.urls.rotate_left(1);
        url
    }

    fn record(&self, event: ReaderEvent) {
        self.user.record(ChatEvent::Reader(event));
    }

    /// Records why a request or connection failed. Faults explain a broken connection, but not a frame that does not parse.
    fn note_failure(&self, error: &anyhow::Error) {
        if error.is::<serde_json::Error>() {
            self.user.recorder.count(MALFORMED, 1);
        }
        self.user.record(ChatEvent::Failed { user: self.user.name.clone(), why: format!("{error:#}") });
    }
}
