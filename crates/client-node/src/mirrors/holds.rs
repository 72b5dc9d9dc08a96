//! The parts of rooms' open holds that subscribers wait for.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use roomkeeper_delivery::fanout::{SharedPush, Waiter};
use roomkeeper_delivery::mirror_wire::{HoldsAsk, HoldsEnd, Request};
use roomkeeper_delivery::subscription::OpenHolds;
use roomkeeper_protocol::Error;
use tokio::sync::oneshot;

use super::pages::IN_FLIGHT_MAX;

pub(super) type HoldsReply = Result<OpenHolds, Error>;

/// At most one read for each subscription.
#[derive(Default)]
pub(super) struct HoldReads {
    queued: VecDeque<(HoldsAsk, Read)>,
    in_flight: HashMap<u64, Read>,
    requests: u64,
}

struct Read {
    pushes: Vec<Arc<SharedPush>>,
    reply: oneshot::Sender<HoldsReply>,
    // After `reply`, so that the reader finds the outcome when it wakes.
    _reader: WakeOnDrop,
}

struct WakeOnDrop(Arc<Waiter>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        self.0.wake();
    }
}

impl HoldReads {
    /// Wakes the reader when the part has arrived, or never will.
    pub(super) fn want(&mut self, ask: HoldsAsk, reader: Arc<Waiter>) -> oneshot::Receiver<HoldsReply> {
        let (reply, receiver) = oneshot::channel();
        self.queued.push_back((ask, Read { pushes: Vec::new(), reply, _reader: WakeOnDrop(reader) }));
        receiver
    }

    pub(super) fn next_request(&mut self) -> Option<Request> {
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        let (ask, read) =
            std::iter::from_fn(|| self.queued.pop_front()).find(|(_, it)| !it.reply.is_closed())?;
        self.requests += 1;
        self.in_flight.insert(self.requests, read);
        Some(Request::Holds(self.requests, ask))
    }

    pub(super) fn add(&mut self, number: u64, push: Arc<SharedPush>) {
        if let Some(read) = self.in_flight.get_mut(&number) {
            read.pushes.push(push);
        }
    }

    pub(super) fn end(&mut self, number: u64, end: Result<HoldsEnd, Error>) {
        if let Some(Read { pushes, reply, _reader }) = self.in_flight.remove(&number) {
            // A reader that is gone has left.
            drop(reply.send(end.map(|HoldsEnd { last, next }| OpenHolds {
                pushes,
                last: last.map(Into::into),
                next,
            })));
        }
    }
}
