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
use futures::future::BoxFuture;
use roomkeeper_fair::with_own_waker;
use roomkeeper_identity::Principal;
use roomkeeper_limits::Peer;
use roomkeeper_protocol::{CloseCode, Command, DecodeError, Error, Hello, OwnerHint, Push, Reply, Request};
use roomkeeper_types::{RoomName, Token};

use crate::client::{Client, Deliveries, Refusal, Responder, Scope};
use crate::draining::{Dismissal, Mobility};
use crate::node::ClientNode;
use crate::pipeline::{Flow, Multiplexer, Pipeline};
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
        let mobility = match *scope {
            Scope::Multiplexed if client.address().is_some() => Mobility::Movable,
            Scope::Multiplexed | Scope::Bound { .. } => Mobility::Fixed,
        };
        let bound = match &*scope {
            Scope::Bound { room, .. } => Some(room.clone()),
            Scope::Multiplexed => None,
        };
        let mut inbox = Inbox::new(requests, &client, bound);
        let commands = async {
            match *scope {
                Scope::Bound { room, here } => {
                    serve_bound(&client, &mut inbox, &mut Pipeline::bound(client.clone(), room, here)).await
                }
                Scope::Multiplexed => serve_multiplexed(&client, &mut inbox).await,
            }
        };
        let dismissal = pin!(async {
            tokio::select! {
                dismissal = client.node.draining.dismissed(mobility) => match dismissal {
                    Dismissal::Stopping => client.stop.cancel(),
                    Dismissal::Crowded => client.shed(),
                },
                () = client.stranded() => client.end(CloseCode::Draining, "this node does not reach the cluster"),
                // Boxed: a connection's task is as large as its largest future.
                reason = Box::pin(client.expired()) => client.end(CloseCode::Unauthorized, reason),
            }
            std::future::pending().await
        });
        tokio::select! {
            biased;
            ended = with_own_waker(dismissal) => ended,
            ended = commands => ended,
        }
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

async fn serve_bound(client: &Arc<Client>, inbox: &mut Inbox<'_>, pipeline: &mut Pipeline) -> Ended {
    let mut stopped = pin!(client.stop.cancelled());
    while !client.stop.is_cancelled() {
        // Unbiased: a client that keeps the connection busy must not hold up the timeout of an earlier publish.
        let step: BoxFuture<'_, Flow> = tokio::select! {
            next = inbox.next(), if pipeline.takes_commands() => match next {
                Ok((command, responder)) => Box::pin(run_bound(client, pipeline, command, responder)),
                Err(ended) => return ended,
            },
            event = pipeline.watch() => Box::pin(pipeline.react(event)),
            () = &mut stopped => break,
        };
        if step.await == Flow::End {
            return Ended::Closing;
        }
    }
    Box::pin(pipeline.finish()).await;
    Ended::Closing
}

async fn run_bound(
    client: &Client,
    pipeline: &mut Pipeline,
    command: Command,
    mut responder: Responder,
) -> Flow {
    if client.rooms.checks().covers(pipeline.room()) {
        responder.leave_backlog();
    }
    match authorised_target(client, command, Some(pipeline.room())) {
        Ok(Target::Room(_, command)) => return pipeline.handle(command, responder).await,
        Ok(Target::Heartbeat(heartbeat)) => {
            responder.answer(client.answer_beat(&heartbeat));
            for (_, seen) in heartbeat.rooms {
                pipeline.beat(seen).await;
            }
        }
        Ok(Target::Hello(hello)) => greet(client, &hello, responder, || pipeline.recheck_bound()).await,
        Ok(Target::List(query)) => list(client, query, responder),
        Ok(Target::Badges(query)) => count_badges(client, query, responder),
        Ok(Target::Search(query)) => search(client, query, responder),
        Ok(Target::Summaries(_)) => responder.answer(Err(summaries::needs_multiplexing())),
        Err(error) => responder.answer(Err(error)),
    }
    Flow::On
}

async fn serve_multiplexed(client: &Arc<Client>, inbox: &mut Inbox<'_>) -> Ended {
    let mut pipelines = Multiplexer::new(client.clone());
    let mut stopped = pin!(client.stop.cancelled());
    loop {
        let next = tokio::select! {
            // First, or a client without a valid token could go on for as long as it sends without a pause.
            biased;
            () = &mut stopped => {
                Box::pin(pipelines.finish()).await;
                return Ended::Closing;
            }
            next = inbox.next() => next,
        };
        let (command, responder) = match next {
            Ok(next) => next,
            Err(ended) => return ended,
        };
        let greeting: BoxFuture<'_, ()> = match authorised_target(client, command, None) {
            Ok(Target::Hello(hello)) => {
                let pipelines = &mut pipelines;
                Box::pin(async move { greet(client, &hello, responder, || pipelines.forbid()).await })
            }
            Ok(Target::Room(room, command)) => {
                pipelines.send(room, command, responder);
                continue;
            }
            Ok(Target::Heartbeat(heartbeat)) => {
                responder.answer(client.answer_beat(&heartbeat));
                pipelines.beat(heartbeat);
                continue;
            }
            Ok(Target::List(query)) => {
                list(client, query, responder);
                continue;
            }
            Ok(Target::Search(query)) => {
                search(client, query, responder);
                continue;
            }
            Ok(Target::Badges(query)) => {
                count_badges(client, query, responder);
                continue;
            }
            Ok(Target::Summaries(asked)) => {
                summaries::watch(client, &mut pipelines, asked, responder);
                continue;
            }
            Err(error) => {
                responder.answer(Err(error));
                continue;
            }
        };
        greeting.await;
    }
}

fn authorised_target(client: &Client, command: Command, bound: Option<&RoomName>) -> Result<Target, Error> {
    client.check(&command, bound)?;
    Target::of(command, bound)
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
