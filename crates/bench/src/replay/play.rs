//! Plays one log into its room: line after line, each by its nick's own client, with a bar that shows how far it is.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use roomkeeper_client::protocol::From;
use roomkeeper_client::types::{Offset, RoomName, UserId};
use roomkeeper_client::{Client, Counts, Error, PublishTicket, Room, SubscribeOptions, Subscription};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use super::log::{LogFile, message};
use crate::numbers;

/// How fast a log is played.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Pace {
    /// Each line as soon as the one before is acked.
    AsAcked,
    /// This many times faster than the original conversation.
    Times(f64),
}

/// Publishes every line. A line goes out once the lines of other nicks before it are acked, so that the room
/// gets them in the log's order; lines of one nick in a row follow each other without waiting, as one socket
/// keeps them in order.
///
/// Returns the offset of every line's ack.
///
/// # Errors
/// A join or publish that failed for good, or had no answer within the client's deadline.
pub(super) async fn play(
    log: &LogFile,
    nicks: &mut Nicks<'_>,
    pace: Pace,
    progress: &Progress,
) -> Result<Vec<Option<Offset>>, Error> {
    let mut acks = Vec::with_capacity(log.len() as usize);
    let mut pending: VecDeque<PublishTicket> = VecDeque::new();
    let mut speaking: Option<&UserId> = None;
    let clock = Clock::start(log, pace);
    for number in 0..log.len() {
        let (Some(line), Some(nick)) = (log.line(number), log.nick(number)) else { break };
        if let Some(at) = clock.due(log.second(number)) {
            sleep_until(at).await;
        }
        if speaking.replace(nick).is_some_and(|last| last != nick) {
            settle(&mut pending, &mut acks, progress).await?;
        }
        let room = nicks.of(nick).await?;
        pending.push_back(room.publish_pipelined(vec![message(log.ids, number, line)]).await?);
    }
    settle(&mut pending, &mut acks, progress).await?;
    Ok(acks)
}

/// Waits for the answers of all that is on its way.
async fn settle(
    pending: &mut VecDeque<PublishTicket>,
    acks: &mut Vec<Option<Offset>>,
    progress: &Progress,
) -> Result<(), Error> {
    while let Some(ticket) = pending.pop_front() {
        let ok = ticket.await?;
        acks.push(ok.offsets.first().copied());
        progress.acked();
    }
    Ok(())
}

/// When a line is due.
struct Clock {
    start: Instant,
    /// The first time that the log names.
    first: u32,
    pace: Pace,
}

impl Clock {
    fn start(log: &LogFile, pace: Pace) -> Self {
        let first = (0..log.len()).find_map(|number| log.second(number)).unwrap_or(0);
        Self { start: Instant::now(), first, pace }
    }

    /// `None`: at once.
    fn due(&self, second: Option<u32>) -> Option<Instant> {
        let Pace::Times(speed) = self.pace else { return None };
        let since = f64::from(second?.saturating_sub(self.first));
        Some(self.start + Duration::from_secs_f64(since / speed))
    }
}

/// At most `limit` nicks of a room are connected at a time: the one that has been quiet the longest hangs up
/// for the next. A real channel has hundreds of nicks, and a process a limit of sockets.
pub(super) struct Nicks<'a> {
    client: &'a Client,
    room: RoomName,
    limit: usize,
    /// Whether each joins the room, and so is a member of it for as long as it is connected.
    join: bool,
    open: HashMap<UserId, Speaker>,
    /// Lines spoken so far.
    clock: u64,
}

struct Speaker {
    room: Room,
    /// Of one that has joined. Nobody reads it: what it is sent beyond one message waits at the server.
    _joined: Option<Subscription>,
    last_spoken: u64,
}

impl<'a> Nicks<'a> {
    pub(super) fn new(client: &'a Client, room: RoomName, limit: usize) -> Self {
        Self { client, room, limit: limit.max(1), join: false, open: HashMap::new(), clock: 0 }
    }

    /// Makes every speaker join the room when it first speaks.
    pub(super) fn that_join(self) -> Self {
        Self { join: true, ..self }
    }

    /// The nick's client. Closes another one if there are too many; that one must have no unanswered lines.
    ///
    /// # Errors
    /// It cannot join.
    pub(super) async fn of(&mut self, nick: &UserId) -> Result<&Room, Error> {
        self.clock += 1;
        if !self.open.contains_key(nick) && self.open.len() >= self.limit {
            let quietest = self.open.iter().min_by_key(|(_, speaker)| speaker.last_spoken);
            if let Some(quietest) = quietest.map(|(nick, _)| nick.clone()) {
                self.open.remove(&quietest);
            }
        }
        let speaker = match self.open.entry(nick.clone()) {
            Entry::Occupied(speaker) => speaker.into_mut(),
            Entry::Vacant(free) => {
                let room = self.client.as_user(nick.clone()).room(self.room.clone());
                let options = SubscribeOptions { credit: Some(1), ..From::Latest.into() };
                let joined = if self.join { Some(room.subscribe(options).await?) } else { None };
                free.insert(Speaker { room, _joined: joined, last_spoken: 0 })
            }
        };
        speaker.last_spoken = self.clock;
        Ok(&speaker.room)
    }
}

/// Between two looks at the counters.
const REFRESH: Duration = Duration::from_millis(250);

/// Counts acks, and shows them where standard error is a terminal.
pub(super) struct Progress {
    acked: AtomicU64,
    rooms_done: AtomicU64,
    rooms: u64,
    started: Instant,
    bar: ProgressBar,
}

impl Progress {
    pub(super) fn new(lines: u64, rooms: u64, visible: bool) -> Self {
        let bar = if visible { ProgressBar::new(lines) } else { ProgressBar::hidden() };
        if let Ok(style) = ProgressStyle::with_template("{bar:32} {pos}/{len} lines  {msg}") {
            bar.set_style(style);
        }
        let zero = AtomicU64::default;
        Self { acked: zero(), rooms_done: zero(), rooms, started: Instant::now(), bar }
    }

    /// A line was acked.
    pub(super) fn acked(&self) {
        self.acked.fetch_add(1, Ordering::Relaxed);
    }

    /// A room was played and read back.
    pub(super) fn room_done(&self) {
        self.rooms_done.fetch_add(1, Ordering::Relaxed);
    }

    /// Lines acked so far.
    pub(super) fn total(&self) -> u64 {
        self.acked.load(Ordering::Relaxed)
    }

    /// Redraws the bar until it is dropped.
    pub(super) async fn draw(&self, client: &Client) -> ! {
        let mut tick = interval(REFRESH);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut last, mut last_at) = (0, self.started);
        loop {
            tick.tick().await;
            let (now, acked) = (Instant::now(), self.total());
            let speed = numbers::rate(acked - last, now - last_at);
            (last, last_at) = (acked, now);
            self.bar.set_position(acked);
            self.bar.set_message(self.words(speed, client.metrics().counts()));
        }
    }

    /// Takes the bar off the screen.
    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
    }

    fn words(&self, speed: u64, counts: Counts) -> String {
        format!(
            "{} acks/s, {}/{} rooms, {}",
            numbers::grouped(speed),
            self.rooms_done.load(Ordering::Relaxed),
            self.rooms,
            numbers::count(counts.reconnects, "reconnect")
        )
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::ClientConfig;

    use super::*;

    #[tokio::test]
    async fn line_is_due_when_it_was_spoken_divided_by_the_speed() {
        let log =
            LogFile::new(b"=== x\n[09:10] <a> x\n[09:20] <a> y\n".to_vec(), "r".parse().unwrap()).unwrap();
        let clock = Clock::start(&log, Pace::Times(60.0));
        let due: Vec<Option<Duration>> =
            (0..3).map(|n| clock.due(log.second(n)).map(|at| at - clock.start)).collect();
        assert_eq!(due, [None, Some(Duration::ZERO), Some(Duration::from_secs(10))]);
        assert_eq!(Clock::start(&log, Pace::AsAcked).due(log.second(2)), None);
    }

    #[tokio::test]
    async fn nick_beyond_the_limit_replaces_the_quietest() {
        let client = Client::new(ClientConfig::new(["http://127.0.0.1:9"])).unwrap();
        let mut nicks = Nicks::new(&client, "r".parse().unwrap(), 2);
        let [ann, bob, cid] = ["ann", "bob", "cid"].map(|nick| nick.parse::<UserId>().unwrap());
        for nick in [&ann, &bob, &ann, &cid] {
            nicks.of(nick).await.unwrap();
        }
        let mut open: Vec<&str> = nicks.open.keys().map(UserId::as_str).collect();
        open.sort_unstable();
        assert_eq!(open, ["ann", "cid"]);
    }
}
