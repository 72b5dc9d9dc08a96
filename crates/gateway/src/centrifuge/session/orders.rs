//! The backend's `subscribe`, `unsubscribe` and `disconnect`, as they affect one socket.

use bytes::Bytes;
use roomkeeper_centrifuge::channel;
use roomkeeper_centrifuge::codes::{Disconnect, Unsubscribed};
use roomkeeper_centrifuge::order::Action;
use roomkeeper_centrifuge::wire::{self, Position, Reply, Subscribe, SubscribeRequest, SubscribeResult};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::RoomName;

use super::{Closing, Session};
use crate::centrifuge::commands::Waiter;
use crate::centrifuge::subscription::Origin;
use crate::centrifuge_table::{Task, Tasks};

/// The reason that Centrifugo gives.
const UNSUBSCRIBED: &str = "server unsubscribe";
/// For this code Centrifugo closes the socket without advice, and the SDKs report a closed transport.
const CONNECTION_CLOSED: u16 = 3000;
/// The close code of RFC 6455 that has the same effect.
const GOING_AWAY: u16 = 1001;

impl Session {
    /// Carries out the orders that wait. The backend may have been told that they are done.
    pub(super) fn take_tasks(&mut self) {
        while self.is_connected()
            && let Some(task) = self.tasks.as_deref_mut().and_then(Tasks::try_next)
        {
            self.on_task(task);
        }
    }

    pub(in crate::centrifuge) fn on_task(&mut self, task: Task) {
        let order = task.order.clone();
        match &order.action {
            Action::Subscribe { room, .. } if self.subscriptions.contains_key(room) => {}
            Action::Subscribe { room, since, .. } => match self.subscribe_for_backend(room, since.as_ref()) {
                Ok(()) => self.subscriptions.get_mut(room).expect("it was just added").task = Some(task),
                Err(error) => task.fail(error),
            },
            Action::Unsubscribe(only) => {
                let rooms =
                    self.subscriptions.keys().filter(|room| only.as_ref().is_none_or(|it| it == *room));
                for room in rooms.cloned().collect::<Vec<_>>() {
                    self.unsubscribe_for_backend(&room);
                }
            }
            Action::Disconnect { code, reason } => {
                let code = if *code == CONNECTION_CLOSED { GOING_AWAY } else { *code };
                let counted_as = Disconnect::Forced.into();
                self.closing.get_or_insert(Closing { code, reason: reason.clone(), counted_as });
            }
        }
    }

    fn subscribe_for_backend(&mut self, room: &RoomName, since: Option<&Position>) -> Result<(), Error> {
        self.rights.open(room)?;
        self.greet(Waiter::Nobody);
        let Position { offset, epoch } = since.cloned().unwrap_or_default();
        let request =
            SubscribeRequest { recover: since.is_some(), offset, epoch, ..SubscribeRequest::default() };
        self.start(room.clone(), Origin::Backend, request)
    }

    fn unsubscribe_for_backend(&mut self, room: &RoomName) {
        let Some(subscription) = self.remove(room) else { return };
        self.rights.close(room);
        self.greet(Waiter::Nobody);
        match (subscription.origin, subscription.is_starting()) {
            (Origin::Client { id, .. }, true) => {
                self.write(Reply::failed(id, Error::new(ErrorCode::Forbidden, UNSUBSCRIBED)));
            }
            // The client has not heard of it.
            (_, true) => {}
            (_, false) => self.tell_end(room, Unsubscribed::Final, UNSUBSCRIBED.to_owned()),
        }
    }

    /// Tells the client that the backend's subscription has begun, and then the backend.
    pub(super) fn announce(&mut self, task: Task, result: SubscribeResult) {
        let Action::Subscribe { room, data, .. } = &task.order.action else {
            unreachable!("only a subscribe waits for a join")
        };
        let SubscribeResult { recoverable, epoch, offset, positioned, .. } = result;
        let data = Bytes::copy_from_slice(data.as_bytes());
        let subscribe = Some(Subscribe { recoverable, epoch, offset, positioned, data });
        self.write(wire::Push { channel: channel::of(room), subscribe, ..wire::Push::default() }.into());
    }
}
