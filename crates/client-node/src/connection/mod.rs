//! The way in for every transport: authorises, limits and runs a client's commands.
//!
//! A transport decodes requests for [`Connection::serve`], and encodes what the [`Deliveries`] return. A transport without a lasting
//! connection uses [`SingleCommand`](roomkeeper_owner::SingleCommand).
//!
//! - `inbox`: backpressure and the connection's rates.
//! - `summaries`: one command that watches many rooms.
//! - `target`: which room a command is about.
//! - `welcome`: the reply to `hello`.

mod inbox;
mod summaries;
mod target;
mod welcome;

use std::pin::pin;
use std::sync::Arc;

use futures::Stream;
use futures::future::{BoxFuture, OptionFuture};
use roomkeeper_fair::with_own_waker;
use roomkeeper_host::errors;
use roomkeeper_identity::Principal;
use roomkeeper_limits::Peer;
use roomkeeper_protocol::{CloseCode, Command, DecodeError, Error, Hello, OwnerHint, Push, Reply, Request};
use roomkeeper_types::Token;

use crate::client::{Client, Deliveries, Refusal, Responder, Scope};
use crate::draining::{Dismissal, Mobility};
use crate::node::ClientNode;
use crate::pipeline::Multiplexer;
use inbox::{Inbox, Requests};
use target::Target;

pub use welcome::{BACKGROUND_HEARTBEAT_MS, HEARTBEAT_MS};

/// What a transport knows of a new connection.
pub struct Setup {
    /// The client's identity so far.
    pub principal: Principal,
    /// Its network connection.
    pub peer: Option<Peer>,
    /// Which rooms it serves.
    pub scope: Scope,
}

/// A frame that a transport has decoded.
pub struct Received {
    /// The command, or why the frame is not one.
    pub request: Result<Request, DecodeError>,
    /// The frame's size.
    pub bytes: usize,
    /// Whether it counts against the connection's rates. A command that the transport made does not: see [`Client::count_command`].
    pub is_metered: bool,
}

/// Why a connection takes no more commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// The client is gone.
    Gone,
    /// This node ends the connection. The transport still sends the deliveries, up to [`Delivery::Close`](crate::Delivery::Close).
    Closing,
}

/// The commands of one connected client.
pub struct Connection {
    client: Arc<Client>,
    scope: Box<Scope>,
}

impl ClientNode {
    /// Connects a client.
    pub fn connect(self: &Arc<Self>, setup: Setup) -> (Connection, Box<Deliveries>) {
        let Setup { principal, peer, scope } = setup;
        let (client, deliveries) = Deliveries::open(self.clone(), principal, peer, &scope);
        (Connection { client, scope: Box::new(scope) }, deliveries)
    }
}

impl Connection {
    /// The client.
    #[must_use]
    pub fn client(&self) -> &Arc<Client> {
        &self.client
    }

    /// Runs commands until the client is gone, its token ends, or the node sends it away. `requests` is not polled while the client has
    /// too much in flight, and ends when the client is gone.
    pub fn serve<'r>(
        self,
        requests: impl Stream<Item = Result<Received, Refusal>> + Send + 'r,
    ) -> BoxFuture<'r, Ended> {
        self.serve_boxed(Box::pin(requests))
    }

    /// Neither generic nor `async`, so that the pipeline is compiled once and in this crate, not in each transport.
    fn serve_boxed(self, requests: Requests<'_>) -> BoxFuture<'_, Ended> {
        Box::pin(self.run(requests))
    }

    async fn run(self, requests: Requests<'_>) -> Ended {
        let Self { client, scope } = self;
        client.rooms.limiter().queue_tasks(&client.user());
        let (mobility, route) = match *scope {
            Scope::Multiplexed if client.address().is_some() => (Mobility::Movable, None),
            Scope::Multiplexed => (Mobility::Fixed, None),
            Scope::Room { route, .. } => (Mobility::Fixed, Some(route)),
        };
        // Boxed, like the other large parts: a connection's task is as large as its largest future.
        let left =
            client.room_socket.as_ref().zip(route).map(|(it, route)| Box::pin(it.left(&client, route)));
        let dismissal = pin!(async {
            tokio::select! {
                dismissal = client.node.draining.dismissed(mobility) => match dismissal {
                    Dismissal::Stopping => client.stop.cancel(),
                    Dismissal::Crowded => client.shed(),
                },
                () = client.stranded() => client.end(CloseCode::Draining, "this node does not reach the cluster"),
                reason = Box::pin(client.expired()) => client.end(CloseCode::Unauthorized, reason),
                () = client.stop.cancelled() => {}
                Some(()) = OptionFuture::from(left) => {}
            }
        });
        let mut inbox = Inbox::new(requests, &client);
        let mut pipelines = Multiplexer::new(client.clone());
        tokio::select! {
            biased;
            () = with_own_waker(dismissal) => {}
            served = serve(&client, &mut inbox, &mut pipelines) => if let Err(ended) = served {
                return ended;
            }
        }
        Box::pin(finish(&client, pipelines)).await;
        Ended::Closing
    }

    /// Tells the client where its room's owner is, and ends the connection.
    pub fn redirect(self, hint: OwnerHint) -> Ended {
        self.client.push(Push::Redirect(hint));
        self.client.close_with(CloseCode::Moved, "the room has another owner");
        Ended::Closing
    }

    /// Tells the client why it is not served, and ends the connection.
    pub fn refuse(self, refusal: Refusal) -> Ended {
        self.client.refuse(refusal);
        Ended::Closing
    }
}

/// Runs commands until this node ends the connection. Fails if it ends otherwise.
async fn serve(
    client: &Arc<Client>,
    inbox: &mut Inbox<'_>,
    pipelines: &mut Multiplexer,
) -> Result<(), Ended> {
    // Before each command, or a client without a valid token could go on for as long as it sends without a pause.
    while !client.stop.is_cancelled() {
        let greeting: BoxFuture<'_, ()> = {
            let (command, responder) = inbox.next().await?;
            let Some((hello, responder)) = dispatch(client, pipelines, command, responder) else { continue };
            let pipelines = &mut *pipelines;
            Box::pin(async move { greet(client, &hello, responder, || pipelines.forbid()).await })
        };
        greeting.await;
    }
    Ok(())
}

/// Answers a command or hands it on. Returns a `hello`, which later commands have to wait for.
fn dispatch(
    client: &Arc<Client>,
    pipelines: &mut Multiplexer,
    command: Command,
    responder: Responder,
) -> Option<(Hello, Responder)> {
    let is_leaving = || client.room_socket.as_ref().is_some_and(|socket| socket.is_leaving());
    match client.check(&command).and_then(|()| Target::of(command, client.only_room())) {
        Ok(Target::Hello(hello)) => return Some((hello, responder)),
        // The client is told where to go.
        Ok(Target::Room(_, Command::Join(_) | Command::Watch(_))) if is_leaving() => {
            responder.answer(Err(errors::no_owner()));
        }
        Ok(Target::Room(room, command)) => pipelines.send(room, command, responder),
        Ok(Target::Heartbeat(heartbeat)) => {
            responder.answer(client.answer_beat(&heartbeat));
            pipelines.beat(heartbeat);
        }
        Ok(Target::List(query)) => list(client, query, responder),
        Ok(Target::Search(query)) => search(client, query, responder),
        Ok(Target::Badges(query)) => count_badges(client, query, responder),
        Ok(Target::Summaries(asked)) => summaries::watch(client, pipelines, asked, responder),
        Err(error) => responder.answer(Err(error)),
    }
    None
}

/// Ends a connection that takes no more commands.
async fn finish(client: &Client, pipelines: Multiplexer) {
    if let Some(socket) = &client.room_socket
        && client.stop.run_until_cancelled(socket.close(client)).await.is_some()
    {
        return;
    }
    pipelines.finish().await;
}

/// Runs a `hello`. Calls `rights_changed` before the reply if a new token allows more or less.
async fn greet(client: &Client, hello: &Hello, responder: Responder, rights_changed: impl FnOnce()) {
    client.rooms.access().find_key(hello.token.as_ref().map(Token::secret)).await;
    let lists_nodes = hello.features.compact && !client.is_compact();
    let greeted = client.hello(hello, rights_changed);
    client.rooms.limiter().queue_tasks(&client.user());
    responder.answer(greeted.map(|()| Reply::Hello(welcome::welcome(client, hello, lists_nodes))));
}

fn search(client: &Client, query: Box<roomkeeper_protocol::Search>, responder: Responder) {
    let rooms = client.rooms.clone();
    let reader = client.identity();
    read_across(client, responder, async move { rooms.search(&reader, &query).await.map(Reply::Search) });
}

fn count_badges(client: &Client, query: roomkeeper_protocol::Unread, responder: Responder) {
    let rooms = client.rooms.clone();
    let reader = client.identity();
    read_across(client, responder, async move { rooms.badges(&reader, &query).await.map(Reply::Unread) });
}

fn list(client: &Client, query: roomkeeper_protocol::Rooms, responder: Responder) {
    let rooms = client.rooms.clone();
    let reader = client.identity();
    read_across(client, responder, async move { rooms.list(&reader, &query).await.map(Reply::Rooms) });
}

/// Reads across rooms in a task, because that asks many shards and must not hold up other commands.
fn read_across(
    client: &Client,
    mut responder: Responder,
    read: impl Future<Output = Result<Reply, Error>> + Send + 'static,
) {
    if let Err(error) = responder.begin_page() {
        return responder.answer(Err(error));
    }
    client.rooms.spawn_for_client(async move { responder.answer(read.await) });
}
