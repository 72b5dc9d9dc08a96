//! A subscriber on one transport. It records every item that arrives, and resumes after the last one.

use anyhow::{Context, Result};
use roomkeeper_types::{Epoch, Offset};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;

use super::frames::Frames;
use super::sse::EventStream;
use super::wire::{Joined, Refusal, WireItem, decode, parse};
use super::{RETRY_PAUSE, Reader};
use crate::check::counts::{OWNERS_OUTLIVED, REVOKED_AFTER_RESUMING};
use crate::history::chat::{ChatEvent, Item, Kind, Path};
use crate::history::readers::{ReaderEvent, Transport};
use crate::history::{At, Id};
use crate::workload::chat::users::RECENT;

pub(super) struct Subscriber {
    pub(super) reader: Reader,
    transport: Transport,
    /// `None`: the next join starts a new subscription, among the recent items.
    pub(super) subscription: Option<Id>,
    pub(super) life: Option<String>,
    next: watch::Sender<Offset>,
    last_event_id: Option<String>,
    /// When the latest successful join was requested.
    began: At,
    connected: At,
    /// The epoch of the last item that was published during this connection.
    live_epoch: Option<Epoch>,
    /// Whether a `resumed` push has followed the latest successful join.
    is_resumed: bool,
    /// Changes with each such push.
    resumed: watch::Sender<()>,
}

impl Subscriber {
    pub(super) fn new(reader: Reader, transport: Transport) -> Self {
        Self {
            reader,
            transport,
            subscription: None,
            life: None,
            next: watch::Sender::new(Offset::FIRST),
            last_event_id: None,
            began: At::default(),
            connected: At::default(),
            live_epoch: None,
            is_resumed: false,
            resumed: watch::Sender::new(()),
        }
    }

    pub(super) fn reporting_resumptions(self, resumed: watch::Sender<()>) -> Self {
        Self { resumed, ..self }
    }

    pub(super) fn progress(&self) -> watch::Receiver<Offset> {
        self.next.subscribe()
    }

    pub(super) fn next(&self) -> Offset {
        *self.next.borrow()
    }

    pub(super) fn now(&self) -> At {
        self.reader.user.recorder.now()
    }

    /// Keeps one subscription from the beginning of the log, over any number of connections.
    pub(super) async fn follow_permanently(mut self) {
        self.start_subscription(Offset::FIRST, true);
        loop {
            self.use_one_connection().await;
        }
    }

    /// Starts a new subscription with each connection, with or without a grant.
    pub(super) async fn follow_in_turns(mut self) {
        loop {
            self.subscription = None;
            self.last_event_id = None;
            self.use_one_connection().await;
        }
    }

    async fn use_one_connection(&mut self) {
        let url = self.reader.next_url();
        self.connected = self.now();
        self.live_epoch = None;
        let result = match self.transport {
            Transport::Socket | Transport::Stream | Transport::Polling => self.follow_frames(&url).await,
            Transport::Events => self.follow_events(&url).await,
            Transport::Centrifuge => self.follow_channel(&url).await,
        };
        if let Err(error) = result {
            self.reader.note_failure(&error.context(format!("{:?} at {url}", self.transport)));
        }
        sleep(RETRY_PAUSE).await;
    }

    /// Joins again on the same connection after `moved`, until the node refuses for good.
    async fn follow_frames(&mut self, url: &str) -> Result<()> {
        let mut frames = Frames::open(&self.reader, self.transport, url).await?;
        // When the unanswered join was sent. A `moved` before its reply belongs to the previous one.
        let mut asked = Some(self.join(&mut frames).await?);
        loop {
            let frame = frames.next().await?;
            if let Some(messages) = frame.get("messages") {
                self.receive(decode(&messages["items"])?)?;
            } else if let Some(joined) = frame.get("ok") {
                self.joined(asked.take().context("a reply that nobody awaits")?, decode(joined)?);
            } else if frame.get("resumed").is_some() {
                self.is_resumed = true;
                self.resumed.send_replace(());
            } else if frame.get("moved").is_some() && asked.is_none() {
                asked = Some(self.join(&mut frames).await?);
            } else if let Some(error) = frame.get("error") {
                let refusal: Refusal = decode(error)?;
                if !refusal.retry {
                    frames.close().await?;
                    return refusal.allow_missing_grant();
                }
                sleep(RETRY_PAUSE).await;
                asked = Some(self.join(&mut frames).await?);
            }
        }
    }

    /// Returns when it asked.
    async fn join(&self, frames: &mut Frames) -> Result<At> {
        let from = match self.subscription {
            Some(_) => json!({ "offset": self.next() }),
            None => json!({ "last": RECENT }),
        };
        let asked = self.now();
        frames
            .send("join", json!({ "room": self.reader.user.room, "life": self.life, "from": from }))
            .await?;
        Ok(asked)
    }

    /// Resumes as `EventSource` does: with the first request's URL, and the last event's id.
    async fn follow_events(&mut self, url: &str) -> Result<()> {
        let start = match self.subscription {
            Some(_) => "from=beginning".to_owned(),
            None => format!("last={RECENT}"),
        };
        let url = format!("{url}/v1/rooms/{}/events?{start}", self.reader.user.room);
        let mut request =
            self.reader.http.get(url).bearer_auth(&self.reader.token).header("Accept", "text/event-stream");
        if let Some(id) = &self.last_event_id {
            request = request.header("Last-Event-ID", id);
        }
        let asked = self.now();
        let mut stream = EventStream::open(request).await?;
        loop {
            let chunk = stream.next().await?.context("the stream has ended")?;
            let mut items = Vec::new();
            for event in chunk.events {
                match event.name.as_str() {
                    "ready" => self.joined(asked, parse(&event.data)?),
                    "" => items.push(parse(&event.data)?),
                    "failure" => {
                        self.receive(items)?;
                        let failure: serde_json::Value = parse(&event.data)?;
                        return decode::<Refusal>(&failure["error"])?.allow_missing_grant();
                    }
                    _ => continue,
                }
                self.last_event_id = Some(event.id);
            }
            self.receive(items)?;
        }
    }

    pub(super) fn joined(&mut self, asked: At, Joined { life, from }: Joined) {
        self.began = asked;
        self.is_resumed = false;
        self.life = Some(life);
        if self.subscription.is_none() {
            self.start_subscription(from, false);
        }
    }

    fn start_subscription(&mut self, from: Offset, is_permanent: bool) {
        let subscription = self.reader.user.recorder.new_id();
        let user = self.reader.user.name.clone();
        let transport = self.transport;
        self.reader.record(ReaderEvent::Subscribed { subscription, user, transport, from, is_permanent });
        self.subscription = Some(subscription);
        self.next.send_replace(from);
    }

    pub(super) fn receive(&mut self, items: Vec<WireItem>) -> Result<()> {
        let Some(next) = items.last().map(|item| item.offset.next()) else { return Ok(()) };
        let subscription = self.subscription.context("items arrived before the reply to the join")?;
        items.iter().for_each(|item| self.count_change_of_owner(item));
        let items: Vec<Item> = items.into_iter().map(Item::from).collect();
        let revocation = Kind::Revocation(self.reader.user.name.clone());
        if self.is_resumed && items.last().is_some_and(|item| item.kind == revocation) {
            self.reader.user.recorder.count(REVOKED_AFTER_RESUMING, 1);
        }
        self.reader.user.record(ChatEvent::Received {
            user: self.reader.user.name.clone(),
            began: self.began,
            path: Path::Over { transport: self.transport, subscription },
            items,
        });
        self.next.send_replace(next);
        Ok(())
    }

    fn count_change_of_owner(&mut self, item: &WireItem) {
        let recorder = &self.reader.user.recorder;
        let is_live = recorder.at_wall(item.time * 1_000) > self.connected;
        if is_live && self.live_epoch.replace(item.epoch).is_some_and(|epoch| epoch < item.epoch) {
            recorder.count(&self.transport.count(OWNERS_OUTLIVED), 1);
        }
    }
}
