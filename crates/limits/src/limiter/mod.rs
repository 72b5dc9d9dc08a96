//! The limits of the settings: rates of a connection, a user and a room, and the connections of a user.
//!
//! A command that exceeds a rate is refused with `rate_limited`, which says when to try again. The client is not
//! disconnected. The rate of a room is kept by its owner, those of a connection and its user by the node that the
//! client is connected to.

mod admission;
mod connections;
mod counts;
mod files;
mod messages;
mod replies;
mod starts;
mod transfers;
mod work;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use roomkeeper_fair::{Bucket, Buckets, CurrentRate, Mutex, Rate, RunQueues};
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_host::metrics::{Limit, Limited};
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use roomkeeper_types::UserId;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use connections::UserConnections;
use counts::UserCounts;
use files::FileQueues;
use messages::RoomRates;
use replies::Replies;
use starts::Starts;

pub use admission::{Admission, Priority, Queue, Slot, refuse_mirror_join};
pub use connections::Peer;
pub use counts::Counted;
pub use files::SHARD_FLIGHT_BYTES;
pub use messages::{Pause, RoomCharge};
pub use replies::{Charge, REPLY_BYTES, reply_size};
pub use replies::{hit_size, item_size, member_size, room_size};
pub use transfers::TransferPermit;
pub use work::Payer;
pub(crate) use work::Turn;
pub use work::{Account, Bill, WorkAccounts, needs_turn};

/// How often buckets that are full again are forgotten.
const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// The tasks of one user that may be in the runtime's queue, for each core.
const RUNNABLE_TASKS: u32 = 8;
/// Imports that a node runs at once. Each buffers its longest possible line.
const IMPORTS_MAX: usize = 8;

/// The limits, and what clients have used of them.
pub struct Limiter {
    commands: CurrentRate,
    bytes: CurrentRate,
    messages: CurrentRate,
    user_messages: CurrentRate,
    users: Buckets<UserId>,
    rooms: Arc<RoomRates>,
    /// How many clients may be connected at once.
    places: usize,
    connections: Arc<UserConnections>,
    joins: Arc<UserCounts>,
    joins_max: AtomicU32,
    run_queues: RunQueues<UserId>,
    replies: Arc<Replies>,
    /// The work that each user has caused.
    pub work: Arc<WorkAccounts>,
    files: FileQueues,
    transfers: transfers::Transfers,
    /// One permit for each running import.
    imports: Semaphore,
    sessions: Starts,
    sign_ins: Starts,
    limited: Limited,
}

/// What one connection has used.
#[derive(Debug, Default)]
pub struct Meter {
    commands: Mutex<Bucket>,
    bytes: Mutex<Bucket>,
    messages: Mutex<Bucket>,
}

/// A limit, in words and for the metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bound {
    pub(crate) kind: Limit,
    pub(crate) what: &'static str,
    cause: Option<Cause>,
}

impl Bound {
    /// `what` names the limit in the error.
    pub const fn new(kind: Limit, what: &'static str) -> Self {
        Self { kind, what, cause: None }
    }

    /// A limit that a client reaches through no fault of its own.
    pub const fn of_busy_node(kind: Limit, what: &'static str) -> Self {
        Self { kind, what, cause: Some(Cause::NodeBusy) }
    }

    /// Counts a refusal, after which the client should wait this long.
    pub fn refuse(self, limited: &Limited, most: u32, wait: Duration) -> Exceeded {
        limited.of(self.kind).inc();
        Exceeded { bound: self, most, wait: Some(wait) }
    }
}

const COMMANDS: Bound = Bound::new(Limit::ConnectionCommands, "commands per second of one connection");
const BYTES: Bound = Bound::new(Limit::ConnectionBytes, "bytes per second of one connection");
const CONNECTIONS: Bound = Bound::new(Limit::UserConnections, "connections of one user to this node");
const JOINS: Bound = Bound::new(Limit::UserJoins, "joined rooms and watched views of one user at this node");
const REPLIES: Bound = Bound::new(Limit::UnreadBytes, "bytes for long replies that are awaited or unread");
/// Without a setting, one user has at most this fraction of the connection slots that a node has for clients.
const USER_PART: usize = 4;
/// When to retry a request for a long reply that was refused.
const REPLIES_WAIT: Duration = Duration::from_secs(1);

/// A limit was exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exceeded {
    bound: Bound,
    most: u32,
    /// When to try again. `None`: not known.
    wait: Option<Duration>,
}

impl Limiter {
    /// `places`: how many clients may be connected at once.
    pub fn new(config: &GatewayConfig, places: usize, limited: Limited) -> Self {
        let (commands, bytes, messages, user_messages) = Default::default();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let limiter = Self {
            commands,
            bytes,
            messages,
            user_messages,
            users: Buckets::default(),
            rooms: RoomRates::new(),
            places,
            connections: Arc::default(),
            joins: Arc::default(),
            joins_max: AtomicU32::default(),
            run_queues: RunQueues::new(RUNNABLE_TASKS * cores as u32),
            replies: Replies::new(config.max_unread_bytes),
            work: WorkAccounts::new(limited.clone()),
            files: FileQueues::new(),
            transfers: transfers::Transfers::default(),
            imports: Semaphore::new(IMPORTS_MAX),
            sessions: Starts::of_sessions(config.max_sessions_per_address, config.max_sessions_per_node),
            sign_ins: Starts::of_sign_ins(),
            limited,
        };
        limiter.configure(config);
        limiter
    }

    /// Changes the limits. What clients have used so far still counts, and nothing that they hold is taken away.
    pub fn configure(&self, config: &GatewayConfig) {
        self.commands.set(config.rates.commands_per_connection);
        self.bytes.set(config.rates.bytes_per_connection);
        self.messages.set(config.rates.messages_per_connection);
        self.user_messages.set(config.rates.messages_per_user);
        self.rooms.rate.set(config.rates.messages_per_room);
        let part = || u32::try_from((self.places / USER_PART).max(1)).unwrap_or(u32::MAX);
        self.connections.set_most(config.max_connections_per_user.unwrap_or_else(part));
        self.joins_max.store(config.max_joins_per_user, Ordering::Relaxed);
        self.replies.set_most(config.max_unread_bytes);
        self.work.set_rate(config.rates.work_per_user);
        self.sessions.set_most(config.max_sessions_per_address, config.max_sessions_per_node);
    }

    /// Counts a command of `bytes` against the rates of its connection.
    ///
    /// # Errors
    /// A rate is exceeded.
    pub fn command(&self, meter: &Meter, bytes: usize, now: Instant) -> Result<(), Exceeded> {
        if let Some(rate) = self.commands.get() {
            let taken = meter.commands.lock().take(rate, 1, now);
            taken.map_err(|wait| self.exceeded(COMMANDS, rate, wait))?;
        }
        if let Some(rate) = self.bytes.get() {
            let taken = meter.bytes.lock().take(rate, bytes as u64, now);
            taken.map_err(|wait| self.exceeded(BYTES, rate, wait))?;
        }
        Ok(())
    }

    /// Puts a client's running task, and those that it spawns, into its user's run queue. Visitors have none, because they have
    /// nothing in common.
    pub fn queue_tasks(&self, user: &UserId) {
        if *user != UserId::anonymous() {
            self.run_queues.assign(user.clone());
        }
    }

    /// Counts a joined room or a watched view. Visitors have no limit, because they have nothing in common.
    ///
    /// # Errors
    /// The user has too many.
    pub fn join(&self, user: &UserId) -> Result<Counted, Exceeded> {
        let most = if *user == UserId::anonymous() { 0 } else { self.joins_max.load(Ordering::Relaxed) };
        self.joins.add(user, most).ok_or_else(|| {
            self.limited.of(JOINS.kind).inc();
            Exceeded { bound: JOINS, most, wait: None }
        })
    }

    /// Counts an import until the permit is dropped.
    ///
    /// # Errors
    /// `rate_limited`: the node runs too many.
    pub fn import(&self) -> Result<SemaphorePermit<'_>, Error> {
        self.imports.try_acquire().map_err(|_| {
            Error::new(
                ErrorCode::RateLimited,
                format!("this node runs {IMPORTS_MAX} imports already: try again when one has ended"),
            )
        })
    }

    /// Whether any rate limits commands.
    pub fn limits_commands(&self) -> bool {
        self.commands.get().is_some() || self.bytes.get().is_some()
    }

    /// Charges a user for a reply that may be long, before it is made.
    ///
    /// # Errors
    /// The user, or all clients together, have too many unread bytes.
    pub fn reply(&self, user: &UserId) -> Result<Charge, Exceeded> {
        self.unread(user, REPLY_BYTES)
    }

    /// Charges a user for bytes that are in memory already, even beyond the budget.
    pub fn overdraw(&self, user: &UserId, bytes: usize) -> Charge {
        self.replies.overdraw(user, bytes)
    }

    /// Charges a user for bytes if the budget has room for them, and counts no refusal otherwise.
    pub fn reserve(&self, user: &UserId, bytes: usize) -> Option<Charge> {
        self.replies.charge(user, bytes)
    }

    /// Whether the budget has room for these bytes of a user.
    pub fn has_room(&self, user: &UserId, bytes: usize) -> bool {
        self.replies.charge(user, bytes).is_some()
    }

    /// Charges a user for bytes that wait to be read.
    pub fn unread(&self, user: &UserId, bytes: usize) -> Result<Charge, Exceeded> {
        self.replies.charge(user, bytes).ok_or_else(|| {
            self.limited.of(REPLIES.kind).inc();
            let most = u32::try_from(self.replies.most()).unwrap_or(u32::MAX);
            Exceeded { bound: REPLIES, most, wait: Some(REPLIES_WAIT) }
        })
    }

    /// Forgets idle users and rooms. Never returns.
    pub async fn sweep(&self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let now = Instant::now();
            self.sessions.sweep(now);
            self.sign_ins.sweep(now);
            self.work.sweep(now);
            self.users.sweep(now);
            self.rooms.sweep(now);
        }
    }

    fn exceeded(&self, bound: Bound, rate: Rate, wait: Duration) -> Exceeded {
        bound.refuse(&self.limited, rate.per_second(), wait)
    }
}

impl Exceeded {
    /// When to try again.
    pub fn until(self, now: Instant) -> Option<Instant> {
        self.wait.map(|wait| now + wait)
    }
}

impl From<Exceeded> for Error {
    fn from(Exceeded { bound, most, wait }: Exceeded) -> Self {
        // Rounded up, or the retry would come too early.
        let ms = wait.map(|wait| u32::try_from(wait.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX));
        let when = match ms {
            Some(ms) => format!("try again in {ms} ms"),
            None => "close another one first".to_owned(),
        };
        let text = format!("{}: at most {most}; {when}", bound.what);
        Self { retry_after_ms: ms, cause: bound.cause, ..Self::new(ErrorCode::RateLimited, text) }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_host::config::RateLimits;

    use super::*;

    fn limiter(change: impl FnOnce(&mut GatewayConfig)) -> Limiter {
        let mut config = GatewayConfig::default();
        change(&mut config);
        Limiter::new(&config, 100, Limited::default())
    }

    fn text(result: Result<(), Exceeded>) -> String {
        let error = Error::from(result.unwrap_err());
        assert_eq!((error.code, error.retry), (ErrorCode::RateLimited, true));
        error.message
    }

    #[tokio::test(start_paused = true)]
    async fn default_limits_let_a_busy_client_through_and_stop_a_flood() {
        let (limiter, meter, now) = (limiter(|_| ()), Meter::default(), Instant::now());
        let (user, room) = ("ann".parse().unwrap(), "a".parse().unwrap());
        for _ in 0..10_000 {
            assert_eq!(limiter.command(&meter, 1 << 10, now), Ok(()));
            assert_eq!(limiter.charge_sender(Some(&meter), &user, 1, now), Ok(()));
            limiter.charge_room(&room, &user, 1, now).unwrap().unwrap().commit();
        }
        assert!((0..100).any(|_| limiter.charge_sender(Some(&meter), &user, 1_000, now).is_err()));
        assert!((0..100).any(|_| limiter.command(&meter, 1 << 20, now).is_err()));
    }

    #[test]
    fn refusal_says_which_limit_it_is_and_when_to_come_back() {
        let limiter = limiter(|config| {
            config.rates = RateLimits {
                signal_deliveries_per_room: 0,
                work_per_user: 0,
                commands_per_connection: 10,
                bytes_per_connection: 1_000,
                messages_per_connection: 20,
                messages_per_user: 30,
                messages_per_room: 40,
            };
        });
        let (meter, now) = (Meter::default(), Instant::now());
        assert_eq!(limiter.command(&meter, 900, now), Ok(()));
        let said = text(limiter.command(&meter, 200, now));
        assert_eq!(said, "bytes per second of one connection: at most 1000; try again in 100 ms");
        for _ in 0..8 {
            limiter.command(&meter, 0, now).unwrap();
        }
        let said = text(limiter.command(&meter, 0, now));
        assert_eq!(said, "commands per second of one connection: at most 10; try again in 100 ms");
        let user = "ann".parse().unwrap();
        let connections = limiter.connections;
        let _open: Vec<_> = (0..25).map(|_| connections.open(&user).unwrap()).collect();
        let said = Error::from(connections.open(&user).unwrap_err()).message;
        assert_eq!(said, "connections of one user to this node: at most 25; close another one first");
    }

    #[test]
    fn changed_limits_count_what_was_used_before() {
        let limiter =
            limiter(|config| (config.rates, config.max_connections_per_user) = (RateLimits::NONE, Some(0)));
        let (user, now) = ("ann".parse().unwrap(), Instant::now());
        let _open = limiter.connections.open(&user).unwrap();
        let rates = RateLimits { messages_per_user: 5, ..RateLimits::NONE };
        limiter.configure(&GatewayConfig { rates, max_connections_per_user: Some(1), ..Default::default() });
        assert!(limiter.connections.open(&user).is_err());
        limiter.charge_sender(None, &user, 5, now).unwrap();
        assert_eq!(limiter.charge_sender(None, &user, 1, now).unwrap_err().most, 5);
    }
}
