//! A watcher of one room's summary, as an inbox has one for each room.

use anyhow::Result;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;

use super::frames::Frames;
use super::wire::{Refusal, WireItem, decode};
use super::{RETRY_PAUSE, Reader};
use crate::history::chat::Item;
use crate::history::readers::{Position, ReaderEvent, Summary, Transport};
use crate::history::{At, Id};

pub(super) struct Inbox {
    reader: Reader,
    transport: Transport,
    watcher: Id,
    position: watch::Sender<Position>,
}

impl Inbox {
    pub(super) fn new(reader: Reader, transport: Transport) -> Self {
        let watcher = reader.user.recorder.new_id();
        reader.record(ReaderEvent::Watching { watcher, transport });
        Self { reader, transport, watcher, position: watch::Sender::default() }
    }

    pub(super) fn progress(&self) -> watch::Receiver<Position> {
        self.position.subscribe()
    }

    pub(super) async fn run(mut self) {
        loop {
            let url = self.reader.next_url();
            let Err(error) = self.watch_at(&url).await;
            self.reader.note_failure(&error.context(format!("an inbox on {:?} at {url}", self.transport)));
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Watches again only where the protocol requires it. After a revocation and a new grant, values have to arrive unasked.
    async fn watch_at(&self, url: &str) -> Result<!> {
        let mut frames = Frames::open(&self.reader, self.transport, url).await?;
        loop {
            let began = self.reader.user.recorder.now();
            frames
                .send("watch", json!({ "room": self.reader.user.room, "view": "~cluster:summary" }))
                .await?;
            self.follow_one_watch(&mut frames, began).await?;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns when the watch was refused, or has ended.
    async fn follow_one_watch(&self, frames: &mut Frames, began: At) -> Result<()> {
        let mut is_answered = false;
        let mut has_ended = false;
        while !(is_answered && has_ended) {
            let frame = frames.next().await?;
            if let Some(ok) = frame.get("ok") {
                is_answered = true;
                self.show(began, &ok["value"])?;
            } else if frame.get("error").is_some() {
                break;
            } else if frame.get("moved").is_some() {
                has_ended = true;
            } else if let Some(error) = frame["view"].get("error") {
                has_ended |= decode::<Refusal>(error)?.retry;
            } else if let Some(value) = frame["view"].get("value") {
                // A push before the reply belongs to an earlier watch.
                self.show(if is_answered { began } else { At::default() }, value)?;
            }
        }
        Ok(())
    }

    fn show(&self, began: At, value: &Value) -> Result<()> {
        let Summary::<WireItem> { first, head, committed, unread, last } = decode(value)?;
        let summary = Summary { first, head, committed, unread, last: last.map(Item::from) };
        let position = summary.position();
        let user = self.reader.user.name.clone();
        self.reader.record(ReaderEvent::Summary { watcher: self.watcher, user, began, summary });
        self.position.send_replace(position);
        Ok(())
    }
}
