//! All that goes back over a channel, in order. Subscriptions and views are pulled, so a slow reader costs no queue.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use futures::channel::mpsc::UnboundedReceiver;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use roomkeeper_delivery::fanout::{SharedPush, SubscriptionId};
use roomkeeper_delivery::subscription::{Grant, SUSPENDED_CHECK, Subscription, Subscriptions, Turn};
use roomkeeper_delivery::views::ViewId;
use roomkeeper_delivery::watches::{Ticket, Unwritten};
use roomkeeper_limits::Charge;
use roomkeeper_protocol::{Frame, OwnerHint, Push, Seen};
use roomkeeper_relay::link::frames::{self, BATCH_BYTES};
use roomkeeper_types::RoomName;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::Channel;

/// An entry of the channel's queue.
pub(super) enum Outgoing {
    Reply {
        frame: Frame,
        then: Option<Box<Outgoing>>,
        _units: OwnedSemaphorePermit,
    },
    Push(Arc<SharedPush>),
    /// A view has a new value.
    View(Arc<ViewId>, Ticket),
    /// Replaces the room's subscription.
    Subscribe(Box<Subscription>),
    Unsubscribe(RoomName),
    Grant(RoomName, Grant),
    Beat(RoomName, Box<Seen>),
    /// The identity may have changed.
    Recheck,
    Close,
}

pub(super) struct Output {
    channel: Arc<Channel>,
    queue: UnboundedReceiver<Outgoing>,
    subscriptions: Subscriptions,
    subscribed: HashMap<RoomName, SubscriptionId>,
    /// The charges of the last two pages of the log. The link may have queued one, and wait with the other.
    unwritten: [Option<Box<Charge>>; 2],
    chunk: BytesMut,
    is_closed: bool,
}

impl Output {
    pub(super) fn chunks(
        channel: Arc<Channel>,
        queue: UnboundedReceiver<Outgoing>,
    ) -> BoxStream<'static, Bytes> {
        let output = Box::new(Self {
            subscriptions: Subscriptions::new(channel.ready.clone()),
            channel,
            queue,
            subscribed: HashMap::new(),
            unwritten: [None, None],
            chunk: BytesMut::new(),
            is_closed: false,
        });
        stream::unfold(output, |mut output| async move { Some((output.next_chunk().await?, output)) }).boxed()
    }

    /// Waits for a frame, and adds those that are ready. The queue is emptied between any two turns of subscriptions.
    async fn next_chunk(&mut self) -> Option<Bytes> {
        while !self.is_closed && self.chunk.len() < BATCH_BYTES {
            if let Ok(outgoing) = self.queue.try_recv() {
                self.apply(outgoing);
            } else if let Some(id) = self.subscriptions.next_due() {
                self.turn(id).await;
            } else if self.chunk.is_empty() {
                self.unwritten = [None, None];
                tokio::select! {
                    biased;
                    Some(outgoing) = self.queue.next() => self.apply(outgoing),
                    () = self.subscriptions.wait() => {}
                }
            } else {
                break;
            }
        }
        (!self.chunk.is_empty()).then(|| std::mem::take(&mut self.chunk).freeze())
    }

    fn apply(&mut self, outgoing: Outgoing) {
        match outgoing {
            Outgoing::Reply { frame, then, .. } => {
                frames::encode(frame.bytes(), &mut self.chunk);
                if let Some(then) = then {
                    self.apply(*then);
                }
            }
            Outgoing::Push(push) => self.write(&push),
            Outgoing::View(view, ticket) => self.show(view, ticket),
            Outgoing::Subscribe(mut subscription) => {
                subscription.note_token(&self.channel.identity());
                self.unsubscribe(subscription.room());
                self.subscribed.insert(subscription.room().clone(), subscription.id);
                self.subscriptions.insert(subscription);
            }
            Outgoing::Unsubscribe(room) => self.unsubscribe(&room),
            Outgoing::Grant(room, grant) => self.update(&room, |subscription| subscription.grant(&grant)),
            Outgoing::Beat(room, seen) => {
                let is_resumed = self.channel.is_resumed.load(Ordering::Relaxed);
                self.update(&room, |subscription| subscription.beat(*seen, is_resumed));
            }
            // The other node drops what the new token forbids, and leaves those rooms.
            Outgoing::Recheck => {
                let identity = self.channel.identity();
                for id in self.subscribed.values() {
                    self.subscriptions.update(*id, |subscription| subscription.note_token(&identity));
                }
            }
            Outgoing::Close => self.is_closed = true,
        }
    }

    fn show(&mut self, view: Arc<ViewId>, ticket: Ticket) {
        match self.channel.watches.take(&view, ticket) {
            Unwritten::Value(push) => self.write(&push),
            Unwritten::Nothing => {}
            Unwritten::Doubtful => {
                let channel = self.channel.clone();
                tokio::spawn(async move {
                    sleep(SUSPENDED_CHECK).await;
                    channel.send(Outgoing::View(view, ticket));
                });
            }
        }
    }

    async fn turn(&mut self, id: SubscriptionId) {
        let Some(subscription) = self.subscriptions.get_mut(id) else { return };
        let turn = subscription.turn(&*self.channel.rooms).await;
        let room = subscription.room().clone();
        let life = subscription.life();
        self.subscriptions.requeue(id, &turn);
        let last = match turn {
            Ok(Turn::Push(push)) => return self.write(&push),
            Ok(Turn::Page(push, charge)) => {
                self.unwritten = [self.unwritten[1].take(), charge];
                return self.write(&push);
            }
            Ok(Turn::Wait | Turn::Suspended) => return,
            Ok(Turn::Ended) => return self.unsubscribe(&room),
            Ok(Turn::Deleted) => Push::Deleted { room: room.clone(), life },
            // The next join learns what is wrong.
            Ok(Turn::Rejoin | Turn::Dropped) => Push::Moved(OwnerHint::unknown(room.clone())),
            Err(gap) => {
                tracing::warn!(%room, %gap, "a subscription cannot go on");
                Push::Moved(OwnerHint::unknown(room.clone()))
            }
        };
        self.unsubscribe(&room);
        self.write(&SharedPush::new(last));
    }

    fn update(&mut self, room: &RoomName, change: impl FnOnce(&mut Subscription)) {
        if let Some(id) = self.subscribed.get(room) {
            self.subscriptions.update(*id, change);
        }
    }

    fn unsubscribe(&mut self, room: &RoomName) {
        if let Some(id) = self.subscribed.remove(room) {
            self.subscriptions.remove(id);
        }
    }

    fn write(&mut self, push: &SharedPush) {
        frames::encode(push.protobuf(), &mut self.chunk);
    }
}
