//! Plays chat logs into live rooms, then verifies that each room matches its log.
//!
//! Each file is one room and each line one message, so the two can be compared byte by byte. `log` turns files into messages, `play`
//! publishes them, `compare` checks what is read back, `presence` checks the members, and `report` sums up.

mod compare;
mod log;
mod play;
mod presence;
mod report;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use futures::StreamExt;
use futures::stream;
use roomkeeper_client::protocol::From;
use roomkeeper_client::types::UserId;
use roomkeeper_client::{Client, ClientConfig, Error, Route};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use self::log::{LogFile, rooms_for};
use crate::follow::{Follower, Reader};
use crate::read_back::{Replicas, copies, read_log};
use crate::{CodecArg, numbers, unique_prefix};
use compare::{Comparer, Differences, check_acks};
use play::{Nicks, Pace, Progress, play};
use presence::PresenceCheck;
pub use report::Report;
use report::RoomReport;

/// Flags of `replay`.
#[derive(Debug, Args)]
pub struct Options {
    /// Speed relative to the original chat; by default as fast as the cluster acks
    #[arg(long, value_name = "X", value_parser = parse_speed)]
    speed: Option<f64>,
    /// Subscribers per room, each connected to a random node
    #[arg(long, default_value_t = 3, value_name = "N")]
    subscribers: usize,
    /// Rooms played at the same time
    #[arg(long, default_value_t = 8, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    parallel: u16,
    /// Maximum number of sockets open for nicks, across all rooms
    #[arg(long, default_value_t = 512, value_name = "N")]
    sockets: usize,
    /// Make each nick join when it first speaks and stay to the end, then compare the members with the log's speakers. --sockets
    /// then limits how many rooms play at once
    #[arg(long)]
    presence: bool,
    /// Prefix of the room names. Reusing a prefix plays into the same rooms and stores no duplicates [default: a new prefix]
    #[arg(long, value_name = "PREFIX")]
    room_prefix: Option<String>,
    /// Timeout for a line's ack, and for the replicas to converge
    #[arg(long, default_value = "60s", value_name = "TIME", value_parser = humantime::parse_duration)]
    patience: Duration,
    /// Subprotocol of the sockets
    #[arg(long, value_enum, default_value = "json")]
    codec: CodecArg,
}

/// Chat logs that are loaded and ready to play.
#[derive(Debug)]
pub struct Replay {
    args: Options,
    prefix: String,
    logs: Vec<Arc<LogFile>>,
}

impl Replay {
    /// Reads the logs. With a `sender`, every line is expected from that user instead of its nick.
    ///
    /// # Errors
    /// A file is unreadable, or its name is not usable as a room name.
    pub fn load(files: &[PathBuf], sender: Option<&UserId>, args: Options) -> Result<Self> {
        let prefix = args.room_prefix.clone().unwrap_or_else(|| unique_prefix("replay"));
        let read =
            |(path, room): (&PathBuf, _)| Ok(Arc::new(LogFile::read(path, room)?.sent_by(sender.cloned())));
        let logs = files.iter().zip(rooms_for(files, &prefix)?).map(read).collect::<Result<_>>()?;
        Ok(Self { args, prefix, logs })
    }

    fn lines(&self) -> u64 {
        self.logs.iter().map(|log| u64::from(log.len())).sum()
    }

    /// One line that says what will be played.
    #[must_use]
    pub fn announcement(&self) -> String {
        let (lines, logs) =
            (numbers::count(self.lines(), "line"), numbers::count(self.logs.len() as u64, "log"));
        format!("Playing {lines} of {logs} into rooms {}.*", self.prefix)
    }

    /// Plays the logs and compares the rooms with them. Failures of single rooms are part of the report.
    ///
    /// # Errors
    /// The client settings are invalid.
    pub async fn play(&self, config: ClientConfig, show_progress: bool) -> Result<Report, Error> {
        let Self { args, logs, .. } = self;
        let (user, codec) = ("replay".parse().ok(), args.codec.into());
        let client = Client::new(ClientConfig {
            user,
            codec,
            deadline: args.patience,
            route: Route::Redirect,
            ..config
        })?;
        let progress = Progress::new(self.lines(), logs.len() as u64, show_progress);
        let sockets = Sockets::new(args);
        let start = Instant::now();
        let playing = stream::iter(logs)
            .map(|log| play_room(log, &client, args, (&sockets, &progress)))
            .buffered(args.parallel.into())
            .collect::<Vec<_>>();
        let played = tokio::select! {
            played = playing => played,
            never = progress.draw(&client) => never,
        };
        let time = start.elapsed();
        progress.finish();

        // All rooms share one deadline, so a dead node delays the run once, not once per room.
        let deadline = Instant::now() + args.patience;
        let reports = stream::iter(played).map(|report| with_replicas(report, &client, deadline));
        Ok(Report::new(reports.buffered(16).collect().await, time, client.metrics().counts()))
    }
}

/// Plays one room while its subscribers watch, then reads it back.
async fn play_room(
    log: &Arc<LogFile>,
    client: &Client,
    args: &Options,
    (sockets, progress): (&Sockets, &Progress),
) -> RoomReport {
    let mut report = RoomReport {
        room: log.room.clone(),
        lines: log.len().into(),
        nicks: log.nicks.len() as u64,
        acked: 0,
        next: None,
        history: Differences::default(),
        subscribers: Vec::new(),
        members: None,
        replicas: None,
        error: None,
    };
    let budget = sockets.take(log).await;
    if let Err(error) = fill_in(&mut report, log, client, args, (budget.limit, progress)).await {
        report.error = Some(error.to_string());
    }
    progress.room_done();
    report
}

async fn fill_in(
    report: &mut RoomReport,
    log: &Arc<LogFile>,
    client: &Client,
    args: &Options,
    (sockets, progress): (usize, &Progress),
) -> Result<(), Error> {
    let presence =
        if args.presence { Some(PresenceCheck::join(client, log.room.clone()).await?) } else { None };
    let mut watchers = Vec::new();
    for _ in 0..args.subscribers {
        // A socket of its own, which starts at a random node.
        let subscription = client.room(log.room.clone()).subscribe(From::Beginning).await?;
        watchers.push(Follower::start(subscription, Comparer::new(log)));
    }
    let pace = args.speed.map_or(Pace::AsAcked, Pace::Times);
    let mut nicks = Nicks::new(client, log.room.clone(), sockets);
    if args.presence {
        nicks = nicks.that_join();
    }
    let acks = play(log, &mut nicks, pace, progress).await?;
    report.acked = acks.iter().flatten().count() as u64;
    let mut history = Comparer::new(log);
    let next = read_log(&client.room(log.room.clone()), |items| history.take(items)).await?;
    report.next = Some(next);
    report.history = history.finish();
    report.history.add(&check_acks(&acks));
    for watcher in watchers {
        report.subscribers.push(watcher.finish(next, args.patience).await?.finish());
    }
    if let Some(presence) = presence {
        report.members = Some(presence.compare(log.senders(), nicks, args.patience).await?);
    }
    Ok(())
}

/// The sockets of all rooms' nicks.
struct Sockets {
    /// For one room, where nicks hang up for each other.
    per_room: usize,
    /// Where each nick keeps its own connection: the total over all rooms, and the number that the largest room needs.
    all: Option<(Semaphore, u32)>,
}

/// What a room may have of them, for as long as this is kept.
struct SocketBudget<'s> {
    limit: usize,
    _permit: Option<SemaphorePermit<'s>>,
}

impl Sockets {
    fn new(args: &Options) -> Self {
        let all = u32::try_from(args.sockets).unwrap_or(u32::MAX).clamp(1, 1 << 20);
        let all = args.presence.then(|| (Semaphore::new(all as usize), all));
        Self { per_room: args.sockets / usize::from(args.parallel), all }
    }

    async fn take(&self, log: &LogFile) -> SocketBudget<'_> {
        let Some((semaphore, all)) = &self.all else {
            return SocketBudget { limit: self.per_room, _permit: None };
        };
        let limit = log.nicks.len();
        let permits = u32::try_from(limit).unwrap_or(u32::MAX).min(*all);
        // Nobody closes it.
        SocketBudget { limit, _permit: semaphore.acquire_many(permits).await.ok() }
    }
}

/// Adds what the replicas of a room that could be read have.
async fn with_replicas(report: RoomReport, client: &Client, deadline: Instant) -> RoomReport {
    match report.next {
        Some(next) if report.error.is_none() => {
            let replicas = match copies(client, &report.room, next, deadline).await {
                Ok(copies) => Replicas::of(next, &copies),
                Err(error) => Replicas { expected: 0, equal: 0, first: Some(error.to_string()) },
            };
            RoomReport { replicas: Some(replicas), ..report }
        }
        _ => report,
    }
}

fn parse_speed(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(speed) if f64::is_finite(speed) && speed > 0.0 => Ok(speed),
        _ => Err("expected a number above 0, such as 60".to_owned()),
    }
}
