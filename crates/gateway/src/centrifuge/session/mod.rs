//! The state of one socket. It takes commands, deliveries and the time, and leaves frames to write.
//!
//! `connect` has the commands about the connection, `subscribe` those about subscriptions, and `orders` the backend's requests. `catch_up` pushes the
//! missed messages that no reply has.

mod catch_up;
mod connect;
mod orders;
mod subscribe;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_centrifuge::codes::Disconnect;
use roomkeeper_centrifuge::wire::{self, PublishRequest, Reply};
use roomkeeper_centrifuge::{Encoding, channel, publication, rpc};
use roomkeeper_client_node::{Claim, Client, Delivery};
use roomkeeper_identity::Access;
use roomkeeper_protocol::{CloseCode, Error, RoomRef};
use roomkeeper_types::{MessageId, RoomName};
use tokio::time::Instant;

use super::calls::{Call, Calls};
use super::commands::{Commands, Waiter};
use super::config::Centrifuge;
use super::output::Output;
use super::rights::Rights;
use super::subscribing::Unanswered;
use super::subscription::{Subscription, message};
use crate::centrifuge_table::Tasks;
use connect::Phase;

/// The SDKs reconnect if a ping is late, whatever else arrives.
const PING_INTERVAL_S: u32 = 25;
const PING_INTERVAL: Duration = Duration::from_secs(PING_INTERVAL_S as u64);
/// A socket is not read while this many frames wait for a write to end.
const FRAMES_MAX: usize = 64;

/// The close frame.
pub(super) struct Closing {
    pub(super) code: u16,
    pub(super) reason: String,
    /// For the metrics.
    pub(super) counted_as: CloseCode,
}

pub(super) struct Session {
    shared: Arc<Centrifuge>,
    client: Arc<Client>,
    commands: Arc<Commands>,
    pub(super) encoding: Encoding,
    /// The protocol's `client`, and our `device`.
    id: String,
    phase: Phase,
    pub(super) rights: Rights,
    /// Bounded by `max_rooms_per_socket`, above which joins fail.
    subscriptions: HashMap<RoomName, Box<Subscription>>,
    /// The rooms whose subscriptions have unchecked messages.
    unchecked: BTreeSet<RoomName>,
    unanswered: Option<Unanswered>,
    pub(super) calls: Calls,
    /// The backend's requests, from `connect` on. They wait until that is answered.
    pub(super) tasks: Option<Box<Tasks>>,
    ping_at: Instant,
    /// When to call [`Session::on_time`].
    pub(super) due: Instant,
    /// The socket writes this before it passes on the next delivery.
    output: Output,
    /// The claim of the last reply, which the socket releases once it has written the frames.
    pub(super) claim: Option<Claim>,
    /// Why the socket has to close after them.
    pub(super) closing: Option<Closing>,
}

impl Session {
    pub(super) fn new(
        shared: Arc<Centrifuge>,
        client: Arc<Client>,
        commands: Commands,
        encoding: Encoding,
    ) -> Self {
        let ping_at = Instant::now() + PING_INTERVAL;
        Self {
            rights: Rights::none(shared.config.subscriber_actions),
            shared,
            client,
            commands: Arc::new(commands),
            encoding,
            id: MessageId::generate().to_string(),
            phase: Phase::New,
            subscriptions: HashMap::new(),
            unchecked: BTreeSet::new(),
            unanswered: None,
            calls: Calls::new(),
            tasks: None,
            ping_at,
            due: ping_at,
            output: Output::default(),
            claim: None,
            closing: None,
        }
    }

    pub(super) fn access(&self) -> &Arc<Access> {
        self.shared.edge.rooms.access()
    }

    pub(super) fn takes_commands(&self) -> bool {
        !matches!(self.phase, Phase::Connecting(_))
            && !self.calls.is_full()
            && !self.commands.is_full()
            && self.output.frames.len() < FRAMES_MAX
    }

    pub(super) fn is_connected(&self) -> bool {
        matches!(self.phase, Phase::Connected)
    }

    pub(super) fn has_output(&self) -> bool {
        !self.output.frames.is_empty() || self.closing.is_some()
    }

    /// What the socket writes next. Deferred pushes wait for the reply to `connect`.
    pub(super) fn take_output(&mut self) -> Output {
        let deferred = if self.is_connected() { self.output.deferred.take() } else { None };
        Output { frames: std::mem::take(&mut self.output.frames), deferred }
    }

    /// Resolves when the subscribes on the user's other sockets are answered.
    pub(super) fn earlier_subscribes(&self) -> impl Future<Output = ()> + use<> {
        self.shared.subscribing.answered(self.rights.connection().user())
    }

    /// All frames so far are written.
    pub(super) fn on_flushed(&mut self) {
        self.unanswered.take_if(|_| !self.subscriptions.values().any(|it| it.is_starting()));
    }

    pub(super) fn write(&mut self, reply: Reply) {
        let frame = self.encoding.encode([reply]);
        self.output.frames.extend(frame.map(|frame| message(frame, self.encoding)));
    }

    /// The first reason counts. It must not parse as JSON, which some SDKs would take for advice.
    pub(super) fn close(&mut self, code: Disconnect, reason: impl Into<String>) {
        self.closing.get_or_insert(Closing {
            code: code as u16,
            reason: reason.into(),
            counted_as: code.into(),
        });
    }

    pub(super) fn on_command(&mut self, command: wire::Command, bytes: usize) {
        self.take_tasks();
        if self.closing.is_some() {
            return;
        }
        let id = command.id;
        let within_rates = self.client.count_command(bytes, Instant::now());
        if command.send.is_some() {
            return self.close(Disconnect::NotAvailable, "send is not available: use rpc");
        }
        // A pong.
        if command == wire::Command::default() {
            return;
        }
        if id == 0 || command.connect.is_some() == self.is_connected() {
            return self
                .close(Disconnect::BadRequest, "expected connect first and once, and an id in each command");
        }
        let result = match within_rates {
            Err(exceeded) if command.unsubscribe.is_none() => Err(Error::from(exceeded).into()),
            _ => self.dispatch(command),
        };
        if let Err(error) = result {
            self.write(Reply::failed(id, error));
        }
    }

    fn dispatch(&mut self, command: wire::Command) -> Result<(), wire::Error> {
        use wire::Command;

        let id = command.id;
        let call = match command {
            Command { connect: Some(request), .. } => return self.connect(id, request),
            Command { refresh: Some(request), .. } => return self.refresh(id, &request.token),
            Command { subscribe: Some(request), .. } => return self.subscribe(id, request),
            Command { sub_refresh: Some(request), .. } => return self.refresh_subscription(id, &request),
            Command { unsubscribe: Some(request), .. } => {
                self.unsubscribe(id, &request.channel);
                return Ok(());
            }
            Command { publish: Some(request), .. } => self.publish(request)?,
            Command { rpc: Some(request), .. } => Call::Rpc(rpc::command(&request, &self.client.limits())?),
            Command { history: Some(request), .. } => Call::History(request, self.encoding),
            Command { presence: Some(request), .. } => Call::Presence(request.channel),
            Command { presence_stats: Some(request), .. } => Call::PresenceStats(request.channel),
            _ => return Err(wire::Error::not_available("this command")),
        };
        if let Some(reply) = self.calls.start(id, call, self.commands.clone()) {
            self.write(reply);
        }
        Ok(())
    }

    fn publish(&self, request: PublishRequest) -> Result<Call, Error> {
        let room = channel::room(&request.channel)?;
        if request.data.is_empty() {
            return Err(Error::bad_request("data: required"));
        }
        let named = match self.subscriptions.get(&room) {
            Some(subscription) => subscription.joined(),
            None => RoomRef { room: Some(room), life: None },
        };
        Ok(Call::Publish(publication::publish(named, MessageId::generate(), request.data)))
    }

    pub(super) fn on_delivery(&mut self, delivery: Delivery) {
        self.take_tasks();
        match delivery {
            Delivery::Push(_) if self.closing.is_some() => {}
            Delivery::Push(push) => self.on_push(&push),
            Delivery::Reply(id, reply, claim) => match self.commands.answered(id) {
                Waiter::Caller(caller) => {
                    // The call may have timed out.
                    drop(caller.send(*reply));
                    self.claim = Some(claim);
                }
                Waiter::Subscription(room) => {
                    self.update(&room, |subscription, commands| subscription.on_reply(id, *reply, commands))
                }
                // If it has failed, the close follows.
                Waiter::Connect if reply.is_ok() => self.on_greeted(),
                Waiter::Connect | Waiter::Nobody => {}
            },
            Delivery::Close(CloseCode::Unauthorized, _) if matches!(self.phase, Phase::New) => {
                self.close(Disconnect::Stale, "no connect in time");
            }
            Delivery::Close(code, reason) => self.close(code.into(), reason),
        }
    }

    /// Does the work that is due, and checks the subscription tokens.
    pub(super) fn on_time(&mut self) {
        let now = Instant::now();
        if now >= self.ping_at {
            self.ping_at = now + PING_INTERVAL;
            self.write(Reply::default());
        }
        self.due = self.ping_at;
        self.check_tokens();
        let waiting = self.subscriptions.iter().filter_map(|(room, it)| Some((room.clone(), it.due?)));
        for (room, due) in waiting.collect::<Vec<_>>() {
            if due <= now {
                self.update(&room, Subscription::on_due);
            } else {
                self.wake_at(Some(due));
            }
        }
    }

    fn wake_at(&mut self, due: Option<Instant>) {
        self.due = due.map_or(self.due, |due| due.min(self.due));
    }
}
