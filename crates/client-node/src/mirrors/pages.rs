//! Pages of an owner's log that subscribers wait for. Readers share a page until it is requested: a reply that is on its way may
//! predate a redaction that was acked before a later reader joined.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use roomkeeper_delivery::fanout::{Batch, Waiter};
use roomkeeper_delivery::mirror_wire::PageAsk;
use roomkeeper_delivery::subscription::Page;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{LifeId, Offset};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

/// Most pages requested at once. Bounds their memory (about 256 KiB each), and lets the owner go on reading the mirror.
pub(super) const IN_FLIGHT_MAX: usize = 8;

/// The page that a subscription waits for between two turns, if any.
#[derive(Default)]
pub(crate) struct Reading(Option<(Offset, oneshot::Receiver<PageReply>)>);

impl Reading {
    /// Takes the page that begins at `from`, or calls `ask` for it.
    ///
    /// # Errors
    /// It cannot be read.
    pub(super) fn take(
        &mut self,
        from: Offset,
        ask: impl FnOnce() -> oneshot::Receiver<PageReply>,
    ) -> Result<Page, Error> {
        let awaited = self.0.take().filter(|(start, _)| *start == from);
        let mut reply = awaited.map_or_else(ask, |(_, reply)| reply);
        match reply.try_recv() {
            Err(TryRecvError::Empty) => {
                self.0 = Some((from, reply));
                Ok(Page::NotYet)
            }
            Ok(Ok(Some(batch))) => Ok(Page::Here(batch)),
            // The stream has ended, or the owner does not answer. The subscription ends, or asks again.
            Err(TryRecvError::Closed) | Ok(Ok(None)) => Ok(Page::Doubtful),
            Ok(Err(error)) => match (error.code, error.first) {
                (ErrorCode::NotFound | ErrorCode::Recreated, _) => Ok(Page::Gone),
                (ErrorCode::Unavailable | ErrorCode::Timeout, _) => Ok(Page::Doubtful),
                (ErrorCode::Trimmed, Some(first)) => Ok(Page::Trimmed(Offset(first))),
                _ => Err(error),
            },
        }
    }
}

/// A page of a log: `None` where there is nothing.
pub(crate) type PageReply = Result<Option<Batch>, Error>;

/// Which page: the life, and where it begins.
pub(crate) type PageId = (LifeId, Offset);

/// Pages that are waited for, at most one for each subscription.
#[derive(Default)]
pub(crate) struct Pages {
    /// Not requested yet.
    queued: HashMap<PageId, Wanted>,
    /// The order of `queued`.
    queue: VecDeque<PageId>,
    /// By [`PageRequest::number`].
    in_flight: HashMap<u64, Wanted>,
    requests: u64,
}

/// A page to ask the owner for.
pub(crate) struct PageRequest {
    /// Identifies its answer.
    pub(crate) number: u64,
    pub(crate) ask: PageAsk,
}

struct Wanted {
    to: Offset,
    readers: Vec<(oneshot::Sender<PageReply>, Arc<Waiter>)>,
}

impl Pages {
    /// Adds a reader of a page, which may end before `to`. Wakes it when the page has arrived, or never will.
    pub(crate) fn want(
        &mut self,
        id: PageId,
        to: Offset,
        waiter: Arc<Waiter>,
    ) -> oneshot::Receiver<PageReply> {
        let (sender, receiver) = oneshot::channel();
        let wanted = self.queued.entry(id).or_insert_with(|| {
            self.queue.push_back(id);
            Wanted { to, readers: Vec::new() }
        });
        wanted.readers.push((sender, waiter));
        receiver
    }

    /// The next page to ask the owner for.
    pub(crate) fn next_ask(&mut self) -> Option<PageRequest> {
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        let mut queued = std::iter::from_fn(|| self.queued.remove_entry(&self.queue.pop_front()?));
        let ((life, from), wanted) =
            queued.find(|(_, wanted)| wanted.readers.iter().any(|(reader, _)| !reader.is_closed()))?;
        self.requests += 1;
        let ask = PageAsk { life, from, to: wanted.to };
        let request = PageRequest { number: self.requests, ask };
        self.in_flight.insert(request.number, wanted);
        Some(request)
    }

    /// The owner's answer to the request of this number.
    pub(crate) fn answered(&mut self, number: u64, reply: &PageReply) {
        let readers = self.in_flight.remove(&number).map(|wanted| wanted.readers).unwrap_or_default();
        for (reader, waiter) in readers {
            // A reader that is gone has left.
            drop(reader.send(reply.clone()));
            waiter.wake();
        }
    }

    /// The stream has ended.
    pub(crate) fn give_up(&mut self) {
        let Self { queued, in_flight, .. } = std::mem::take(self);
        for wanted in queued.into_values().chain(in_flight.into_values()) {
            for (reader, waiter) in wanted.readers {
                drop(reader);
                waiter.wake();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::ShardId;

    use roomkeeper_delivery::fanout::Ready;

    use super::*;

    fn want(pages: &mut Pages, from: u64) -> (oneshot::Receiver<PageReply>, Arc<Ready>) {
        let life = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };
        let ready = Arc::<Ready>::default();
        let waiter = Waiter::new(1, ready.clone());
        (pages.want((life, Offset(from)), Offset(99), waiter), ready)
    }

    fn is_woken(ready: &Ready) -> bool {
        let mut ids = Vec::new();
        ready.take(&mut ids);
        !ids.is_empty()
    }

    #[test]
    fn page_that_several_want_is_asked_for_once_and_wakes_them_all() {
        let mut pages = Pages::default();
        let mut readers = [want(&mut pages, 1), want(&mut pages, 1)];
        let request = pages.next_ask().unwrap();
        assert_eq!((request.ask.from, request.ask.to), (Offset(1), Offset(99)));
        assert!(pages.next_ask().is_none());
        pages.answered(request.number, &Ok(None));
        for (reader, ready) in &mut readers {
            assert!(reader.try_recv().unwrap().unwrap().is_none() && is_woken(ready));
        }
    }

    #[test]
    fn reader_never_gets_a_page_that_was_requested_before_it_came() {
        let mut pages = Pages::default();
        let _early = want(&mut pages, 1);
        let first = pages.next_ask().unwrap();
        let (mut late, _) = want(&mut pages, 1);
        let second = pages.next_ask().unwrap();
        pages.answered(first.number, &Ok(None));
        assert!(late.try_recv().is_err());
        pages.answered(second.number, &Ok(None));
        assert!(late.try_recv().is_ok());
    }

    #[test]
    fn pages_in_flight_are_few_and_the_others_wait_in_order() {
        let mut pages = Pages::default();
        let _readers: Vec<_> = (1..=20).map(|from| want(&mut pages, from)).collect();
        let asked: Vec<_> = std::iter::from_fn(|| pages.next_ask()).collect();
        assert_eq!(asked.len(), IN_FLIGHT_MAX);
        pages.answered(asked[3].number, &Ok(None));
        let next = pages.next_ask().map(|request| request.ask.from);
        assert_eq!(next, Some(Offset(9)));
        assert!(pages.next_ask().is_none());
    }

    #[test]
    fn page_whose_readers_are_gone_is_not_asked_for() {
        let mut pages = Pages::default();
        drop(want(&mut pages, 1));
        let _stays = want(&mut pages, 2);
        assert_eq!(pages.next_ask().unwrap().ask.from, Offset(2));
    }

    #[test]
    fn pages_of_a_mirror_that_is_gone_wake_their_readers() {
        let mut pages = Pages::default();
        let (mut reader, ready) = want(&mut pages, 1);
        pages.give_up();
        assert!(reader.try_recv().is_err() && is_woken(&ready));
    }
}
