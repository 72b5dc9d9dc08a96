//! What many clients cost a cluster, and how it spreads their load.

mod crowd;
mod member;
mod redial;

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::figures::{Figure, Figures};
use crate::load::{Load, Pace};
use crate::machine::{count_sockets, resident_kib};
use crate::recovery::{CHAT, largest_mib};
use crate::run::{Run, Settings};
use crate::scale::crowd::Crowd;
use crate::scale::member::{Plan, session};
use crate::servers::Servers;
use crate::systems::{Cluster, Roomkeeper, http, multiplexed_socket};
use crate::wire::Connection;

pub(crate) use member::run_members;

/// The room of a plan with only one.
const ROOM: &str = "r0";
/// Long enough for each connection to be pinged, and for the last change of presence to be announced.
const SETTLE: Duration = Duration::from_secs(5);
const TYPING_EVERY: Duration = Duration::from_secs(2);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

fn one_room(nodes: Vec<SocketAddr>, members: usize) -> Plan {
    Plan { nodes, members: 0..members, rooms: 1, rooms_each: 1, has_presence: true }
}

pub(crate) async fn clients(program: &Path, servers: &mut Servers) -> Result<Figures> {
    let cluster = Roomkeeper::start(program, servers).await?;
    let few =
        Plan { nodes: cluster.addresses(), members: 0..30, rooms: 200, rooms_each: 20, has_presence: false };
    let many = Plan { members: 30..3_000, ..few.clone() };
    let mut crowd = Crowd::default();
    crowd.add(&few).await?;
    sleep(SETTLE).await;
    let kib_before = resident_kib(&servers.pids())?;
    let sockets_before = count_sockets(&servers.pids())? as f64;
    crowd.add(&many).await?;
    sleep(SETTLE).await;
    let added = many.members.len() as f64;
    Ok(Figures::from([
        (Figure::ConnectionKib, (resident_kib(&servers.pids())? - kib_before) / added),
        (Figure::AddedSockets, count_sockets(&servers.pids())? as f64 - sockets_before - added),
    ]))
}

pub(crate) async fn link_bytes(program: &Path, servers: &mut Servers) -> Result<Figures> {
    const EVENTS: usize = 20;
    let cluster = Roomkeeper::start(program, servers).await?;
    let owner = cluster.create_room(ROOM).await?;
    // The owner has no clients, so all that it sends goes to other nodes.
    let mut others = cluster.addresses();
    others.remove(owner);
    let bytes_of = async |command: fn() -> Value| {
        let before = cluster.sent_bytes(owner).await?;
        for _ in 0..EVENTS {
            run_command(others[0], command()).await?;
            sleep(Duration::from_millis(100)).await;
        }
        anyhow::Ok((cluster.sent_bytes(owner).await? - before) / EVENTS as f64)
    };
    let mut crowd = Crowd::default();
    let mut messages = Vec::new();
    let mut signals = Vec::new();
    for members in [0..300, 300..3_000] {
        let total = members.end;
        crowd.add(&Plan { members, ..one_room(others.clone(), 0) }).await?;
        sleep(SETTLE).await;
        let before = crowd.counts();
        messages.push(bytes_of(publish).await?);
        signals.push(bytes_of(signal).await?);
        crowd
            .wait_until(|now| {
                now.messages == total * EVENTS * messages.len()
                    && now.signals == before.signals + total * EVENTS
            })
            .await?;
    }
    Ok(Figures::from([
        (Figure::MessageBytes, messages[1]),
        (Figure::MessageGrowth, messages[1] / messages[0]),
        (Figure::SignalBytes, signals[1]),
        (Figure::SignalGrowth, signals[1] / signals[0]),
    ]))
}

pub(crate) async fn large_room(members: usize, program: &Path, servers: &mut Servers) -> Result<Figures> {
    // By default, the pings alone would keep two cores busy.
    let mut cluster =
        Roomkeeper::start_with(program, servers, "[gateway]\nping_interval = \"30s\"\n").await?;
    cluster.add_node(servers).await?;
    cluster.add_node(servers).await?;
    let nodes = cluster.addresses();
    let mut crowd = Crowd::default();
    let began = Instant::now();
    crowd.add(&one_room(nodes.clone(), members)).await.context("the first joins")?;
    let mut figures = Figures::from([(Figure::JoinSeconds, began.elapsed().as_secs_f64())]);
    let owner = cluster.owner_of(ROOM).await?;
    let survivor = nodes[(owner + 1) % nodes.len()];
    let typing = async {
        loop {
            run_command(survivor, signal()).await?;
            sleep(TYPING_EVERY).await;
        }
    };
    let failover = async {
        crowd.wait_until(|counts| counts.signals >= 5 * members).await.context("typing")?;
        let published = Instant::now();
        run_command(survivor, publish()).await?;
        crowd.wait_until(|counts| counts.messages == members).await.context("the first message")?;
        figures.insert(Figure::DeliverySeconds, published.elapsed().as_secs_f64());
        figures.insert(Figure::PeakMib, largest_mib(&servers.pids())?);
        let step_downs_before = servers.count_in_logs("kind=StepDown")?;
        let before = crowd.counts();
        let killed = Instant::now();
        servers.kill(owner)?;
        run_command(survivor, publish()).await?;
        crowd
            .wait_until(|counts| counts.messages == 2 * members && counts.joined == members)
            .await
            .context("after the kill")?;
        figures.insert(Figure::RejoinSeconds, killed.elapsed().as_secs_f64());
        let after = crowd.counts();
        figures.insert(Figure::Disconnects, (after.disconnects - before.disconnects) as f64);
        figures.insert(Figure::Reconnects, (after.reconnects - before.reconnects) as f64);
        figures.insert(
            Figure::OwnerChanges,
            (servers.count_in_logs("kind=StepDown")? - step_downs_before) as f64,
        );
        let counted = count_members(survivor).await?;
        ensure!(counted == members as u64, "the new owner counts {counted} members");
        servers.restart(owner)?;
        Ok(figures)
    };
    tokio::select! {
        failed = typing => failed,
        figures = failover => figures,
    }
}

pub(crate) async fn hot_node(program: &Path, servers: &mut Servers, settings: &Settings) -> Result<Figures> {
    let run = Run::<Roomkeeper>::new(program, servers, settings).await?;
    let nodes = run.cluster.addresses();
    let mut rooms = Vec::new();
    for room in (0..600).map(|number| format!("hot.{number}")) {
        if run.cluster.create_room(&room).await? == 0 {
            rooms.push(room);
        }
    }
    let load =
        Load { rooms: rooms.len(), publishers: rooms.len(), pace: Pace::Offer { per_second: 10 }, ..CHAT };
    let endpoints = load.roles().map(|role| {
        multiplexed_socket(nodes[role.index % nodes.len()], vec![rooms[role.room].clone()], role)
    });
    let mut running = run.start(load, endpoints.collect()).await?;
    running.watch(Duration::from_secs(120)).await?;
    let mut owned = vec![0; nodes.len()];
    for room in &rooms {
        owned[run.cluster.owner_of(room).await?] += 1;
    }
    let peak = owned.into_iter().max().unwrap_or_default();
    let figures = Figures::from([
        (Figure::PeakToMean, f64::from(peak) * nodes.len() as f64 / rooms.len() as f64),
        (Figure::OwnerChanges, servers.count_in_logs("planned, because")? as f64),
    ]);
    run.finish(running, "hot", figures).await
}

fn publish() -> Value {
    let id = Uuid::from_u128(rand::random()).to_string();
    json!({"id": 1, "publish": {"room": ROOM, "messages": [{"id": id, "data": "Hello"}]}})
}

fn signal() -> Value {
    json!({"id": 1, "signal": {"room": ROOM, "data": "typing"}})
}

/// Waits for the count, which a new owner omits until the room's presence has settled.
async fn count_members(node: SocketAddr) -> Result<u64> {
    let began = Instant::now();
    loop {
        let room = http(node, "GET", &format!("/v1/rooms/{ROOM}?route=proxy")).await?;
        if let Some(members) = room["members"].as_u64() {
            return Ok(members);
        }
        ensure!(began.elapsed() < COMMAND_TIMEOUT, "the room's presence has not settled");
        sleep(Duration::from_millis(200)).await;
    }
}

/// Repeats a command on new connections until it succeeds.
async fn run_command(node: SocketAddr, command: Value) -> Result<()> {
    let attempt = async || {
        let mut connection = Connection::open(session(node, usize::MAX)).await?;
        let reply: Value =
            serde_json::from_slice(&connection.request(command.to_string().as_bytes()).await?)?;
        ensure!(reply["ok"].is_object(), "{command} got {reply}");
        Ok(())
    };
    let began = Instant::now();
    loop {
        match attempt().await {
            Err(_) if began.elapsed() < COMMAND_TIMEOUT => sleep(Duration::from_millis(200)).await,
            result => return result,
        }
    }
}
