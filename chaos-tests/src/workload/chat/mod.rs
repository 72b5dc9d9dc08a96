//! The chat load: granted rooms whose members come and go, edits, redactions, and a webhook for all of it.
//! A [`ChatFocus`] adds an app that calls a service and users who block and leave, or readers on every transport.

mod calls;
mod files;
mod http;
mod people;
mod readers;
mod receiver;
mod service;
mod users;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use roomkeeper_client::protocol::{ErrorCode, From};
use roomkeeper_client::{Client, ClientConfig, NewRoom, Route};
use roomkeeper_types::{Offset, RoomName, ShardCount, ShardId, Since};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) use self::calls::begin_burst;
pub use self::files::Files;
use self::http::Server;
use self::people::People;
use self::readers::Readers;
use self::receiver::Receiver;
use self::users::User;
use super::{Plan, all_ended};
use crate::admission;
use crate::cluster::{Cluster, SHARDS};
use crate::history::chat::{ChatEvent, Item, Path};
use crate::history::{Event, Recorder};

const ROOMS: [&str; 2] = ["chat:0", "chat:1"];
/// Creates the rooms, writes, edits and redacts in them, and manages their grants.
const AUTHOR: &str = "author";
const MEMBERS: [(&str, Since); 2] = [("ann", Since::Beginning), ("bob", Since::Now)];
/// Of one request. Its outcome may stay unknown: the checkers rely on acks and on the final log.
const DEADLINE: Duration = Duration::from_secs(5);
/// For the harness's own reads of whole logs. The checkers need them on a slow machine too, so this only ends one that hangs.
const LOG_DEADLINE: Duration = Duration::from_secs(60);
const TOKEN_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3_600);

/// What a chat load has besides its members, edits and redactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChatFocus {
    /// Outages of the webhook's receiver, quiet rooms with a backlog, an app that calls a service, blocks, leaves and erasures.
    Backends,
    /// Subscribers on every transport, readers of pages, and watchers of summaries.
    Readers,
}

/// What runs for a [`ChatFocus`].
#[derive(Debug)]
enum Extras {
    Backends { service: Server, people: People },
    Readers(Readers),
}

/// A running chat load.
#[derive(Debug)]
pub struct Chat {
    recorder: Recorder,
    urls: Vec<String>,
    rooms: Vec<RoomName>,
    receiver: Receiver,
    extras: Extras,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl Chat {
    /// Adds the webhook, creates the rooms, and starts their users and the extras of the focus.
    ///
    /// # Errors
    /// The harness cannot listen, or the cluster refuses one of these.
    pub async fn start(
        cluster: &Cluster,
        recorder: &Recorder,
        plan: &Plan,
        focus: ChatFocus,
    ) -> Result<Self> {
        let receiver = Receiver::start(cluster.net().host(), recorder.clone()).await?;
        cluster.operate(&["webhook", "add", "chaos", "--rooms", "chat:*", "--url", receiver.url()]).await?;
        let rooms: Vec<RoomName> = ROOMS.iter().map(|name| name.parse()).collect::<Result<_, _>>()?;
        let (urls, stop, mut tasks) = (cluster.urls(), watch::Sender::new(false), JoinSet::new());
        for (number, room) in rooms.iter().enumerate() {
            let author = user(recorder, &urls, AUTHOR, room)?;
            create_granted(&author).await?;
            for (name, since) in MEMBERS {
                let (member, rng) = (user(recorder, &urls, name, room)?, plan.rng(name, number));
                member.record(ChatEvent::Member { user: member.name.clone(), since });
                tasks.spawn(until(&stop, author.clone().manage(member.name.clone(), since, rng)));
                tasks.spawn(until(&stop, member.clone().listen()));
                tasks.spawn(until(&stop, member.clone().overhear(urls.clone(), token(name)?)));
                tasks.spawn(until(&stop, member.talk(receiver.backlog())));
            }
            tasks.spawn(until(&stop, author.write(receiver.backlog(), plan.rng(AUTHOR, number))));
        }
        let extras = match focus {
            ChatFocus::Backends => {
                let service = calls::install(cluster, recorder).await?;
                for (number, room) in rooms.iter().enumerate() {
                    let asker = calls::asker(recorder, &urls, room)?;
                    tasks.spawn(until(&stop, asker.keep_asking(plan.rng("asker", number))));
                }
                let author = user(recorder, &urls, AUTHOR, &rooms[0])?;
                tasks.spawn(until(&stop, author.fill_quiet_rooms(receiver.backlog())));
                Extras::Backends { service, people: People::start(cluster, recorder, plan, &stop)? }
            }
            ChatFocus::Readers => {
                receiver.backlog().accept_all();
                Extras::Readers(Readers::start(recorder, &urls, &rooms, plan).await?)
            }
        };
        Ok(Self { recorder: recorder.clone(), urls, rooms, receiver, extras, stop, tasks })
    }

    /// The granted rooms.
    #[must_use]
    pub fn rooms(&self) -> &[RoomName] {
        &self.rooms
    }

    /// Stops the users, waits for the calls or the readers, records the final logs, and waits for the webhook.
    ///
    /// # Errors
    /// A room cannot be read, a user panicked, or a server of the harness failed.
    pub async fn finish(mut self) -> Result<()> {
        self.stop.send_replace(true);
        all_ended(&mut self.tasks).await?;
        let extras = self.extras.finish(&self.recorder, &self.urls, &self.rooms).await;
        for room in &self.rooms {
            let log = read_chat_room(&self.recorder, &self.urls, room).await?;
            self.recorder.record(Event::Chat { room: room.clone(), what: ChatEvent::Final(log) });
        }
        // Only now, so that the checkers have the final logs in any case.
        extras?;
        self.receiver.finish().await
    }
}

impl Extras {
    async fn finish(self, recorder: &Recorder, urls: &[String], rooms: &[RoomName]) -> Result<()> {
        match self {
            Self::Backends { service, people } => {
                for room in rooms {
                    let asker = calls::asker(recorder, urls, room)?;
                    asker.settle_calls().await.with_context(|| format!("cannot read {}", asker.room))?;
                }
                people.finish().await.context("a round of blocks or departures failed")?;
                service.finish().context("the service failed")
            }
            Self::Readers(readers) => readers.finish().await,
        }
    }
}

/// Reads a granted room's whole log from its present owner, and records the read.
pub(crate) async fn read_chat_room(
    recorder: &Recorder,
    urls: &[String],
    room: &RoomName,
) -> Result<Vec<Item>> {
    let author = user_with_deadline(recorder, urls, AUTHOR, room, LOG_DEADLINE)?;
    let (handle, mut log, mut next) = (author.open(), Vec::new(), Offset::FIRST);
    loop {
        let began = recorder.now();
        let page = handle.history(From::Offset(next), 1_000).await;
        let page = page.with_context(|| format!("cannot read {room} from {next}"))?;
        if page.items.is_empty() {
            return Ok(log);
        }
        next = page.next;
        log.extend(page.items.iter().cloned().map(Item::from));
        author.record_items(began, Path::Read, page.items);
    }
}

/// The shard of a room that is placed by its name.
pub(crate) fn shard_of(room: &RoomName) -> ShardId {
    room.hash_shard(ShardCount::new(SHARDS).expect("a valid number of shards"))
}

/// It lacks `manage`, so the user needs grants.
fn token(name: &str) -> Result<String> {
    let expires = (SystemTime::now() + TOKEN_LIFETIME).duration_since(UNIX_EPOCH)?.as_secs();
    let actions = ["publish", "subscribe", "history", "presence", "create"];
    let scopes = json!([
        { "rooms": "chat:*", "actions": actions },
        { "rooms": "bot:*", "actions": actions },
        { "rooms": files::ROOM, "actions": actions },
    ]);
    admission::token_of(name, expires, scopes)
}

fn user(recorder: &Recorder, urls: &[String], name: &str, room: &RoomName) -> Result<User> {
    user_with_deadline(recorder, urls, name, room, DEADLINE)
}

/// Each socket stays at a random node, which relays unless it is the owner.
fn user_with_deadline(
    recorder: &Recorder,
    urls: &[String],
    name: &str,
    room: &RoomName,
    deadline: Duration,
) -> Result<User> {
    let client = Client::new(ClientConfig {
        token: Some(token(name)?.into()),
        route: Route::Proxy,
        deadline,
        fill_holes: false,
        ..ClientConfig::new(urls)
    })?;
    Ok(User { name: name.parse()?, room: room.clone(), client, recorder: recorder.clone() })
}

/// Creates the author's room. No other client creates it, so `already_exists` means that the SDK has repeated a slow attempt.
async fn create_granted(author: &User) -> Result<()> {
    match author.open().create_with(NewRoom::granted()).await {
        Err(error) if error.code() == Some(ErrorCode::AlreadyExists) => Ok(()),
        result => result.map(drop).with_context(|| format!("cannot create {}", author.room)),
    }
}

/// Runs `work` until the load stops.
fn until<F: Future<Output = ()>>(stop: &watch::Sender<bool>, work: F) -> impl Future<Output = ()> + use<F> {
    let mut stopped = stop.subscribe();
    async move {
        tokio::select! {
            () = work => {}
            _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
        }
    }
}
