//! `bench view`: the latency of a view change, compared with that of a message to as many subscribers.
//!
//! Rounds take turns. Messages go to a room without an app, changes to a time clock whose running entry everybody watches: each change
//! stops the entry and starts it again, at the time at which it was due.

use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::Args;
use roomkeeper_client::types::RoomName;
use roomkeeper_client::{ViewSnapshot, ViewStatus};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use super::app::{APP, ensure_app_is_deployed, entry};
use super::subscribers::{Subscribers, publish_at};
use super::{Bench, CommonArgs, Figures, Outcome, Target, WINDOW, all, each, run_in_rooms};
use crate::publish::{Payload, SIZE_MIN, Span};
use crate::times::{Percentiles, Times, median};

/// Later than every entry began: the view shows only the one that runs.
const DAY: &str = r#"{"day":9007199254740991}"#;

/// Flags of `bench view`.
#[derive(Debug, Args)]
pub(super) struct ViewArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: ViewLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct ViewLoad {
    /// Number of view watchers, and of subscribers to compare with; one socket each
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=7_500))]
    watchers: u32,
    /// Changes, or messages, per second
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    rate: u32,
    /// Rounds of each kind
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Watched {
    #[serde(flatten)]
    load: ViewLoad,
    /// From when a message was due to each delivery, by round.
    messages_ms: Vec<Percentiles>,
    /// From when a change was due to each value that shows it, by round.
    changes_ms: Vec<Percentiles>,
    /// The changes of all rounds that watchers were shown, as a part of those that were made. Slow ones are shown the newest value only.
    shown: f64,
    /// The 99th percentile of changes, median of the rounds, as a multiple of that of messages.
    ratio: f64,
}

pub(super) async fn run(target: Target, ViewArgs { common, load }: ViewArgs) -> Result<Outcome> {
    run_in_rooms(target, &common, (1, WINDOW), async |bench| {
        let clock: RoomName = format!("{APP}:{}", bench.names[0]).parse()?;
        let watched = compare(bench, &common, load, &clock).await;
        bench.delete(&[clock]).await;
        watched
    })
    .await
}

async fn compare(bench: &Bench, common: &CommonArgs, load: ViewLoad, clock: &RoomName) -> Result<Watched> {
    let (plain, room) = (bench.room(0), bench.client.room(clock.clone()));
    ensure_app_is_deployed(&room).await?;
    let (start, payload) = (Instant::now(), Payload::new(SIZE_MIN));
    room.publish(vec![entry("start", 0)]).await?;
    let mut subscribers = Subscribers::join(bench, 0, load.watchers).await?;
    // A node serves only so many connections of one user.
    let watching = bench.client.as_user("bench-watch".parse()?);
    let watch = || async { watching.room(clock.clone()).watch("since", Some(Bytes::from(DAY))).await };
    let mut views = all((0..load.watchers).map(|_| watch())).await?;

    let (mut messages_ms, mut changes_ms, mut made) = (Vec::new(), Vec::new(), 0);
    for _ in 0..load.rounds {
        let span = common.span();
        let publishing = publish_at(&plain, load.rate, span, |at| vec![payload.made_at(at)]);
        let (_, received) = subscribers.read_during(&payload, span, usize::MAX, publishing).await?;
        messages_ms.push(received.times.percentiles());

        let span = common.span();
        let looking: Vec<_> = views.drain(..).map(|view| tokio::spawn(look(view, start, span))).collect();
        let change = |at: Instant| {
            made += u64::from(span.contains(at));
            let micros = at.saturating_duration_since(start).as_micros();
            vec![entry("stop", micros), entry("start", micros)]
        };
        publish_at(&room, load.rate, span, change).await?;
        let mut times = Times::default();
        for looker in looking {
            let (view, seen) = looker.await??;
            views.push(view);
            times.add(&seen);
        }
        changes_ms.push(times.percentiles());
    }
    let p99 = |rounds: &[Percentiles]| median(rounds.iter().map(|round| round.p99));
    let shown = changes_ms.iter().map(|round| round.count).sum::<u64>() as f64;
    Ok(Watched {
        load,
        shown: shown / (made * u64::from(load.watchers)).max(1) as f64,
        ratio: p99(&changes_ms) / p99(&messages_ms),
        messages_ms,
        changes_ms,
    })
}

/// Looks at a view until the span is over. Returns how old each value was that came within it.
async fn look(
    mut view: watch::Receiver<ViewSnapshot>,
    start: Instant,
    span: Span,
) -> Result<(watch::Receiver<ViewSnapshot>, Times)> {
    let mut times = Times::default();
    let mut over = pin!(span.over());
    loop {
        tokio::select! {
            changed = view.changed() => changed.context("a watch ended")?,
            () = &mut over => return Ok((view, times)),
        }
        let ViewSnapshot { value, status } = view.borrow_and_update().clone();
        if matches!(status, ViewStatus::Live) && span.contains(Instant::now()) {
            let made: Vec<(String, Entry)> = serde_json::from_slice(&value)?;
            let made = made.first().context("the view shows no entry")?.1.from;
            times.record(start.elapsed().saturating_sub(Duration::from_micros(made)));
        }
    }
}

/// As the time clock shows it.
#[derive(Deserialize)]
struct Entry {
    from: u64,
}

impl Figures for Watched {
    const NAME: &'static str = "view";

    fn settings(&self) -> String {
        let ViewLoad { watchers, rate, rounds } = self.load;
        format!("{watchers} watchers, {rate} changes/s, {rounds} rounds")
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let rounds =
            |rounds: &[Percentiles]| each(rounds, |round| format!("{:.2} / {:.2}", round.p50, round.p99));
        vec![
            ("a message, p50 / p99 ms", rounds(&self.messages_ms)),
            ("a change, p50 / p99 ms", rounds(&self.changes_ms)),
            ("changes that were shown", format!("{:.1} %", 100.0 * self.shown)),
            ("ratio of the p99, median", format!("{:.2}", self.ratio)),
        ]
    }
}
