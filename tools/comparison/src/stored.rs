//! Stored messages: their size on disk, a cluster full of chat, and the latency of a chat beside other work.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::figures::{Figure, Figures};
use crate::load::{Access, Load, Pace};
use crate::recovery::{CHAT, wait_until_idle};
use crate::run::{Run, Settings, WARM_UP};
use crate::servers::Servers;
use crate::systems::Roomkeeper;
use crate::wire::http::Request;

/// Starts the names of the filled rooms.
pub(crate) const PREFIX: &str = "log.";
const ROOMS: usize = 300;
const USERS: usize = 10;
const BATCH_MAX: usize = 100;
const PUBLISHES_AT_ONCE: usize = 8;
/// Its rooms cover nearly all shards.
const PROBE: Load = Load { rooms: 100, publishers: 1, pace: Pace::Rate(200), ..CHAT };

/// The growth of a node's tables for a million messages of 128 bytes, each with its own publish.
pub(crate) async fn size_on_disk(
    program: &Path,
    servers: &mut Servers,
    settings: &Settings,
) -> Result<Figures> {
    let run = Run::<Roomkeeper>::new(program, servers, settings).await?;
    let bytes_before = Roomkeeper::table_bytes(servers)? as f64;
    let load = Load { pace: Pace::Window(1), size: Some(128), access: Access::Direct, ..CHAT };
    let mut running = run.begin("rooms", load).await?;
    while running.counts().acked < 1_000_000 / settings.shrink as u64 {
        running.watch(WARM_UP).await?;
    }
    let mut figures = run.finish(running, "rooms", Figures::new()).await?;
    let is_flushed = async || {
        let bytes = run.cluster.sum_metric("roomkeeper_unflushed_bytes").await?;
        ensure!(bytes == Some(0.0), "the nodes have not flushed their rows");
        anyhow::Ok(())
    };
    servers.wait_until(is_flushed).await?;
    if settings.shrink == 1 {
        wait_until_idle(&run.pids).await?;
    }
    let bytes = (Roomkeeper::table_bytes(servers)? as f64 - bytes_before) / figures[&Figure::Messages];
    figures.insert(Figure::StoredBytes, bytes);
    Ok(figures)
}

impl<'a> Run<'a, Roomkeeper> {
    /// Starts a cluster without a limit on a user's work, and fills it.
    pub(crate) async fn filled(
        messages: usize,
        program: &Path,
        servers: &mut Servers,
        settings: &'a Settings,
    ) -> Result<Self> {
        // This continues the section of the rates.
        let cluster = Roomkeeper::start_with(program, servers, "work_per_user = 0\n").await?;
        let run = Self { cluster, pids: servers.pids(), settings };
        run.fill(messages).await?;
        // A shrunk run may have a debug build, which never counts as idle.
        if settings.shrink == 1 {
            wait_until_idle(&run.pids).await?;
        }
        Ok(run)
    }

    /// Publishes the lines of the text in order, and repeats them as needed. Rooms and users take turns.
    pub(crate) async fn fill(&self, messages: usize) -> Result<()> {
        let nodes = self.cluster.addresses();
        let size = (messages / ROOMS).clamp(1, BATCH_MAX);
        let publish = |batch: usize| {
            let message = |line: usize| json!({"id": Uuid::now_v7(), "data": self.settings.text.line(line)});
            let list: Vec<Value> = (batch * size..messages).take(size).map(message).collect();
            let body = json!({"messages": list}).to_string();
            let user = (batch + batch / ROOMS) % USERS;
            let path = format!("/v1/rooms/{PREFIX}{}/messages?route=proxy&user=user{user}", batch % ROOMS);
            let node = nodes[batch % nodes.len()];
            async move {
                let request = Request::new(node, "POST", &path).body("application/json", body.as_bytes());
                request.text().await.map(drop)
            }
        };
        let publishes = stream::iter(0..messages.div_ceil(size)).map(publish);
        publishes.buffer_unordered(PUBLISHES_AT_ONCE).try_collect().await
    }

    /// Measures the p99 of a chat's acks, alone, during `work` and alone again, each for the duration.
    ///
    /// The lower quiet value counts. A stall of the machine in a single one would hide the effect of the work.
    pub(crate) async fn chat_during(&self, work: impl Future<Output = Result<!>>) -> Result<Figures> {
        let epochs_before = self.cluster.sum_epochs().await?;
        let before = self.chat_p99("before", std::future::pending()).await?;
        let busy = self.chat_p99("busy", work).await?;
        let after = self.chat_p99("after", std::future::pending()).await?;
        let quiet = before.min(after);
        Ok(Figures::from([
            (Figure::P99BeforeMillis, quiet),
            (Figure::P99Millis, busy),
            (Figure::P99Growth, busy / quiet),
            (Figure::OwnerChanges, self.cluster.sum_epochs().await? - epochs_before),
        ]))
    }

    async fn chat_p99(&self, group: &str, work: impl Future<Output = Result<!>>) -> Result<f64> {
        let mut running = self.begin(group, PROBE).await?;
        // The first messages create the rooms.
        running.watch(2 * WARM_UP).await?;
        running.take_latencies();
        tokio::select! {
            watched = running.watch(self.settings.duration) => watched?,
            ended = work => ended?,
        }
        let figures = self.finish(running, group, Figures::new()).await?;
        figures.get(&Figure::P99Millis).copied().context("the chat got no ack")
    }
}
