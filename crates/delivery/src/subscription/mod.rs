//! A subscription: a client's position in a room's log, and what it is sent from there on.
//!
//! Position, end and credit are the same whichever node owns the room. The [`Source`] knows where messages come from,
//! and whether they may be sent now.

mod beat;
mod catch_up;
mod credit;
mod events;
mod guard;
mod holds;
mod membership;
mod mirrored;
mod open;
mod resources;
mod source;
mod table;

use std::ops::Range;
use std::sync::Arc;

use roomkeeper_auth::Identity;
use roomkeeper_fair::{Bucket, Rate};
use roomkeeper_limits::{Charge, Payer, item_size};
use roomkeeper_protocol::{Error, ErrorCode, JoinOk, Push, Seen};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{Access, Action, LifeId, Offset, RoomName};
use tokio::time::Instant;

use crate::fanout::{
    Batch, Entry, EventKind, EventNumber, Found, GrantWatch, SharedPush, Step, Subscriber, SubscriptionId,
    Waiter,
};
use crate::mirror_wire::PageAsk;
use beat::{Beat, HeartbeatState, Step as BeatStep};
use catch_up::CatchUp;
use credit::Credit;
use guard::Guard;
use holds::{Holds, HoldsMissed};
use membership::ReportedPresence;
use source::PAGE_BYTES;

pub use credit::Grant;
pub use events::Events;
pub use holds::OpenHolds;
pub use membership::PresenceRules;
pub use mirrored::{MirroredFeed, Page, Readiness};
pub use open::Recipient;
pub use resources::Resources;
pub use source::{Source, open_holds, page_for_mirror};
pub use table::{SUSPENDED_CHECK, Subscriptions};

/// Bytes a second that heartbeats may fetch. The next heartbeat finds what is still missing.
const SYNC_RATE: u32 = 512 << 10;

/// A position in a room's log.
pub struct Subscription {
    /// Unique within its connection or mirror.
    pub id: SubscriptionId,
    /// Whether it is queued for a turn.
    is_due: bool,
    /// Whether its last turn has taken all that there was, so that it needs no further one before it is woken.
    is_caught_up: bool,
    subscriber: Subscriber,
    waiter: Arc<Waiter>,
    source: Source,
    /// The offset that is sent next.
    position: Offset,
    /// The last offset to send, if there is one.
    to: Option<Offset>,
    /// The first offset that the client may read, and the room's next offset, when it joined.
    at_join: Range<Offset>,
    guard: Guard,
    /// Whether the client was sent the item that ends its grant.
    must_rejoin: bool,
    /// `None`: unlimited.
    credit: Option<Credit>,
    /// Whether the client wants only events. The position still moves, so that a revocation ends the subscription.
    skips_items: bool,
    /// Whether its messages count as delivered. Those for this node's own mirror count when its subscribers take them.
    counts_deliveries: bool,
    catch_up: CatchUp,
    heartbeats: HeartbeatState,
    /// The heartbeat that is being answered.
    beat: Option<Beat>,
    reported_presence: ReportedPresence,
    /// Limits what heartbeats fetch.
    synced: Bucket,
    /// Signals and presence. `None`: the user has lost its grant.
    events: Option<Events>,
    /// `None`: it is no client that wants held messages.
    holds: Option<Box<Holds>>,
    /// For a mirror with such clients: the next event of a hold.
    forwarded_holds: Option<EventNumber>,
    /// The user's grant as events must respect it, if the user needs one.
    watch: Option<Arc<GrantWatch>>,
    /// Offsets between the join and the start of `watch`. No event is sent until they are checked for changes of the grant.
    unchecked: Range<Offset>,
    /// An event for a mirror, and the offset that the mirror must reach first.
    deferred: Option<(Offset, Arc<SharedPush>)>,
}

/// From where a client was sent a life's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliveredFrom {
    /// The life that it had joined.
    pub life: LifeId,
    /// The first offset.
    pub from: Offset,
}

/// What a subscription has for its client.
pub enum Turn {
    /// These messages; there may be more.
    Push(Arc<SharedPush>),
    /// These messages from the log, with the charge for their bytes.
    Page(Arc<SharedPush>, Option<Box<Charge>>),
    /// Only for a mirror: it lacks events of holds. There may be more.
    MissedHolds,
    /// Nothing for now.
    Wait,
    /// Nothing while the ownership is in doubt, or the user has used up a budget. Ask again soon.
    Suspended,
    /// Nothing any more: its range is complete.
    Ended,
    /// Nothing any more: the room was deleted.
    Deleted,
    /// Nothing until the client joins again: its grant or the retention has changed.
    Rejoin,
    /// Nothing until the client joins again: its mirror cannot continue it.
    Dropped,
}

/// Why a subscription cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum LogGap {
    /// It could not be read.
    #[error("{0}")]
    Unreadable(Error),
    /// Deleted by retention.
    #[error("offset {wanted} is not in the log any more, it goes on at {found}")]
    Trimmed {
        /// The subscription's position.
        wanted: Offset,
        /// The first offset that is kept.
        found: Offset,
    },
    /// The client cannot be told what became of every hold.
    #[error(transparent)]
    HoldsMissed(#[from] HoldsMissed),
}

impl Subscription {
    /// Begins where the reply to its join says, and ends after `to`.
    pub fn new(
        id: SubscriptionId,
        subscriber: Subscriber,
        waiter: Arc<Waiter>,
        source: Source,
        (ok, to): (&JoinOk, Option<Offset>),
        identity: &Identity,
    ) -> Self {
        let from = ok.from;
        Self {
            id,
            is_due: false,
            is_caught_up: false,
            subscriber,
            waiter,
            source,
            position: from,
            to,
            at_join: ok.first..ok.next,
            guard: Guard::new(identity, ok),
            must_rejoin: false,
            credit: None,
            skips_items: false,
            counts_deliveries: true,
            catch_up: CatchUp::new((!identity.is_of_node()).then(|| Payer::of(identity))),
            heartbeats: HeartbeatState::new(from),
            beat: None,
            reported_presence: ReportedPresence::NeverAway,
            synced: Bucket::default(),
            events: None,
            holds: None,
            forwarded_holds: None,
            watch: None,
            unchecked: from..from,
            deferred: None,
        }
    }

    /// For this node's own mirror.
    pub fn count_no_deliveries(&mut self) {
        self.counts_deliveries = false;
    }

    /// For a client that received everything from `past` on over this connection before the room moved.
    pub fn with_past(self, since: Option<DeliveredFrom>) -> Self {
        let since = since.filter(|since| since.life == self.subscriber.life());
        Self { heartbeats: self.heartbeats.since(since.map(|since| since.from)), ..self }
    }

    /// Adds events to the deliveries, as far as the grant in the reply to the join, and each change of it, allows.
    pub fn with_events(mut self, mut events: Events, ok: &JoinOk) -> Self {
        events.show_members(ok.actions.is_none_or(|actions| actions.has(Action::Presence)));
        if let (Guard::Member { user, .. }, Some(actions)) = (&self.guard, ok.actions) {
            let watch = GrantWatch::new(user.clone(), actions, ok.next, events.waiter().clone());
            self.unchecked = ok.next..self.subscriber.watch_grant(watch.clone());
            self.watch = Some(watch);
        }
        Self { events: Some(events), ..self }
    }

    /// Handles a heartbeat. The caller must queue the subscription.
    pub fn beat(&mut self, seen: Seen, resumed: bool) {
        self.note_here(seen.here);
        let mut beat = self.heartbeats.beat(self.position, seen, resumed);
        beat.go_on_at(self.at_join.start);
        self.beat = (!self.skips_items).then_some(beat);
    }

    /// Handles a heartbeat that leaves the room out. Returns whether the caller must queue the subscription.
    pub fn repeat_beat(&mut self) -> bool {
        // A full room may have refused the client's return.
        if self.reported_presence == ReportedPresence::Returned {
            self.note_here(true);
        }
        let repeated = self.heartbeats.repeat(self.position).filter(|_| !self.skips_items);
        let Some(mut beat) = repeated else { return false };
        beat.go_on_at(self.at_join.start);
        self.beat = Some(beat);
        true
    }

    fn note_here(&mut self, is_here: bool) {
        self.reported_presence = self.reported_presence.after(is_here);
        if let Some(events) = &mut self.events {
            events.note_here(is_here);
        }
        if let Some(followed) = self.source.mirrored() {
            followed.set_here(is_here);
        }
    }

    /// Adds credit. The caller must queue the subscription.
    pub fn grant(&mut self, grant: &Grant) {
        if let Some(credit) = &mut self.credit {
            credit.grant(grant);
        }
    }

    /// Notes the client's current token.
    pub fn note_token(&mut self, identity: &Identity) {
        self.guard.note_token(identity, self.subscriber.room());
    }

    /// Whether the client joined without a check of its grant, and needs one now. It receives nothing until it has joined again.
    fn has_lost_exemption(&self) -> bool {
        self.guard.has_lost_exemption()
    }

    /// The room.
    pub fn room(&self) -> &RoomName {
        self.subscriber.room()
    }

    /// Whether it has yet to deliver the item at this offset, and may do so as soon as that arrives.
    pub fn will_deliver(&self, offset: Offset) -> bool {
        !self.skips_items && self.position <= offset && self.until(offset) == offset
    }

    /// Its registration with the feed.
    pub fn subscriber(&mut self) -> &mut Subscriber {
        &mut self.subscriber
    }

    /// The life of the room.
    pub fn life(&self) -> LifeId {
        self.subscriber.life()
    }

    /// Takes the next messages and moves the position behind them: a shared batch of the feed if there is one, else a
    /// page of the log.
    ///
    /// # Errors
    /// The subscription cannot continue without skipping messages.
    pub async fn turn(&mut self, node: &dyn Resources) -> Result<Turn, LogGap> {
        loop {
            match self.next_turn(node).await? {
                Turn::Push(push) | Turn::Page(push, _)
                    if self.skips_items && matches!(push.push(), Push::Messages { .. }) => {}
                turn => return Ok(turn),
            }
        }
    }

    async fn next_turn(&mut self, node: &dyn Resources) -> Result<Turn, LogGap> {
        self.is_caught_up = false;
        if self.must_rejoin || self.subscriber.has_new_retention() {
            return Ok(Turn::Rejoin);
        }
        if let Some(turn) = self.follow_mirror(node) {
            return Ok(turn);
        }
        if self.source.readiness() == Readiness::Doubtful || self.has_lost_exemption() {
            return Ok(Turn::Suspended);
        }
        // Whatever reads rows is boxed, because an idle client's task is as large as its largest future.
        if !self.unchecked.is_empty()
            && let Some(turn) = Box::pin(self.check_grant(node)).await?
        {
            return Ok(turn);
        }
        if self.beat.is_some()
            && let Some(turn) = Box::pin(self.answer_beat(node)).await?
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
            Readiness::Ready => None,
        };
        // Checked after the messages but sent before them, so that a held message arrives before its confirmation.
        if let Some(events) = &self.events {
            events.waiter().taken();
            if let Some(turn) = self.next_hold()? {
                return Ok(turn);
            }
        }
        if let Some(push) = self.next_event() {
            return Ok(Turn::Push(push));
        }
        if let Some(Step::Batch(batch) | Step::Newest(batch)) = &step
            && !self.prepare(node, batch).await?
        {
            return Ok(Turn::Suspended);
        }
        match step {
            None | Some(Step::Wait) => Ok(Turn::Wait),
            Some(Step::Ended) => Ok(Turn::Deleted),
            // The feed has yet to hear of a redaction, perhaps, that was acked before the join.
            Some(Step::Batch(_) | Step::Newest(_))
                if self.position < self.at_join.end
                    && !self.subscriber.has_batches_until(self.at_join.end) =>
            {
                Box::pin(self.page(node, Offset(self.at_join.end.get() - 1))).await
            }
            Some(Step::Batch(batch)) => Ok(Turn::Push(self.take(node, batch))),
            Some(Step::Newest(batch)) => {
                let last = batch.last();
                let push = self.take(node, batch);
                let has_more =
                    self.must_rejoin || self.to.is_some() || self.holds.is_some() || self.deferred.is_some();
                self.is_caught_up = self.position > last && !has_more;
                Ok(Turn::Push(push))
            }
            Some(Step::Log(kept_to)) => Box::pin(self.page(node, kept_to)).await,
        }
    }

    /// Tells the client that its mirror has reached a new owner, or that it has to join again. The position and the guard stay, so the
    /// guard meets each revocation that was stored during the change.
    fn follow_mirror(&mut self, node: &dyn Resources) -> Option<Turn> {
        let followed = self.source.mirrored()?;
        if self.has_lost_exemption() {
            return Some(Turn::Rejoin);
        }
        if followed.is_dropped() {
            return Some(Turn::Dropped);
        }
        let resumed = followed.take_resumed()?;
        node.metrics().resumptions.inc();
        self.source.forget_page();
        if sabotage::is(Bug::GapAfterResume) {
            self.position = self.position.next();
        }
        if sabotage::is(Bug::RevocationMissedInFailover) {
            self.guard = Guard::Exempt { access: Access::Token, is_lost: false };
        }
        Some(Turn::Push(resumed))
    }

    /// Shows the watch the items that were appended before it began. `None`: it has seen them all.
    async fn check_grant(&mut self, node: &dyn Resources) -> Result<Option<Turn>, LogGap> {
        while let Some(watch) = self.watch.as_ref().filter(|_| !self.unchecked.is_empty()) {
            let wanted = self.unchecked.start;
            // Wakes it for the page even without credit.
            self.waiter.taken();
            let page = match self.subscriber.at(wanted) {
                Step::Batch(batch) | Step::Newest(batch) => Page::Here(batch),
                Step::Ended => Page::Gone,
                Step::Wait | Step::Log(_) => {
                    let to = Offset(self.unchecked.end.get() - 1);
                    let ask = PageAsk { life: self.subscriber.life(), from: wanted, to };
                    let page = self.source.page(node, (self.subscriber.room(), ask), &self.waiter).await;
                    page.map_err(LogGap::Unreadable)?
                }
            };
            match page {
                Page::Here(batch) if batch.first() <= wanted => {
                    watch.note(&batch);
                    self.unchecked.start = batch.last().next();
                }
                Page::Here(batch) => return Err(LogGap::Trimmed { wanted, found: batch.first() }),
                Page::Trimmed(found) => return Err(LogGap::Trimmed { wanted, found }),
                Page::NotYet => return Ok(Some(Turn::Wait)),
                Page::Gone => return Ok(Some(Turn::Deleted)),
                Page::Doubtful => return Ok(Some(Turn::Suspended)),
            }
        }
        Ok(None)
    }

    /// The next event of a hold for a mirror. Rooms with grants have no holds, so it need not wait for revocations.
    pub fn next_forwarded_hold(&mut self) -> Option<Turn> {
        let number = self.forwarded_holds.as_mut()?;
        match self.subscriber.event(EventKind::Hold, *number) {
            Found::Event(event) => {
                *number += 1;
                Some(Turn::Push(event))
            }
            Found::Missed(_) => {
                *number = self.subscriber.next_event(EventKind::Hold);
                Some(Turn::MissedHolds)
            }
            Found::None => None,
        }
    }

    /// `None`: messages may follow.
    fn next_hold(&mut self) -> Result<Option<Turn>, LogGap> {
        if let Some(turn) = self.next_forwarded_hold() {
            return Ok(Some(turn));
        }
        let (Some(holds), Source::Mirrored(feed), Some(events)) =
            (&mut self.holds, &mut self.source, &self.events)
        else {
            return Ok(None);
        };
        loop {
            if let Some(push) = holds.next(&self.subscriber, self.position)? {
                return Ok(Some(Turn::Push(push)));
            }
            let Some(after) = holds.wanted() else { return Ok(None) };
            match feed.holds(after, events.waiter()) {
                Ok(Some(open)) => holds.read(open),
                Ok(None) => return Ok(Some(Turn::Wait)),
                Err(error) if matches!(error.code, ErrorCode::Unavailable | ErrorCode::Timeout) => {
                    return Ok(Some(Turn::Suspended));
                }
                Err(error) => return Err(LogGap::Unreadable(error)),
            }
        }
    }

    /// The next signal or change of presence. There are none once the user has lost its grant, even if the client lags.
    fn next_event(&mut self) -> Option<Arc<SharedPush>> {
        let events = self.events.as_mut()?;
        if matches!(self.guard, Guard::Mirror { .. }) {
            // The mirror's node must know all earlier revocations when it gets an event.
            if self.deferred.is_none() {
                let event = events.next(&self.subscriber, &self.source);
                self.deferred = event.map(|event| (self.subscriber.next(), event));
            }
            return self.deferred.take_if(|(after, _)| self.position >= *after).map(|(_, event)| event);
        }
        let event = events.next(&self.subscriber, &self.source);
        let is_sabotaged =
            sabotage::is(Bug::SignalAfterRevocation) && !matches!(self.source, Source::Local(_));
        let Some(watch) = self.watch.as_ref().filter(|_| !is_sabotaged) else { return event };
        // After the event was taken, so that none which follows a revocation slips through.
        let Some(actions) = watch.actions() else {
            self.events = None;
            if let Some(followed) = self.source.mirrored() {
                followed.end_membership();
            }
            return None;
        };
        let shows_members = actions.has(Action::Presence);
        let has_changed = events.show_members(shows_members);
        let is_hidden = |event: &Arc<SharedPush>| !shows_members && matches!(event.push(), Push::Presence(_));
        if has_changed && event.as_ref().is_none_or(is_hidden) { self.next_event() } else { event }
    }

    /// Reads what the guard has to know of a batch. Returns whether the batch may still be handed out.
    async fn prepare(&mut self, node: &dyn Resources, batch: &Batch) -> Result<bool, LogGap> {
        if !self.guard.needs_anchors() || batch.anchors().is_none_or(|anchors| anchors.initialized()) {
            return Ok(true);
        }
        Box::pin(self.source.read_anchors(node, self.subscriber.life(), batch))
            .await
            .map_err(LogGap::Unreadable)
    }

    /// Reads a part of the log, and prepares it.
    async fn read_page(&mut self, node: &dyn Resources, ask: PageAsk) -> Result<Page, LogGap> {
        let page = self.source.page(node, (self.subscriber.room(), ask), &self.waiter).await;
        let page = page.map_err(LogGap::Unreadable)?;
        if let Page::Here(batch) = &page
            && !self.prepare(node, batch).await?
        {
            return Ok(Page::Doubtful);
        }
        Ok(page)
    }

    /// Reads the log at the position, up to `kept_to`.
    async fn page(&mut self, node: &dyn Resources, kept_to: Offset) -> Result<Turn, LogGap> {
        if !self.catch_up.reserve(node.limiter()) {
            return Ok(Turn::Suspended);
        }
        let wanted = self.position;
        let to = self.until(kept_to);
        let ask = PageAsk { life: self.subscriber.life(), from: wanted, to };
        match self.read_page(node, ask).await? {
            Page::Here(batch) if batch.first() == wanted => {
                node.metrics().log_pages.inc();
                let charge = self.catch_up.pay(node.limiter(), &batch);
                Ok(Turn::Page(self.take(node, batch), charge))
            }
            Page::Here(batch) => Err(LogGap::Trimmed { wanted, found: batch.first() }),
            Page::Trimmed(found) => Err(LogGap::Trimmed { wanted, found }),
            Page::NotYet => Ok(Turn::Wait),
            Page::Gone => Ok(Turn::Deleted),
            Page::Doubtful => Ok(Turn::Suspended),
        }
    }

    /// Continues to answer a heartbeat. `None`: there is none, or nothing is missing.
    async fn answer_beat(&mut self, node: &dyn Resources) -> Result<Option<Turn>, LogGap> {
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
                        beat.compare(&known, node.now());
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
            let batch = match self.read_page(node, ask).await? {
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
                    let filtered =
                        batch.as_ref().and_then(|batch| self.guard.filter(batch, ask.from..=ask.to));
                    let items = filtered.unwrap_or_else(|| items.to_vec());
                    let sync = Push::Sync { room: self.subscriber.room().clone(), items };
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
    fn take(&mut self, node: &dyn Resources, batch: Batch) -> Arc<SharedPush> {
        let (from, last) = (self.position, batch.last());
        let is_sabotaged =
            sabotage::is(Bug::RelayIgnoresRevocation) && !matches!(self.source, Source::Local(_));
        let end = self.guard.follow_grants(&batch, from.max(self.at_join.end)).filter(|_| !is_sabotaged);
        let to = self.until(end.unwrap_or(last));
        self.must_rejoin = end == Some(to);
        self.position = to.next();
        self.catch_up.release();
        if let Some(holds) = &mut self.holds {
            holds.confirm(&batch.items()[..batch.items().partition_point(|item| item.offset <= to)]);
        }
        if self.counts_deliveries && !self.skips_items {
            node.metrics().messages_delivered.inc_by(to.next().get() - from.get());
        }
        // A page that an earlier heartbeat left behind may hold content that this batch redacts.
        self.source.forget_page();
        self.guard.select(batch, self.subscriber.room(), from..=to)
    }

    /// The last offset up to `last` that the client may be sent.
    fn until(&self, last: Offset) -> Offset {
        let limit = self.credit.as_ref().map(Credit::limit);
        [self.to, limit].into_iter().flatten().fold(last, Offset::min)
    }
}
