//! The worker alone, for tests; a node starts itself as one. `app-worker figures` prints how fast it runs the clock of
//! examples/apps, and computes its view.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use roomkeeper_sandbox::{
    Event, Options, Outcome, Page, Program, Publish, Range, Rows, Run, Runner, Seen, View, run_worker,
};
use roomkeeper_types::{Access, AppCode, AppLimits, AppName, AppVersion, MessageId, Offset, Timestamp, Via};
use tokio::time::Instant;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    if std::env::args().nth(1).as_deref() == Some("figures") {
        return figures();
    }
    Ok(run_worker()?)
}

/// A room without rows: the worker knows those that it wrote.
struct NewRoom;

impl Rows for NewRoom {
    fn read(&self, _: Range) -> BoxFuture<'_, Option<Page>> {
        async { Some(Page::default()) }.boxed()
    }
}

#[tokio::main]
async fn figures() -> Result<()> {
    let program = Program::Process(roomkeeper_platform::own_program(), Vec::new());
    let workers = std::num::NonZeroUsize::MIN;
    let options =
        Options { program, workers, limits: AppLimits::default(), is_fresh: false, log: Arc::new(|_| {}) };
    let runner = Runner::start(options);
    let app: AppName = "clock".parse()?;
    let source = include_str!("../../../../examples/apps/clock.ts").to_owned();
    let code = AppCode { entry: "clock.ts".into(), files: BTreeMap::from([("clock.ts".into(), source)]) };
    for what in ["start a worker and load the clock", "load it again"] {
        let begun = Instant::now();
        runner.load(app.clone(), AppVersion(1), code.clone()).await??;
        println!("{what:34} {:8.1} ms", begun.elapsed().as_secs_f64() * 1_000.0);
    }

    // How many rooms publish at the same time, and how many events each has waiting.
    for (rooms, events) in [(1, 1), (64, 1), (1, 64), (64, 64)] {
        let begun = Instant::now();
        let clients =
            (0..rooms).map(|room| publish(&runner, &app, format!("clock:{rooms}-{events}-{room}"), events));
        let mut waits = Vec::new();
        for client in join_all(clients).await {
            waits.extend(client?);
        }
        waits.sort_unstable();
        let rate = (waits.len() * events) as f64 / begun.elapsed().as_secs_f64();
        let wait = |part: usize| waits[waits.len() * part / 100].as_micros();
        println!(
            "{rooms:2} rooms, {events:2} events at a time      {rate:8.0} events/s; a round trip takes {} µs (p50), {} µs (p99)",
            wait(50),
            wait(99)
        );
    }

    let (begun, views) = (Instant::now(), 5_000);
    for _ in 0..views {
        let (room, from) = ("clock:view".parse()?, "ann".parse()?);
        let (name, args) = ("since".into(), r#"{"day": 0}"#.into());
        let view = View { app: app.clone(), room, name, args, from, ran_last: None };
        let (Seen::Value { .. }, _) = runner.view(view, Arc::new(NewRoom)).await? else {
            return Err("no value".into());
        };
    }
    println!(
        "views, one at a time               {:8.0} views/s",
        f64::from(views) / begun.elapsed().as_secs_f64()
    );
    Ok(())
}

/// Starts and stops entries for two seconds. Returns how long each round trip took.
async fn publish(runner: &Runner, app: &AppName, room: String, events: usize) -> Result<Vec<Duration>> {
    let (mut next, mut at, mut waits) = (Offset::FIRST, 0_u64, Vec::new());
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(2) {
        let publishes = (0..events).map(|_| {
            at += 1;
            let (kind, entry) =
                if at % 2 == 1 { ("start", at / 2 % 100) } else { ("stop", (at - 1) / 2 % 100) };
            let data = format!(r#"{{"type":"{kind}","entry":"e{entry}","at":{at}}}"#).into();
            let id = MessageId(u128::from(at).to_be_bytes());
            let events = vec![Event::new(id, data)];
            Ok(Publish { from: "ann".parse()?, via: Via::Client, can_manage: false, events })
        });
        let publishes = publishes.collect::<Result<_>>()?;
        let run = Run {
            generation: 0,
            app: app.clone(),
            room: room.parse()?,
            access: Access::Token,
            next,
            is_settled: next == Offset::FIRST,
            ran_last: None,
            now: Timestamp(at),
            publishes,
        };
        let sent = Instant::now();
        for outcome in runner.run(run, Arc::new(NewRoom)).await? {
            let Outcome::Accepted(accepted) = outcome else { return Err(format!("{outcome:?}").into()) };
            next = accepted.next(next);
        }
        waits.push(sent.elapsed());
    }
    Ok(waits)
}
