//! `bench app`: the overhead of an app.
//!
//! The same events go to rooms with the time clock of `examples/apps` and to rooms without an app, interleaved so that
//! background load affects both alike. Throughput is measured at full speed, latency at a fixed rate.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, bail};
use clap::Args;
use roomkeeper_client::protocol::{Data, ErrorCode};
use roomkeeper_client::types::RoomName;
use roomkeeper_client::{Draft, Error, Room, message};
use serde::Serialize;

use super::publish::time_acks;
use super::{Bench, CommonArgs, Figures, Outcome, Target, WINDOW, all, each, run_in_rooms};
use crate::numbers;
use crate::publish::{FullSpeed, Payload, SIZE_MIN};
use crate::times::{Percentiles, Times, median};

/// The app that is measured.
pub(super) const APP: &str = "clock";

/// Flags of `bench app`.
#[derive(Debug, Args)]
pub(super) struct AppArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: AppLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct AppLoad {
    /// Number of rooms with the app, and of rooms without it; one socket each
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rooms: u32,
    /// Publishes in flight per socket, when measuring throughput
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u32).range(1..=16_384))]
    window: u32,
    /// Publishes per second when measuring latency; half of them go to the app
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: u32,
    /// Number of rounds
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    rounds: u32,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Compared {
    #[serde(flatten)]
    load: AppLoad,
    rounds_measured: Vec<Round>,
    /// Median of the rounds: events per second with the app, as a part of those without.
    speed_ratio: f64,
    /// Median of the rounds: by how much the median time to the answer is longer.
    slower_ms: f64,
}

#[derive(Debug, Serialize)]
struct Round {
    without: Measured,
    with: Measured,
}

/// One kind of room, at full speed and at the rate.
#[derive(Debug, Serialize)]
struct Measured {
    events_per_second: u64,
    latency_ms: Percentiles,
}

/// A room, and how many events it was sent.
#[derive(Clone)]
struct Clock {
    room: Room,
    events: Arc<AtomicU64>,
}

impl Clock {
    /// Starts an entry, or stops the one that runs.
    fn event(&self) -> Draft {
        let at = self.events.fetch_add(1, Ordering::Relaxed);
        let (entry, kind) = (at / 2, if at.is_multiple_of(2) { "start" } else { "stop" });
        message(Data::Json(format!(r#"{{"type":"{kind}","entry":"{entry:06}","at":{at}}}"#).into()))
    }
}

/// An event of a time clock's entry "a".
pub(super) fn entry(kind: &str, at: u128) -> Draft {
    message(Data::Json(format!(r#"{{"type":"{kind}","entry":"a","at":{at}}}"#).into()))
}

pub(super) async fn run(target: Target, AppArgs { common, load }: AppArgs) -> Result<Outcome> {
    run_in_rooms(target, &common, (load.rooms, WINDOW), async |bench| {
        let names = bench.names.iter().map(|name| format!("{APP}:{name}").parse());
        let clocks: Vec<RoomName> = names.collect::<Result<_, _>>()?;
        let compared = compare(bench, &common, load, &clocks).await;
        bench.delete(&clocks).await;
        compared
    })
    .await
}

async fn compare(bench: &Bench, common: &CommonArgs, load: AppLoad, clocks: &[RoomName]) -> Result<Compared> {
    let without = open(bench, &bench.names).await?;
    let with = open(bench, clocks).await?;
    ensure_app_is_deployed(&with[0].room).await?;
    let mut rounds = Vec::new();
    for round in 0..load.rounds as usize {
        rounds.push(measure(common, load, round, [&without, &with]).await?);
    }
    let speed =
        |round: &Round| round.with.events_per_second as f64 / round.without.events_per_second.max(1) as f64;
    let slower = |round: &Round| round.with.latency_ms.p50 - round.without.latency_ms.p50;
    let (speed_ratio, slower_ms) = (median(rounds.iter().map(speed)), median(rounds.iter().map(slower)));
    Ok(Compared { load, rounds_measured: rounds, speed_ratio, slower_ms })
}

async fn open(bench: &Bench, names: &[RoomName]) -> Result<Vec<Clock>, Error> {
    all(names.iter().map(|name| async move {
        let room = bench.client.room(name.clone());
        room.connect().await?;
        Ok(Clock { room, events: Arc::default() })
    }))
    .await
}

/// A time clock refuses to start twice; a room without an app takes anything, and would be measured as one with it.
pub(super) async fn ensure_app_is_deployed(clock: &Room) -> Result<()> {
    let start = |entry| message(Data::Json(format!(r#"{{"type":"start","entry":"{entry}","at":0}}"#).into()));
    match clock.publish(vec![start("a"), start("b")]).await {
        Err(error) if error.code() == Some(ErrorCode::Invalid) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => bail!(
            "the rooms `{APP}:…` have no app here: deploy it with `roomkeeper app deploy examples/apps/{APP}.ts`"
        ),
    }
}

/// Which kind of room has this turn: 0 without an app, 1 with it. The order is 0 1 1 0, so that each kind follows the other as
/// often as itself. With 0 1 0 1 at 500/s, each would also keep its own phase to a kernel that ticks at 250 Hz.
fn kind_of(turn: usize) -> usize {
    [0, 1, 1, 0][turn % 4]
}

async fn measure(common: &CommonArgs, load: AppLoad, round: usize, kinds: [&[Clock]; 2]) -> Result<Round> {
    let mut speeds = [0; 2];
    for kind in [2 * round, 2 * round + 1].map(kind_of) {
        speeds[kind] = full_speed(common, load, kinds[kind]).await?;
    }
    let clocks: Vec<&Clock> =
        (0..2 * load.rooms as usize).map(|turn| &kinds[kind_of(turn)][turn / 2]).collect();
    let rooms = clocks.iter().map(|clock| clock.room.clone()).collect();
    let mut times = [Times::default(), Times::default()];
    let measured = time_acks(rooms, common.span(), load.rate, |turn| clocks[turn].event()).await?;
    for (turn, room) in measured.iter().enumerate() {
        times[kind_of(turn)].add(room);
    }
    let [without, with] = [0, 1]
        .map(|kind| Measured { events_per_second: speeds[kind], latency_ms: times[kind].percentiles() });
    Ok(Round { without, with })
}

/// Events per second.
async fn full_speed(common: &CommonArgs, load: AppLoad, clocks: &[Clock]) -> Result<u64> {
    let (payload, window, span) = (Payload::new(SIZE_MIN), load.window as usize, common.span());
    let speed = FullSpeed { payload, window, batch: 1, span };
    let (rooms, clocks) = (clocks.iter().map(|clock| clock.room.clone()), Arc::<[Clock]>::from(clocks));
    let acked = speed.publish_to_all(rooms, move |index| clocks[index].event()).await?;
    Ok(numbers::rate(acked.messages, common.duration))
}

impl Figures for Compared {
    const NAME: &'static str = "app";

    fn settings(&self) -> String {
        let AppLoad { rooms, window, rate, rounds } = self.load;
        format!("{rooms} rooms, window {window}, {rate} events/s for the time to the answer, {rounds} rounds")
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let rounds = &self.rounds_measured;
        let speed = |measured: &Measured| numbers::grouped(measured.events_per_second);
        let time = |measured: &Measured| format!("{:.2}", measured.latency_ms.p50);
        vec![
            ("events/s without an app", each(rounds, |round| speed(&round.without))),
            ("events/s with the app", each(rounds, |round| speed(&round.with))),
            ("ratio of the two, median", format!("{:.2}", self.speed_ratio)),
            ("to the answer without an app, p50 ms", each(rounds, |round| time(&round.without))),
            ("to the answer with the app, p50 ms", each(rounds, |round| time(&round.with))),
            ("longer by, median", format!("{:.2} ms", self.slower_ms)),
        ]
    }
}
