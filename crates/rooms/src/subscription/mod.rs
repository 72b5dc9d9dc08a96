//! A subscription: a client's position in a room's log, and what it is sent from there on.
//!
//! Position, end and credit are the same whichever node owns the room. The [`Source`] knows where messages come from,
//! and whether they may be sent now.

mod beat;
mod events;
mod guard;

use std::ops::Range;
use std::sync::Arc;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Error, ErrorCode, JoinOk, Push, Seen};
use roomkeeper_room::{HoldId, read};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{ConsumerId, LifeId, Offset, RoomName};
use tokio::time::Instant;

use crate::fanout::{Batch, Entry, SharedPush, Step, Subscriber, SubscriptionId, Waiter, to_protocol};
use crate::host::Owned;
use crate::limits::{Bucket, Rate, item_size};
use crate::links::{Followed, Page, PageAsk, Readiness, Reading};
use crate::local::open_holds;
use crate::rooms::Rooms;
use beat::{Beat, HeartbeatState, Step as BeatStep};
use events::HoldsMissed;
use guard::Guard;

pub(crate) use events::Events;

/// Bytes a second that heartbeats may fetch. The next heartbeat finds what is still missing.
const SYNC_RATE: u32 = 512 << 10;

/// A position in a room's log.
pub(crate) struct Subscription {
    pub(crate) id: SubscriptionId,
    /// Whether it is queued for delivery.
    pub(crate) is_due: bool,
    subscriber: Subscriber,
    waiter: Arc<Waiter>,
    source: Source,
    /// The offset that is sent next.
    position: Offset,
    /// The last offset to send, if there is one.
    to: Option<Offset>,
    /// The first offset that the client may read, and the room's next offset, when it joined.
    at_join: Range<Offset>,
    /// `None`: the client needs no grant.
    guard: Option<Guard>,
    /// Whether the client was sent the item that ends its grant.
    is_revoked: bool,
    /// `None`: unlimited.
    credit: Option<Credit>,
    heartbeats: HeartbeatState,
    /// The heartbeat that is being answered.
    beat: Option<Beat>,
    /// Limits what heartbeats fetch.
    synced: Bucket,
    /// Everything besides messages. `None`: the room's owner sends it to the client.
    events: Option<Events>,
}

/// From where a client was sent a life's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DeliveredFrom {
    pub(crate) life: LifeId,
    pub(crate) from: Offset,
}

/// What a subscription has for its client.
pub(crate) enum Turn {
    /// These messages; there may be more.
    Push(Arc<SharedPush>),
    /// Nothing for now.
    Wait,
    /// Nothing while the ownership is in doubt. Ask again soon.
    Suspended,
    /// Nothing any more: its range is complete.
    Ended,
    /// Nothing any more: the room was deleted.
    Deleted,
    /// Nothing any more: the user has lost its grant.
    Revoked,
}

/// Why a subscription cannot continue.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogGap {
    /// It could not be read.
    #[error("{0}")]
    Unreadable(Error),
    /// Deleted by retention.
    #[error("offset {wanted} is not in the log any more, it goes on at {found}")]
    Trimmed { wanted: Offset, found: Offset },
    /// The client was too slow to hear of every hold.
    #[error(transparent)]
    HoldsMissed(#[from] HoldsMissed),
}

impl Subscription {
    pub(crate) fn new(
        id: SubscriptionId,
        subscriber: Subscriber,
        waiter: Arc<Waiter>,
        source: Source,
        (ok, to): (&JoinOk, Option<Offset>),
        identity: &Identity,
    ) -> Self {
        let from = ok.from;
        let is_exempt = identity.is_exempt(&ok.room)
            || (sabotage::is(Bug::RelayIgnoresRevocation) && matches!(source, Source::Remote(..)));
        Self {
            id,
            is_due: false,
            subscriber,
            waiter,
            source,
            position: from,
            to,
            at_join: ok.first..ok.next,
            guard: (!is_exempt).then(|| Guard::new(identity.user().clone())),
            is_revoked: false,
            credit: None,
            heartbeats: HeartbeatState::new(from),
            beat: None,
            synced: Bucket::default(),
            events: None,
        }
    }

    /// Limits the subscription by credit.
    pub(crate) fn with_credit(self, credit: Option<Credit>) -> Self {
        Self { credit, ..self }
    }

    /// For a client that received everything from `past` on over this connection before the room moved.
    pub(crate) fn with_past(self, since: Option<DeliveredFrom>) -> Self {
        let since = since.filter(|since| since.life == self.subscriber.life());
        Self { heartbeats: self.heartbeats.since(since.map(|since| since.from)), ..self }
    }

    /// Also delivers events.
    pub(crate) fn with_events(self, events: Events) -> Self {
        Self { events: Some(events), ..self }
    }

    /// Handles a heartbeat. The caller must queue the subscription.
    pub(crate) fn beat(&mut self, seen: Seen, resumed: bool) {
        if let Some(events) = &mut self.events {
            events.note_here(&self.subscriber, seen.here);
        }
        let mut beat = self.heartbeats.beat(self.position, seen, resumed);
        beat.go_on_at(self.at_join.start);
        self.beat = Some(beat);
    }

    /// Adds credit. The caller must queue the subscription.
    pub(crate) fn grant(&mut self, grant: &Grant) {
        if let Some(credit) = &mut self.credit {
            credit.grant(grant);
        }
    }

    /// The room.
    pub(crate) fn room(&self) -> &RoomName {
        self.subscriber.room()
    }

    /// The life of the room.
    pub(crate) fn life(&self) -> LifeId {
        self.subscriber.life()
    }

    /// Takes the next messages and moves the position behind them: a shared batch of the feed if there is one, else a
    /// page of the log.
    ///
    /// # Errors
    /// The subscription cannot continue without skipping messages.
    pub(crate) async fn turn(&mut self, rooms: &Rooms) -> Result<Turn, LogGap> {
        if self.is_revoked {
            return Ok(Turn::Revoked);
        }
        if self.source.readiness() == Readiness::Doubtful {
            return Ok(Turn::Suspended);
        }
        // Whatever reads rows is boxed, because an idle client's task is as large as its largest future.
        if self.beat.is_some()
            && let Some(turn) = Box::pin(self.answer_beat(rooms)).await?
        {
            return Ok(turn);
        }
        if self.to.is_some_and(|to| self.position > to) {
            return Ok(Turn::Ended);
        }
        // Without credit it stays on the list, so that messages do not wake a client that may not have them.
        let has_credit = self.credit.as_ref().is_none_or(|credit| self.position <= credit.limit());
        if has_credit {
            self.waiter.taken();
        }
        // Checked after that, so that anything newer wakes it.
        let step = match self.source.readiness() {
            Readiness::Doubtful => return Ok(Turn::Suspended),
            Readiness::Ready if has_credit => Some(self.subscriber.at(self.position)),
            // Messages beyond its credit are deleted with the room.
            Readiness::Ready if self.subscriber.is_over() => Some(Step::Ended),
            Readiness::Ready | Readiness::NotYet => None,
        };
        if let Some(events) = &mut self.events
            && let Some(after) = events.unread_behind()
        {
            let of = (self.subscriber.room().clone(), self.subscriber.life());
            match Box::pin(self.source.holds(rooms, of, after)).await.map_err(LogGap::Unreadable)? {
                Some(open) => events.read_open(open),
                None => return Ok(Turn::Suspended),
            }
        }
        // Checked after the messages but sent before them, so that a held message arrives before its confirmation.
        if let Some(push) = self.next_event(rooms).await? {
            return Ok(Turn::Push(push));
        }
        match step {
            None | Some(Step::Wait) => Ok(Turn::Wait),
            Some(Step::Ended) => Ok(Turn::Deleted),
            // The feed has yet to hear of a redaction, perhaps, that was acked before the join.
            Some(Step::Batch(_))
                if self.position < self.at_join.end
                    && !self.subscriber.has_batches_until(self.at_join.end) =>
            {
                Box::pin(self.page(rooms, Offset(self.at_join.end.get() - 1))).await
            }
            Some(Step::Batch(batch)) => Ok(Turn::Push(self.take(rooms, batch))),
            Some(Step::Log(kept_to)) => Box::pin(self.page(rooms, kept_to)).await,
        }
    }

    /// The next signal, hold or change of presence. There are none once the user has lost its grant, even if the client lags.
    async fn next_event(&mut self, rooms: &Rooms) -> Result<Option<Arc<SharedPush>>, LogGap> {
        let Some(events) = &mut self.events else { return Ok(None) };
        let event = events.next(&self.subscriber)?;
        // After the event was taken, so that none which follows a revocation slips through.
        if let (Some(guard), Source::Local(owned)) = (&mut self.guard, &self.source)
            && guard.is_lost(rooms, owned, &self.subscriber).await.map_err(LogGap::Unreadable)?
        {
            self.events = None;
            return Ok(None);
        }
        Ok(event)
    }

    /// Reads the log at the position, up to `kept_to`.
    async fn page(&mut self, rooms: &Rooms, kept_to: Offset) -> Result<Turn, LogGap> {
        let wanted = self.position;
        let to = self.until(kept_to);
        let ask = PageAsk { life: self.subscriber.life(), from: wanted, to };
        match self
            .source
            .page(rooms, (self.subscriber.room(), ask), &self.waiter)
            .await
            .map_err(LogGap::Unreadable)?
        {
            Page::Here(batch) if batch.first() == wanted => {
                rooms.metrics.log_pages.inc();
                Ok(Turn::Push(self.take(rooms, batch)))
            }
            Page::Here(batch) => Err(LogGap::Trimmed { wanted, found: batch.first() }),
            Page::Trimmed(found) => Err(LogGap::Trimmed { wanted, found }),
            Page::NotYet => Ok(Turn::Wait),
            Page::Gone => Ok(Turn::Deleted),
            Page::Doubtful => Ok(Turn::Suspended),
        }
    }

    /// Continues to answer a heartbeat. `None`: there is none, or nothing is missing.
    async fn answer_beat(&mut self, rooms: &Rooms) -> Result<Option<Turn>, LogGap> {
        let Some(mut beat) = self.beat.take() else { return Ok(None) };
        let (low, end) = beat.span();
        let life = self.subscriber.life();
        loop {
            let (recent, unknown) = self.subscriber.recent(low, end);
            let ask = match &mut beat.step {
                BeatStep::Read(at, read) => match unknown.filter(|(_, end)| *at < *end) {
                    Some((low, end)) => PageAsk { life, from: low.max(*at), to: Offset(end.get() - 1) },
                    None => {
                        self.subscriber.rebuild(read);
                        read.extend(recent.iter().skip_while(|entry| entry.offset < *at));
                        let known = std::mem::take(read);
                        beat.compare(&known, rooms.access.now());
                        continue;
                    }
                },
                BeatStep::Fetch(missing) => match missing.front() {
                    Some((from, to)) if self.admits_sync() => PageAsk { life, from: *from, to: *to },
                    _ => return Ok(None),
                },
            };
            // Wakes it for the page even without credit.
            self.waiter.taken();
            let batch = match self
                .source
                .page(rooms, (self.subscriber.room(), ask), &self.waiter)
                .await
                .map_err(LogGap::Unreadable)?
            {
                Page::Here(batch) => Some(batch),
                // `sync` has what is still kept. The rest was sent once already.
                Page::Trimmed(first) => {
                    beat.go_on_at(first);
                    continue;
                }
                Page::Gone => None,
                Page::NotYet => {
                    self.beat = Some(beat);
                    return Ok(Some(Turn::Wait));
                }
                Page::Doubtful => {
                    self.beat = Some(beat);
                    return Ok(Some(Turn::Suspended));
                }
            };
            // A page that is shared with others may reach further.
            let items = batch.as_ref().map_or(&[][..], |batch| batch.items());
            let items = &items[..items.partition_point(|item| item.offset <= ask.to)];
            let behind = items.last().map_or(ask.to, |item| item.offset).next();
            match &mut beat.step {
                BeatStep::Read(at, read) => {
                    read.extend(items.iter().map(Entry::from));
                    *at = behind;
                }
                BeatStep::Fetch(missing) => {
                    match missing.front_mut() {
                        Some((from, to)) if behind <= *to => *from = behind,
                        _ => drop(missing.pop_front()),
                    }
                    if items.is_empty() {
                        continue;
                    }
                    self.note_synced(items.iter().map(item_size).sum());
                    self.beat = Some(beat);
                    let sync = Push::Sync { room: self.subscriber.room().clone(), items: items.to_vec() };
                    return Ok(Some(Turn::Push(SharedPush::new(sync))));
                }
            }
        }
    }

    /// Whether heartbeats may fetch one more page now.
    fn admits_sync(&self) -> bool {
        // Checked on a copy, as the real size is only known when the page has arrived.
        let mut synced = self.synced;
        Rate::new(SYNC_RATE).is_none_or(|rate| synced.take(rate, PAGE_BYTES as u64, Instant::now()).is_ok())
    }

    fn note_synced(&mut self, bytes: usize) {
        if let Some(rate) = Rate::new(SYNC_RATE) {
            // There was room for a page of this node. Pages of other nodes are longer, and are paid off afterwards.
            self.synced.owe(rate, bytes as u64, Instant::now());
        }
    }

    /// The part of the batch that this client gets. Moves the position, which is in the batch, behind it.
    fn take(&mut self, rooms: &Rooms, batch: Batch) -> Arc<SharedPush> {
        let (from, last) = (self.position, batch.last());
        let end = self.guard.as_ref().and_then(|guard| guard.end_in(&batch, from.max(self.at_join.end)));
        let to = self.until(end.unwrap_or(last));
        self.is_revoked = end == Some(to);
        self.position = to.next();
        rooms.metrics.messages_delivered.inc_by(to.next().get() - from.get());
        batch.into_push(self.subscriber.room(), from, to)
    }

    /// The last offset up to `last` that the client may be sent.
    fn until(&self, last: Offset) -> Offset {
        let limit = self.credit.as_ref().map(Credit::limit);
        [self.to, limit].into_iter().flatten().fold(last, Offset::min)
    }
}

/// Most items of a page of the log.
const PAGE_ITEMS: usize = 256;
/// Size from which a page takes no further item or hold. A slow client has at most one page on its way.
pub(crate) const PAGE_BYTES: usize = 128 << 10;

/// Where a subscription's messages come from.
pub(crate) enum Source {
    /// This node owns the room, and reads its rows.
    Local(Owned),
    /// Another node owns it, and this one follows it. With the page of the log that is on its way.
    Remote(Arc<Followed>, Option<Reading>),
}

impl Source {
    /// Whether messages may be handed out now.
    pub(crate) fn readiness(&self) -> Readiness {
        match self {
            Self::Local(owned) if owned.is_current() => Readiness::Ready,
            Self::Local(_) => Readiness::Doubtful,
            Self::Remote(followed, _) => followed.readiness(),
        }
    }

    /// Reads open holds of a life after `after`, and returns where to continue. `None`: the ownership is in doubt.
    ///
    /// # Errors
    /// They cannot be read.
    pub(crate) async fn holds(
        &self,
        rooms: &Rooms,
        (room, life): (RoomName, LifeId),
        after: HoldId,
    ) -> Result<Option<(Vec<Push>, Option<HoldId>)>, Error> {
        let Self::Local(owned) = self else { return Ok(Some((Vec::new(), None))) };
        let view = owned.view();
        let read = move || open_holds(&view, (&room, life), Some(after), PAGE_BYTES);
        let read = tokio::select! {
            read = rooms.read_rows(read) => read,
            () = owned.lost() => return Ok(None),
        };
        if !owned.is_current() || read.as_ref().is_err_and(|error| error.code == ErrorCode::Timeout) {
            return Ok(None);
        }
        read.map(Some)
    }

    /// Reads a part of the log that is known to exist.
    ///
    /// # Errors
    /// It cannot be read.
    pub(crate) async fn page(
        &mut self,
        rooms: &Rooms,
        (room, ask): (&RoomName, PageAsk),
        waiter: &Arc<Waiter>,
    ) -> Result<Page, Error> {
        match self {
            Self::Remote(followed, reading) => followed.page(ask, waiter, reading),
            Self::Local(owned) => {
                let view = owned.view();
                let read = move || {
                    let items = read::history(&view, ask.life, ask.from, ask.to, PAGE_ITEMS, PAGE_BYTES)?;
                    let is_whole = items.first().is_some_and(|item| item.offset == ask.from);
                    // In the same view: whether something is missing because of retention, or because the life is
                    // over.
                    let kept = if is_whole { None } else { read::life(&view, ask.life)? };
                    Ok((items, kept.map(|info| info.first).filter(|first| *first > ask.from)))
                };
                let read = tokio::select! {
                    read = rooms.read_rows(read) => read,
                    () = owned.lost() => return Ok(Page::Doubtful),
                };
                if !owned.is_current() || read.as_ref().is_err_and(|error| error.code == ErrorCode::Timeout) {
                    return Ok(Page::Doubtful);
                }
                let (items, trimmed_to) = read?;
                if let Some(first) = trimmed_to {
                    return Ok(Page::Trimmed(first));
                }
                let batch = Batch::new(room, items.into_iter().map(to_protocol).collect());
                Ok(batch.map_or(Page::Gone, Page::Here))
            }
        }
    }
}

/// A client's credit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Credit {
    /// How many messages it may have beyond those that it has committed, as requested by its join.
    ahead: u64,
    /// Whose commits count.
    consumer: Option<ConsumerId>,
    /// The last offset that may be sent, inclusive.
    limit: Offset,
}

/// What raises the limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Grant {
    /// The client has committed this offset, by this consumer.
    Committed(ConsumerId, Offset),
    /// This many more offsets.
    More(u64),
}

impl Credit {
    /// The credit of a client that joined with `ahead` and begins at `from`.
    pub(crate) fn new(ahead: u64, from: Offset, consumer: Option<ConsumerId>) -> Self {
        Self { ahead, consumer, limit: Offset(from.get().saturating_sub(1).saturating_add(ahead)) }
    }

    /// The last offset that may be sent, inclusive.
    pub(crate) fn limit(&self) -> Offset {
        if sabotage::is(Bug::CreditIgnored) { Offset::MAX } else { self.limit }
    }

    /// Raises the limit. It never goes down.
    pub(crate) fn grant(&mut self, grant: &Grant) {
        self.limit = match grant {
            Grant::Committed(consumer, offset) if Some(consumer) == self.consumer.as_ref() => {
                self.limit.max(Offset(offset.get().saturating_add(self.ahead)))
            }
            // Another consumer's commits do not count.
            Grant::Committed(..) => self.limit,
            Grant::More(more) => Offset(self.limit.get().saturating_add(*more)),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(ahead: u64, from: u64, grants: &[Grant]) -> u64 {
        let mut credit = Credit::new(ahead, Offset(from), Some("me".parse().unwrap()));
        grants.iter().for_each(|grant| credit.grant(grant));
        credit.limit().get()
    }

    fn committed(who: &str, offset: u64) -> Grant {
        Grant::Committed(who.parse().unwrap(), Offset(offset))
    }

    #[test]
    fn limit_is_as_the_contract_says() {
        assert_eq!(limits(0, 1, &[]), 0);
        assert_eq!(limits(10, 1, &[]), 10);
        assert_eq!(limits(10, 8, &[]), 17);
        assert_eq!(limits(10, 1, &[committed("me", 4)]), 14);
        assert_eq!(limits(10, 8, &[committed("me", 4)]), 17, "a commit never takes credit away");
        assert_eq!(limits(10, 1, &[committed("you", 4)]), 10);
        assert_eq!(limits(10, 1, &[Grant::More(5), committed("me", 4)]), 15);
        assert_eq!(limits(u64::MAX, 9, &[Grant::More(1)]), u64::MAX);
    }
}
