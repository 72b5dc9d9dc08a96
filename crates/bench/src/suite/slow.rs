//! `bench slow`: the cost of slow subscribers to the other subscribers and to the server.
//!
//! Messages are published at a fixed rate. Rounds alternate between fast subscribers alone and fast with slow ones, which read a
//! fraction of the rate. The slow ones start at the beginning of a log too long for any buffer, so the server sees backpressure from
//! the start and serves them from the log. A round begins once their buffers are full. Latency counts from when a message was due.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use futures::StreamExt;
use roomkeeper_client::protocol::From;
use roomkeeper_client::types::Offset;
use roomkeeper_client::{Client, ClientConfig, Error, Event, Room, Subscription};
use serde::Serialize;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::nodes::{Nodes, Peak, grown, mib};
use super::subscribers::{Subscribers, publish_at};
use super::{Bench, CommonArgs, Figures, Outcome, SizeArgs, Target, WINDOW, all, each, run_in_rooms};
use crate::numbers;
use crate::publish::{Payload, Span, fill};
use crate::times::{Percentiles, median};

/// Messages of a publish that fills the log.
const FILL_BATCH: u64 = 500;
/// The slow ones are full when no page of the log was read for them for so long.
const FULL_AFTER: Duration = Duration::from_secs(1);

/// Flags of `bench slow`.
#[derive(Debug, Args)]
pub(super) struct SlowArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: SlowLoad,
    /// Rounds of each kind
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Number of messages by which the slow subscribers start behind
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u32).range(1..))]
    behind: u32,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct SlowLoad {
    /// Subscribers of the room, each with a socket
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(2..=10_000))]
    subscribers: u32,
    /// How many of the subscribers are slow
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    slow: u32,
    /// Fraction of the rate that slow subscribers read; 0: they read nothing
    #[arg(long, default_value_t = 0.1)]
    share: f64,
    /// Messages per second
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    #[command(flatten)]
    #[serde(flatten)]
    size: SizeArgs,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Slow {
    #[serde(flatten)]
    load: SlowLoad,
    without: Vec<Round>,
    with: Vec<Round>,
    /// Medians of the fast ones' p99.
    without_p99_ms: f64,
    with_p99_ms: f64,
    ratio: f64,
    /// Of the node that took most, at any moment of a round of that kind.
    without_peak_bytes: u64,
    with_peak_bytes: u64,
}

/// What was measured in one round.
#[derive(Debug, Clone, Copy, Serialize)]
struct Round {
    /// From when a message was due to its delivery to a fast subscriber.
    latency_ms: Percentiles,
    published: u64,
    /// What each of the slow ones has read on average; 0 without them.
    read_slowly: u64,
    /// Messages that the slow one which is furthest along is behind.
    behind: u64,
    /// How many of these each has in buffers on its way, when the round begins.
    in_buffers: u64,
    peak_bytes: u64,
}

pub(super) async fn run(target: Target, args: SlowArgs) -> Result<Outcome> {
    let SlowLoad { subscribers, slow, share, .. } = args.load;
    ensure!(slow < subscribers, "--slow ({slow}) must be less than --subscribers ({subscribers})");
    ensure!((0.0..1.0).contains(&share), "--share must be at least 0 and less than 1");
    run_in_rooms(target, &args.common, (1, WINDOW), async |bench| measure(bench, &args).await).await
}

async fn measure(bench: &Bench, args: &SlowArgs) -> Result<Slow> {
    let (load, publisher, payload) = (args.load, bench.room(0), args.load.size.payload());
    fill(&publisher, args.behind.into(), FILL_BATCH, || payload.message()).await?;

    let mut clients = Clients {
        publisher,
        payload,
        // It holds as little as it can.
        slowly: Client::new(ClientConfig { buffer: 1, ..bench.client.config().clone() })?,
        fast: Subscribers::join(bench, 0, load.subscribers - load.slow).await?,
        nodes: Arc::new(Nodes::of(&bench.target)?),
    };
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..args.rounds {
        without.push(clients.round(args, Vec::new()).await?);
        let (slow, in_buffers) = clients.join_slowly(bench, args).await?;
        with.push(Round { in_buffers, ..clients.round(args, slow).await? });
    }
    let reconnects = clients.slowly.metrics().counts().reconnects;
    ensure!(reconnects == 0, "slow subscribers were cut off {reconnects} times");
    let p99 = |rounds: &[Round]| median(rounds.iter().map(|round| round.latency_ms.p99));
    let peak = |rounds: &[Round]| rounds.iter().map(|round| round.peak_bytes).max().unwrap_or_default();
    Ok(Slow {
        load,
        without_p99_ms: p99(&without),
        with_p99_ms: p99(&with),
        ratio: p99(&with) / p99(&without),
        without_peak_bytes: peak(&without),
        with_peak_bytes: peak(&with),
        without,
        with,
    })
}

/// The subscribers that stay for every round.
struct Clients {
    publisher: Room,
    payload: Payload,
    /// Who the slow ones are.
    slowly: Client,
    fast: Subscribers,
    nodes: Arc<Nodes>,
}

impl Clients {
    /// Subscribers at the beginning of the log that read nothing yet, and have what the buffers on their way hold: so
    /// many messages each.
    async fn join_slowly(&self, bench: &Bench, args: &SlowArgs) -> Result<(Vec<Subscription>, u64)> {
        let before = self.nodes.read().await?;
        let join = |_| async { bench.room_of(&self.slowly, 0).subscribe(From::Beginning).await };
        let joined = all((0..args.load.slow).map(join)).await?;
        let mut last = self.nodes.read().await?;
        loop {
            sleep(FULL_AFTER).await;
            let now = self.nodes.read().await?;
            if grown(&last, &now, |reading| reading.log_pages) == 0 {
                let held = grown(&before, &now, |reading| reading.delivered) / u64::from(args.load.slow);
                // Else they would not be slow for the server.
                ensure!(held < u64::from(args.behind), "the buffers hold {held} messages: raise --behind");
                return Ok((joined, held));
            }
            last = now;
        }
    }

    /// Publishes at the rate until the span is over, and times the deliveries to the fast ones.
    async fn round(&mut self, args: &SlowArgs, slow: Vec<Subscription>) -> Result<Round> {
        let span = args.common.span();
        let peak = Peak::watch(self.nodes.clone());
        let pace = (args.load.share > 0.0).then(|| 1.0 / (f64::from(args.load.rate) * args.load.share));
        let slow: Vec<JoinHandle<_>> = slow
            .into_iter()
            .map(|subscription| tokio::spawn(read_slowly(subscription, pace, span)))
            .collect();
        let publishing =
            publish_at(&self.publisher, args.load.rate, span, |at| vec![self.payload.made_at(at)]);
        let ((published, head), received) =
            self.fast.read_during(&self.payload, span, usize::MAX, publishing).await?;

        let (mut read, mut furthest, readers) = (0, Offset(0), slow.len() as u64);
        for reader in slow {
            let position = reader.await??;
            read += position.get();
            furthest = furthest.max(position);
        }
        let behind = if readers > 0 { head.get() - furthest.get() } else { 0 };
        Ok(Round {
            latency_ms: received.times.percentiles(),
            published,
            read_slowly: read / readers.max(1),
            behind,
            in_buffers: 0,
            peak_bytes: peak.end().await?,
        })
    }
}

/// Reads a message each `pace` seconds, or nothing, until the span is over; the last offset read.
async fn read_slowly(mut subscription: Subscription, pace: Option<f64>, span: Span) -> Result<Offset, Error> {
    let mut last = Offset(0);
    let mut over = std::pin::pin!(span.over());
    let Some(pace) = pace else {
        over.await;
        return Ok(last);
    };
    loop {
        let event = tokio::select! {
            event = subscription.next() => event,
            () = &mut over => return Ok(last),
        };
        let Some(event) = event else { return Err(Error::Stopped) };
        if let Event::Items(items) = event? {
            last = items.last().map_or(last, |item| item.offset);
            tokio::select! {
                () = sleep(Duration::from_secs_f64(pace * items.len() as f64)) => {}
                () = &mut over => return Ok(last),
            }
        }
    }
}

impl Figures for Slow {
    const NAME: &'static str = "slow";

    fn settings(&self) -> String {
        let SlowLoad { subscribers, slow, share, rate, size: SizeArgs { size } } = self.load;
        format!(
            "1 room, {subscribers} subscribers of which {slow} read {share} of {rate} messages/s, {size} B, {} rounds",
            self.with.len()
        )
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let p99 = |rounds: &[Round]| each(rounds, |round| format!("{:.2}", round.latency_ms.p99));
        let line = |median: f64, rounds: &[Round], peak| {
            let (p99, peak) = (p99(rounds), mib(peak));
            format!("p99 {median:.2} ms (rounds: {p99}); memory of a node at most {peak:.1} MiB")
        };
        let read =
            |round: &Round| format!("{} read, {} behind", round.read_slowly, numbers::grouped(round.behind));
        vec![
            ("without", line(self.without_p99_ms, &self.without, self.without_peak_bytes)),
            ("with", line(self.with_p99_ms, &self.with, self.with_peak_bytes)),
            ("ratio", format!("{:.2}", self.ratio)),
            ("slow ones", each(&self.with, read)),
        ]
    }
}
