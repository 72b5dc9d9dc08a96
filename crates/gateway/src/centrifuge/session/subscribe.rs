//! The commands about subscriptions, and how their changes reach the client. A channel's pushes lie between its two replies.

use roomkeeper_auth::Action;
use roomkeeper_centrifuge::codes::{Disconnect, Unsubscribed};
use roomkeeper_centrifuge::wire::{
    self, Empty, Reply, SubRefreshRequest, SubscribeRequest, SubscribeResult, Unsubscribe,
};
use roomkeeper_centrifuge::{backlog, channel};
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_protocol::{Command, Error, ErrorCode, Push, RoomRef};
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use super::Session;
use super::connect::Phase;
use crate::centrifuge::commands::{Commands, Waiter};
use crate::centrifuge::rights::ttl;
use crate::centrifuge::subscription::{Begun, Change, Origin, Subscription, message};
use crate::centrifuge_table::Task;

impl Session {
    pub(super) fn subscribe(&mut self, id: u32, request: SubscribeRequest) -> Result<(), wire::Error> {
        if request.r#type != 0 {
            return Err(wire::Error::not_available("this type of subscription"));
        }
        if request.tf.is_some() {
            return Err(Error::bad_request("tf: filters are not available").into());
        }
        let room = channel::room(&request.channel)?;
        // Replacing it would also take back the rights that came with it.
        if self.subscriptions.get(&room).is_some_and(|it| it.origin == Origin::Backend) {
            return Err(wire::Error::already_subscribed());
        }
        self.cancel(&room);
        let ttl =
            if request.token.is_empty() { 0 } else { self.take_subscription_token(&room, &request.token)? };
        self.unanswered = self.shared.subscribing.begin(self.rights.connection().user());
        Ok(self.start(room, Origin::Client { id, ttl }, request)?)
    }

    pub(super) fn start(
        &mut self,
        room: RoomName,
        origin: Origin,
        mut request: SubscribeRequest,
    ) -> Result<(), Error> {
        request.join_leave = self.shared.config.join_leave
            || (request.join_leave && self.rights.identity().allows(Action::Presence, &room));
        let subscription =
            Subscription::start(room.clone(), origin, &request, self.encoding, &self.commands)?;
        self.wake_at(subscription.due);
        self.subscriptions.insert(room, subscription.into());
        Ok(())
    }

    pub(super) fn unsubscribe(&mut self, id: u32, name: &str) {
        // Nobody is subscribed to a channel with a bad name.
        if let Ok(room) = channel::room(name) {
            self.cancel(&room);
        }
        self.write(Reply { id, unsubscribe: Some(Empty {}), ..Reply::default() });
    }

    /// Ends a subscription at the client's wish.
    fn cancel(&mut self, room: &RoomName) {
        if let Some(subscription) = self.remove(room)
            && subscription.is_starting()
            && let Origin::Client { id, .. } = subscription.origin
        {
            self.write(Reply::failed(
                id,
                Error::new(ErrorCode::Unavailable, "a later command has ended the subscription"),
            ));
        }
    }

    pub(super) fn remove(&mut self, room: &RoomName) -> Option<Box<Subscription>> {
        let subscription = self.subscriptions.remove(room)?;
        self.unchecked.remove(room);
        self.leave(room);
        if subscription.origin == Origin::Backend {
            self.rights.close(room);
            self.greet(Waiter::Nobody);
        }
        Some(subscription)
    }

    fn leave(&self, room: &RoomName) {
        self.commands.send(Command::Leave(RoomRef { room: Some(room.clone()), life: None }), Waiter::Nobody);
    }

    pub(super) fn refresh_subscription(
        &mut self,
        id: u32,
        request: &SubRefreshRequest,
    ) -> Result<(), wire::Error> {
        let ttl = match self.take_subscription_token(&channel::room(&request.channel)?, &request.token) {
            // After a final error, the SDKs would end the subscription for good instead of asking for another token.
            Err(error) if error == wire::Error::token_expired() => {
                return Err(wire::Error { temporary: true, ..error });
            }
            taken => taken?,
        };
        let result = SubscribeResult { expires: ttl > 0, ttl, ..SubscribeResult::default() };
        self.write(Reply { id, sub_refresh: Some(result), ..Reply::default() });
        Ok(())
    }

    /// Returns the token's `ttl`.
    fn take_subscription_token(&mut self, room: &RoomName, token: &str) -> Result<u32, wire::Error> {
        let token = self.verify_token(token);
        let token = token.map_err(|error| Error::new(ErrorCode::Forbidden, error.message))?;
        let token = token.ok_or_else(wire::Error::token_expired)?;
        let ttl = ttl(&token.identity, self.access().now());
        let taken = self.rights.subscribe(room, token, |other| self.subscriptions.contains_key(other));
        // Also after a failure, as unused tokens were dropped.
        self.greet(Waiter::Nobody);
        self.check_tokens();
        Ok(taken.map(|()| ttl)?)
    }

    /// Ends the subscriptions whose token has ended.
    pub(super) fn check_tokens(&mut self) {
        let rooms = self.rights.drop_invalid(self.shared.edge.rooms.access());
        for room in &rooms {
            let Some(subscription) = self.remove(room) else { continue };
            let error = wire::Error::token_expired();
            match subscription.origin {
                Origin::Client { id, .. } if subscription.is_starting() => {
                    self.write(Reply::failed(id, error))
                }
                Origin::Client { .. } | Origin::Token | Origin::Personal | Origin::Backend => {
                    self.tell_end(room, Unsubscribed::Expired, error.message)
                }
            }
        }
        if !rooms.is_empty() {
            self.greet(Waiter::Nobody);
        }
        self.wake_at(
            self.rights.time_left(self.access().now()).and_then(|left| Instant::now().checked_add(left)),
        );
    }

    pub(super) fn on_push(&mut self, push: &SharedPush) {
        let room = push.push().room();
        if self.subscriptions.get(room).is_some_and(|it| it.is_recovering()) {
            if matches!(push.push(), Push::Moved(_) | Push::Deleted { .. }) {
                self.update(room, |subscription, _| subscription.stop_collecting());
            } else if self.collected_bytes() >= backlog::BYTES_MAX {
                self.stop_collecting();
            } else {
                let client = self.id.clone();
                return self.update(room, |subscription, _| subscription.collect(push.push(), &client));
            }
        }
        match (self.subscriptions.get_mut(room), &mut self.phase) {
            (Some(subscription), Phase::Connecting(connecting)) if !subscription.is_starting() => {
                connecting.behind.insert(room.clone());
            }
            (Some(subscription), _) => {
                self.output.push(subscription.on_push(push, &self.id));
                if !subscription.unchecked.is_empty() {
                    self.unchecked.insert(room.clone());
                }
                let due = subscription.due;
                self.wake_at(due);
            }
            // After a publish with an unknown outcome, the room takes no more until it is joined or left.
            (None, _) if matches!(push.push(), Push::Moved(_)) => self.leave(room),
            (None, _) => {}
        }
    }

    /// The bytes that wait for replies to `subscribe` and `connect`. All subscriptions of a socket share one bound.
    fn collected_bytes(&self) -> usize {
        let for_connect = match &self.phase {
            Phase::Connecting(connecting) => connecting.collected_bytes,
            Phase::New | Phase::Refused | Phase::Connected => 0,
        };
        for_connect + self.subscriptions.values().map(|it| it.collected_bytes()).sum::<usize>()
    }

    fn stop_collecting(&mut self) {
        let recovering = self.subscriptions.iter().filter(|(_, it)| it.is_recovering());
        for room in recovering.map(|(room, _)| room.clone()).collect::<Vec<_>>() {
            self.update(&room, |subscription, _| subscription.stop_collecting());
        }
    }

    /// Passes an event to a subscription, if it still exists, and tells the client of a change.
    pub(super) fn update(
        &mut self,
        room: &RoomName,
        event: impl FnOnce(&mut Subscription, &Commands) -> Option<Change>,
    ) {
        let Some(subscription) = self.subscriptions.get_mut(room) else { return };
        let origin = subscription.origin;
        let change = event(subscription, &self.commands);
        if !subscription.unchecked.is_empty() {
            self.unchecked.insert(room.clone());
        }
        let task = subscription.task.take_if(|_| change.is_some());
        let due = subscription.due;
        self.wake_at(due);
        let Some(change) = change else { return };
        if let Change::Refused(error) | Change::Ended(error) = &change {
            self.remove(room);
            if error.code.is_unknown() && self.shared.edge.rooms.host().routable().is_err() {
                return self.close(Disconnect::Shutdown, "this node does not reach the cluster");
            }
        }
        match origin {
            Origin::Client { id, ttl } => self.report_client_side(room, id, ttl, change),
            Origin::Token | Origin::Personal | Origin::Backend => self.report_server_side(room, task, change),
        }
    }

    fn report_client_side(&mut self, room: &RoomName, id: u32, ttl: u32, change: Change) {
        match change {
            Change::Subscribed(begun) => {
                let Begun { result, later, is_partial, .. } = *begun;
                let result = SubscribeResult { expires: ttl > 0, ttl, ..result };
                self.write(Reply { id, subscribe: Some(result), ..Reply::default() });
                self.follow_reply(later, is_partial);
            }
            Change::Refused(error) => self.write(Reply::failed(id, error)),
            Change::Ended(error) if is_deletion(&error) => {
                self.tell_end(room, Unsubscribed::Final, error.to_string())
            }
            Change::Ended(error) => self.tell_end(room, Unsubscribed::Interrupted, error.to_string()),
        }
    }

    /// `task` is the backend's request, if it waits for this change.
    fn report_server_side(&mut self, room: &RoomName, task: Option<Task>, change: Change) {
        match (change, task) {
            (Change::Subscribed(begun), Some(task)) => self.announce(task, begun.result),
            (Change::Refused(error), Some(task)) => task.fail(error),
            (Change::Subscribed(begun), None) => {
                let Phase::Connecting(connecting) = &mut self.phase else {
                    unreachable!("connect waits for it")
                };
                let Begun { result, later, is_partial, bytes } = *begun;
                connecting.subs.insert(channel::of(room), result);
                connecting.collected_bytes += bytes;
                let is_deferred = is_partial || !later.is_empty();
                self.follow_reply(later, is_deferred);
            }
            // The reply to `connect` leaves the channel out.
            (Change::Refused(error), None) if !error.code.is_retryable() => {}
            (Change::Ended(error), _) if is_deletion(&error) || error.code == ErrorCode::Forbidden => {
                self.tell_end(room, Unsubscribed::Final, error.to_string());
            }
            (Change::Refused(error) | Change::Ended(error), _) => {
                self.close(Disconnect::InsufficientState, error.to_string())
            }
        }
        self.finish_connect();
    }

    /// Writes the pushes that follow a subscription's result.
    fn follow_reply(&mut self, pushes: Vec<wire::Push>, is_deferred: bool) {
        if is_deferred {
            self.output.deferred.get_or_insert_default();
        }
        let frame = self.encoding.encode(pushes.into_iter().map(Reply::from));
        self.output.push(frame.map(|frame| message(frame, self.encoding)));
    }

    pub(super) fn tell_end(&mut self, room: &RoomName, code: Unsubscribed, reason: String) {
        let unsubscribe = Some(Unsubscribe { code: code as u32, reason });
        self.write(wire::Push { channel: channel::of(room), unsubscribe, ..wire::Push::default() }.into());
    }
}

fn is_deletion(error: &Error) -> bool {
    matches!(error.code, ErrorCode::NotFound | ErrorCode::Recreated)
}
