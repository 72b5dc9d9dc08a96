//! Many clients that each keep twenty rooms joined, and list rooms after each connect.
//!
//! They are as impatient as the TypeScript SDK of release 0.3: each room retries by itself, and the clients of a dead node all
//! go to the same address.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::probe::{Socket, socket_url};

const ROOMS: usize = 600;
const ROOMS_PER_CLIENT: usize = 20;
/// A client's requests are numbered from 1: a join for each room, and then the list.
const LIST: usize = ROOMS_PER_CLIENT + 1;

/// The clients. Dropping this disconnects them.
pub(crate) struct Crowd {
    clients: JoinSet<!>,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    joined: AtomicUsize,
    refusals: AtomicU64,
}

impl Crowd {
    pub(crate) fn start(clients: usize, urls: &[String], seed: u64) -> Self {
        let counts = Arc::<Counts>::default();
        let run = |number: usize| {
            let client = Client {
                user: format!("member-{number}"),
                rooms: (0..ROOMS_PER_CLIENT)
                    .map(|k| format!("crowd-{}", (number + 29 * k) % ROOMS))
                    .collect(),
                joined: BTreeSet::new(),
                counts: counts.clone(),
                rng: StdRng::seed_from_u64(seed.wrapping_add(number as u64)),
            };
            client.run(urls.to_vec(), number)
        };
        Self { clients: (0..clients).map(run).collect(), counts }
    }

    pub(crate) async fn wait_for_percent_joined(&self, percent: usize, limit: Duration) -> Result<()> {
        let wanted = self.clients.len() * ROOMS_PER_CLIENT * percent / 100;
        let deadline = Instant::now() + limit;
        loop {
            sleep(Duration::from_millis(100)).await;
            let joined = self.counts.joined.load(Ordering::Relaxed);
            if joined >= wanted {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "{joined} of {wanted} rooms are joined after {limit:?}");
        }
    }

    /// Requests that were answered with `rate_limited`.
    pub(crate) fn refusals(&self) -> u64 {
        self.counts.refusals.load(Ordering::Relaxed)
    }
}

struct Client {
    user: String,
    rooms: Vec<String>,
    /// The requests whose rooms are joined.
    joined: BTreeSet<usize>,
    counts: Arc<Counts>,
    rng: StdRng,
}

impl Client {
    async fn run(mut self, urls: Vec<String>, mut url_index: usize) -> ! {
        loop {
            let Err(error) = self.stay_joined(&urls[url_index % urls.len()]).await;
            tracing::debug!(user = self.user, %error, "a client of the crowd reconnects");
            self.counts.joined.fetch_sub(std::mem::take(&mut self.joined).len(), Ordering::Relaxed);
            url_index += 1;
            sleep(Duration::from_millis(self.rng.random_range(0..300))).await;
        }
    }

    async fn stay_joined(&mut self, url: &str) -> Result<!> {
        let mut socket = Socket::open(&socket_url(url, "/v1/ws"), &[]).await?;
        socket.ok("hello", json!({ "user": self.user })).await?;
        let mut due: BTreeSet<(Instant, usize)> = (1..=LIST).map(|id| (Instant::now(), id)).collect();
        let mut failures = [0_u32; LIST + 1];
        loop {
            let next = due.first().copied();
            let frame = tokio::select! {
                frame = socket.frame() => frame?,
                () = sleep_until(next.map_or_else(Instant::now, |(at, _)| at)), if next.is_some() => {
                    let (_, id) = due.pop_first().context("no request is due")?;
                    socket.send_text(&self.request(id).to_string()).await?;
                    continue;
                }
            };
            if let Some(index) = self.rooms.iter().position(|room| frame["moved"]["room"] == *room) {
                if self.joined.remove(&(index + 1)) {
                    self.counts.joined.fetch_sub(1, Ordering::Relaxed);
                    let spread_ms = frame["moved"]["retry_after_ms"].as_u64().unwrap_or_default();
                    due.insert((
                        Instant::now() + Duration::from_millis(self.rng.random_range(0..=spread_ms)),
                        index + 1,
                    ));
                }
            } else if let Some(id) = (1..=LIST).find(|id| frame["id"] == *id) {
                if let Some(error) = frame.get("error") {
                    self.counts
                        .refusals
                        .fetch_add((error["code"] == "rate_limited").into(), Ordering::Relaxed);
                    let backoff_ms = self.rng.random_range(0..(100_u64 << failures[id].min(6)).min(5_000));
                    let delay_ms = error["retry_after_ms"].as_u64().unwrap_or(backoff_ms);
                    due.insert((Instant::now() + Duration::from_millis(delay_ms), id));
                    failures[id] += 1;
                } else if id != LIST && self.joined.insert(id) {
                    self.counts.joined.fetch_add(1, Ordering::Relaxed);
                    failures[id] = 0;
                }
            }
        }
    }

    fn request(&self, id: usize) -> Value {
        match self.rooms.get(id - 1) {
            Some(room) => json!({ "id": id, "join": { "room": room, "presence": false } }),
            None => json!({ "id": id, "rooms": { "granted": true } }),
        }
    }
}
