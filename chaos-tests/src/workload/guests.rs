//! Who comes and goes: members, and guests whose tokens allow little and run out in seconds.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::protocol::{From, Member};
use roomkeeper_client::{Client, ClientConfig, Error, Presence, Route, SubscribeOptions};
use roomkeeper_types::{MessageId, NodeId, RoomName};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::history::Recorder;
use crate::history::event::{Event, Id};
use crate::history::features::{Company, GuestAsked, GuestEnd, GuestIn, GuestTold, MemberJoin};
use crate::probe::{Socket, socket_url};

/// Seconds that a token is good for.
const SECONDS: std::ops::RangeInclusive<u64> = 2..=3;
const PAUSE: Duration = Duration::from_millis(100);
/// How long a guest listens between two questions.
const LISTEN_MS: std::ops::RangeInclusive<u64> = 50..=250;
/// How long a socket may outlive its token before the test gives up: a paused node closes nothing.
const PATIENCE: Duration = Duration::from_secs(20);

/// Goes to one node after the other, each time with another token.
pub(super) struct Guests {
    pub(super) recorder: Recorder,
    pub(super) urls: Vec<String>,
    /// The room that they may read.
    pub(super) own: RoomName,
    /// A room that they may not.
    pub(super) other: RoomName,
    pub(super) rng: StdRng,
}

impl Guests {
    /// Runs until it is stopped.
    pub(super) async fn run(mut self, stop: watch::Receiver<bool>) {
        while !*stop.borrow() {
            // The node may be dead: another one will do.
            let _ = self.visit(&stop).await;
            sleep(PAUSE).await;
        }
    }

    async fn visit(&mut self, stop: &watch::Receiver<bool>) -> Result<()> {
        let node = self.rng.random_range(0..self.urls.len());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).context("the clock stands before 1970")?;
        let exp = now.as_secs() + self.rng.random_range(SECONDS);
        let scopes = json!([{ "rooms": self.own, "actions": ["subscribe", "history"] }]);
        let token = crate::admission::token_of("guest", exp, scopes)?;
        let mut socket = Socket::open(&socket_url(&self.urls[node], "/v1/ws"), &[]).await?;
        socket.ok("hello", json!({ "token": token })).await?;
        let (guest, rooms) = (self.recorder.new_id(), vec![self.own.clone()]);
        let expires = self.recorder.at_wall(exp * 1_000_000);
        self.recorder.record(Event::GuestIn(GuestIn { guest, node, rooms, expires }));
        let ended = self.stay(&mut socket, guest, stop).await;
        let (code, left) = match ended {
            Ok(left) => (None, left),
            Err(code) => (code, false),
        };
        self.recorder.record(Event::GuestEnd(GuestEnd { guest, code, left }));
        Ok(())
    }

    /// Asks and listens until the socket ends, with its close code; `Ok`: it went by itself, or gave up.
    async fn stay(
        &mut self,
        socket: &mut Socket,
        guest: Id,
        stop: &watch::Receiver<bool>,
    ) -> Result<bool, Option<u16>> {
        let patience = tokio::time::Instant::now() + PATIENCE;
        self.ask(socket, guest, self.own.clone(), "join", json!({ "from": "latest" })).await?;
        loop {
            if *stop.borrow() || tokio::time::Instant::now() > patience {
                return Ok(true);
            }
            let (own, command, fields) = self.draw();
            let room = if own { self.own.clone() } else { self.other.clone() };
            self.ask(socket, guest, room, command, fields).await?;
            let listen = Duration::from_millis(self.rng.random_range(LISTEN_MS));
            let end = tokio::time::Instant::now() + listen;
            while let Ok(frame) = timeout(end - tokio::time::Instant::now(), socket.any()).await {
                self.note(guest, &frame?);
            }
        }
    }

    /// Something to ask for, and whether of the own room.
    fn draw(&mut self) -> (bool, &'static str, Value) {
        let message = json!([{ "id": MessageId(self.rng.random()), "data": "not allowed" }]);
        match self.rng.random_range(0..10) {
            0 => (true, "history", json!({ "from": "beginning", "limit": 1 })),
            1 => (true, "publish", json!({ "messages": message })),
            2 => (true, "presence", json!({})),
            3 => (true, "signal", json!({ "data": 1 })),
            4 => (false, "publish", json!({ "messages": message })),
            5 => (false, "history", json!({ "from": "beginning", "limit": 1 })),
            6 => (false, "commit", json!({ "consumer": "worker", "offset": 1 })),
            7 => (false, "presence", json!({})),
            _ => {
                (false, "join", json!({ "from": "beginning", "isolation": "uncommitted", "presence": true }))
            }
        }
    }

    async fn ask(
        &self,
        socket: &mut Socket,
        guest: Id,
        room: RoomName,
        command: &str,
        mut fields: Value,
    ) -> Result<(), Option<u16>> {
        fields["room"] = json!(room);
        let since = self.recorder.now();
        let answer = socket.ask(command, fields, |push| self.note(guest, &push)).await?;
        let code = answer.err().map(|error| error["code"].as_str().unwrap_or_default().to_owned());
        let command = command.to_owned();
        self.recorder.record(Event::GuestAsked(GuestAsked { guest, room, command, since, code }));
        Ok(())
    }

    fn note(&self, guest: Id, push: &Value) {
        for (name, fields) in push.as_object().into_iter().flatten() {
            // Where a room has gone says nothing of what is in it.
            let Ok(room) = fields["room"].as_str().unwrap_or_default().parse() else { continue };
            if ["moved", "redirect", "resumed"].contains(&name.as_str()) {
                continue;
            }
            let items = fields["items"].as_array();
            let last = items.and_then(|items| items.last()?["offset"].as_u64()).map(roomkeeper_types::Offset);
            let push = name.clone();
            self.recorder.record(Event::GuestTold(GuestTold { guest, room, push, last }));
        }
    }
}

const STAY_MS: std::ops::RangeInclusive<u64> = 300..=1_200;
const AWAY_MS: std::ops::RangeInclusive<u64> = 100..=600;
const POLL: Duration = Duration::from_millis(50);
/// How long nodes may take to know who is there: a new owner waits for 8 s, a dead client takes 10.
const SETTLE_LIMIT: Duration = Duration::from_secs(20);
/// How long the last visitor may take to come, and to be gone.
const COME_LIMIT: Duration = Duration::from_secs(5);
const GO_LIMIT: Duration = Duration::from_millis(1_500);

/// A member as histories name it.
pub(super) fn name(member: &Member) -> String {
    format!("{}/{}", member.user, member.device.as_deref().unwrap_or_default())
}

/// What a subscriber was told of who is there.
pub(super) fn company(told: &Presence) -> Company {
    let names = |members: &[Member]| members.iter().map(name).collect();
    Company {
        joined: names(&told.joined),
        left: names(&told.left),
        count: told.count,
        settled: told.settled,
        members: names(&told.members),
    }
}

/// Comes to one room again and again, each time as another member.
pub(super) struct Visitor {
    pub(super) recorder: Recorder,
    /// Its settings but for the device.
    pub(super) config: ClientConfig,
    pub(super) room: RoomName,
    pub(super) rng: StdRng,
}

impl Visitor {
    /// Runs until it is stopped.
    pub(super) async fn run(mut self, stop: watch::Receiver<bool>) {
        for number in 1_u64.. {
            if *stop.borrow() {
                return;
            }
            // An owner may be dead; then this one never came, or nobody knows.
            let stay = Duration::from_millis(self.rng.random_range(STAY_MS));
            let _ = visit(&self.recorder, &self.config, &self.room, &format!("guest-{number}"), async || {
                sleep(stay).await;
            })
            .await;
            sleep(Duration::from_millis(self.rng.random_range(AWAY_MS))).await;
        }
    }
}

/// Joins as a device of its own, stays for as long as `stay` takes, and leaves.
async fn visit(
    recorder: &Recorder,
    config: &ClientConfig,
    room: &RoomName,
    device: &str,
    stay: impl AsyncFnOnce(),
) -> Result<(), Error> {
    let client = Client::new(ClientConfig { device: Some(device.to_owned()), ..config.clone() })?;
    let member = recorder.new_id();
    let user = config.user.as_ref().map_or("anonymous", |user| user.as_str());
    let name = format!("{user}/{device}");
    recorder.record(Event::MemberJoin(MemberJoin { member, room: room.clone(), name }));
    let options = SubscribeOptions::from(From::Latest);
    let joined = client.room(room.clone()).subscribe(options).await;
    if joined.is_ok() {
        recorder.record(Event::MemberIn { member, sub: None });
        stay().await;
    }
    recorder.record(Event::MemberOut { member });
    joined.map(drop)
}

/// Waits until every node says that these members are there and no others of ours, and notes what each says in the end.
/// Then one more comes and goes, and it is noted what nodes say a second after that.
pub(super) async fn settle(
    recorder: &Recorder,
    config: &ClientConfig,
    client: &Client,
    room: &RoomName,
    stayed: &BTreeSet<String>,
) -> Result<(), Error> {
    let nodes = nodes(client, config).await?;
    let end = Instant::now() + SETTLE_LIMIT;
    for (node, client) in &nodes {
        picture(recorder, room, (*node, client), end, |members| ours(members, stayed) == *stayed).await;
    }
    let Some((node, asked)) = nodes.first() else { return Ok(()) };
    let last = "guest-last";
    let come = async || {
        let end = Instant::now() + COME_LIMIT;
        let is_there = |members: &[String]| members.iter().any(|member| member.ends_with(last));
        picture(recorder, room, (*node, asked), end, is_there).await;
    };
    visit(recorder, config, room, last, come).await?;
    let end = Instant::now() + GO_LIMIT;
    picture(recorder, room, (*node, asked), end, |members| ours(members, stayed) == *stayed).await;
    Ok(())
}

/// A client of each node.
async fn nodes(client: &Client, config: &ClientConfig) -> Result<Vec<(NodeId, Client)>, Error> {
    let map = client.cluster_map().await?;
    let of = |node: roomkeeper_client::NodeEntry| {
        let config = ClientConfig { urls: vec![node.url], route: Route::Proxy, ..config.clone() };
        Ok((node.node, Client::new(config)?))
    };
    map.nodes.into_iter().map(of).collect()
}

/// The members that this load named.
fn ours(members: &[String], stayed: &BTreeSet<String>) -> BTreeSet<String> {
    let is_ours = |member: &&String| stayed.contains(*member) || member.contains("/guest-");
    members.iter().filter(is_ours).cloned().collect()
}

/// Asks a node until the answer is as wanted, or it is too late, and notes the last answer.
async fn picture(
    recorder: &Recorder,
    room: &RoomName,
    (node, client): (NodeId, &Client),
    end: Instant,
    wanted: impl Fn(&[String]) -> bool,
) {
    loop {
        // No answer is none yet: a new owner has to wait for who comes back.
        let members = client.room(room.clone()).presence().await.ok();
        let members = members.map(|members| members.iter().map(name).collect::<Vec<_>>());
        let is_right = members.as_deref().is_some_and(&wanted);
        if is_right || Instant::now() >= end {
            if let Some(members) = members {
                recorder.record(Event::FinalPresence { room: room.clone(), node, members });
            }
            return;
        }
        sleep(POLL).await;
    }
}
