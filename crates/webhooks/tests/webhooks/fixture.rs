//! One shard in memory, on the real room state machine, and a receiver whose answers a test decides.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use roomkeeper_cluster::{Clock, JobKind, JobRegistry, Reads};
use roomkeeper_host::{Completion, Owned, Ownership, SubmitError, View};
use roomkeeper_room::restore::RestoreTag;
use roomkeeper_room::{
    Applier, Batch, Command, MemRows, NewMessage, Outcome, Payload, PayloadKind, Publish, Quotas,
    RoomOptions, Rows, RowsError, Rules, Visitor, Write,
};
use roomkeeper_types::{
    ClusterId, Epoch, LogIndex, LogPosition, MessageId, ShardCount, ShardId, Timestamp, Via,
};
use roomkeeper_webhooks::{
    Dispatcher, Endpoint, Environment, Failure, Handle, Progress, Request, Secret, Transport, Webhook,
};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

const SHARD: ShardId = ShardId(0);
pub(crate) const ALIAS_OF_EVE: &str = "~erased:0123456789abcdef";
const SHARDS: ShardCount = ShardCount::new(1).unwrap();

/// Lets this many seconds pass on the paused clock.
pub(crate) async fn pass(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

pub(crate) fn status(code: u16) -> Answer {
    Some(Err(Failure::Status { code, retry_after: None }))
}

/// `None`: the receiver never answers.
pub(crate) type Answer = Option<Result<(), Failure>>;
pub(crate) const OK: Answer = Some(Ok(()));

/// A request as the receiver saw it.
#[derive(Debug, Clone)]
pub(crate) struct Seen {
    pub(crate) at: Instant,
    pub(crate) request: Request,
    /// The body's `type`.
    pub(crate) event: Value,
    /// The body's `data`.
    pub(crate) data: Value,
    pub(crate) is_accepted: bool,
}

impl Seen {
    pub(crate) fn offsets(&self) -> Vec<u64> {
        self.data["items"].as_array().unwrap().iter().map(|item| item["offset"].as_u64().unwrap()).collect()
    }
}

type Rule = Box<dyn Fn(&Value) -> Answer + Send>;

pub(crate) struct Receiver {
    rule: Mutex<Rule>,
    seen: Mutex<Vec<Seen>>,
}

impl Receiver {
    /// Answers by the room's name from now on.
    pub(crate) fn answer(&self, rule: impl Fn(&str) -> Answer + Send + 'static) {
        *self.rule.lock() = Box::new(move |data| rule(data["room"].as_str().unwrap()));
    }

    /// Answers by the request's items from now on.
    pub(crate) fn answer_items(&self, rule: impl Fn(&[Value]) -> Answer + Send + 'static) {
        *self.rule.lock() = Box::new(move |data| rule(data["items"].as_array().unwrap()));
    }

    pub(crate) fn seen(&self) -> Vec<Seen> {
        self.seen.lock().clone()
    }

    /// The offsets of a room in accepted requests, in the order of their arrival.
    pub(crate) fn accepted(&self, room: &str) -> Vec<u64> {
        let seen = self.seen.lock();
        seen.iter()
            .filter(|seen| seen.is_accepted && seen.data["room"] == room)
            .flat_map(Seen::offsets)
            .collect()
    }
}

impl Transport for Receiver {
    fn post<'a>(&'a self, _: &'a Endpoint, request: Request) -> BoxFuture<'a, Result<(), Failure>> {
        let mut body = serde_json::from_slice::<Value>(&request.body).unwrap();
        let event = body["type"].take();
        let data = body["data"].take();
        let answer = self.rule.lock()(&data);
        self.seen.lock().push(Seen { at: Instant::now(), request, event, data, is_accepted: answer == OK });
        match answer {
            Some(answer) => Box::pin(std::future::ready(answer)),
            None => Box::pin(std::future::pending()),
        }
    }
}

/// The rows at one moment. It counts the rows that are read, and each lookup that finds none.
pub(crate) struct Snapshot {
    rows: Arc<MemRows>,
    reads: AtomicUsize,
}

impl Snapshot {
    pub(crate) fn reads(&self) -> usize {
        self.reads.load(Ordering::Relaxed)
    }

    fn count(&self) {
        self.reads.fetch_add(1, Ordering::Relaxed);
    }
}

impl Rows for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.count();
        self.rows.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan(from, to, &mut |key: &[u8], value: &[u8]| {
            self.count();
            visit(key, value)
        })
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan_back(from, to, &mut |key: &[u8], value: &[u8]| {
            self.count();
            visit(key, value)
        })
    }
}

#[derive(Default)]
struct Log {
    rows: Arc<MemRows>,
    index: u64,
    commits: usize,
    handles: Vec<Arc<Handle>>,
}

struct Shard {
    clock: Clock,
    log: Mutex<Log>,
}

impl Shard {
    fn snapshot(&self) -> Snapshot {
        Snapshot { rows: self.log.lock().rows.clone(), reads: AtomicUsize::new(0) }
    }

    fn apply(&self, command: Command) -> Outcome {
        let log = &mut *self.log.lock();
        log.index += 1;
        log.commits += usize::from(matches!(command, Command::Commit(_)));
        let at = LogPosition { epoch: Epoch(1), index: LogIndex(log.index) };
        let batch = Batch {
            time: self.clock.now(),
            quotas: Quotas::NONE,
            rules: Rules::Format7,
            commands: vec![command],
        };
        let (mut applier, mut effects) = (Applier::new(&*log.rows, SHARD, SHARDS), Vec::new());
        let outcome = applier.apply(at, batch, &mut effects).unwrap().remove(0);
        let writes = applier.into_writes();
        Arc::make_mut(&mut log.rows).apply_writes(&writes);
        log.handles.iter().for_each(|handle| handle.applied(SHARD, &effects));
        outcome
    }
}

struct Owner {
    shard: Arc<Shard>,
    begun: Instant,
    ended: CancellationToken,
}

impl Ownership for Owner {
    fn shard(&self) -> ShardId {
        SHARD
    }

    fn epoch(&self) -> Epoch {
        Epoch(1)
    }

    fn begun(&self) -> Instant {
        self.begun
    }

    fn now(&self) -> Timestamp {
        self.shard.clock.now()
    }

    fn is_current(&self) -> bool {
        !self.ended.is_cancelled()
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.ended.clone().cancelled_owned())
    }

    fn submit(&self, command: Command, done: Completion) -> BoxFuture<'_, ()> {
        done.complete(self.is_current().then(|| self.shard.apply(command)).ok_or(SubmitError::NotProposed));
        Box::pin(async {})
    }

    fn read(&self) -> BoxFuture<'_, Result<View, SubmitError>> {
        Box::pin(async { Ok(self.view()) })
    }

    fn view(&self) -> View {
        View::new(self.shard.snapshot())
    }
}

/// A dispatcher. Dropping it is like killing its node.
pub(crate) struct Running {
    handle: Arc<Handle>,
    _task: AbortOnDropHandle<()>,
}

impl Running {
    pub(crate) fn progress(&self) -> Progress {
        self.handle.progress()
    }
}

pub(crate) struct Fixture {
    pub(crate) receiver: Arc<Receiver>,
    pub(crate) rooms_max: usize,
    pub(crate) jobs: JobRegistry,
    shard: Arc<Shard>,
    owner: Arc<Mutex<Option<Arc<Owner>>>>,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let fixture = Self {
            receiver: Arc::new(Receiver { rule: Mutex::new(Box::new(|_| OK)), seen: Mutex::default() }),
            rooms_max: 10_000,
            jobs: JobRegistry::default(),
            shard: Arc::new(Shard {
                clock: Clock::steady(Timestamp(1_800_000_000_000)),
                log: Mutex::default(),
            }),
            owner: Arc::default(),
        };
        fixture.gain_shard();
        fixture
    }

    pub(crate) fn gain_shard(&self) {
        let owner =
            Owner { shard: self.shard.clone(), begun: Instant::now(), ended: CancellationToken::new() };
        *self.owner.lock() = Some(Arc::new(owner));
    }

    pub(crate) fn lose_shard(&self) {
        self.owner.lock().take().unwrap().ended.cancel();
    }

    /// A webhook that is added a second after everything before it.
    pub(crate) async fn webhook(&self, pattern: &str) -> Webhook {
        pass(1).await;
        let url = "http://127.0.0.1/unused".parse().unwrap();
        Webhook::new(self.shard.clock.now(), vec![pattern.parse().unwrap()], url, Secret::generate())
    }

    pub(crate) fn run(&self, webhook: &Webhook) -> Running {
        let owner = self.owner.clone();
        let environment = Environment {
            shards: SHARDS,
            owned: Arc::new(move |_| owner.lock().clone().map(|owner| owner as Owned)),
            clock: self.shard.clock.clone(),
            reads: Reads::default(),
            revocations: tokio::sync::watch::channel(Arc::default()).1,
            transport: self.receiver.clone(),
            erased_user: Arc::new(|alias| (alias.as_str() == ALIAS_OF_EVE).then(|| "eve".parse().unwrap())),
            rooms_max: self.rooms_max,
        };
        let (dispatcher, handle) = Dispatcher::new(
            "test".to_owned(),
            webhook.clone(),
            environment,
            self.jobs.job(JobKind::Webhook, "test"),
        );
        self.shard.log.lock().handles.push(handle.clone());
        Running { handle, _task: AbortOnDropHandle::new(tokio::spawn(dispatcher.run())) }
    }

    /// Commits of cursors so far.
    pub(crate) fn commits(&self) -> usize {
        self.shard.log.lock().commits
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.shard.clock.now()
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        self.shard.snapshot()
    }

    /// Replaces the rows with those of a cluster that was restored from them.
    pub(crate) fn restore(&self) {
        let tag = RestoreTag::of(ClusterId(1u128.to_be_bytes()));
        let mut log = self.shard.log.lock();
        let mut rows = MemRows::default();
        for (key, value) in log.rows.iter() {
            let (key, value) = tag.row(key.clone(), value.clone()).unwrap();
            rows.apply_writes(&[Write::Put(key, value)]);
        }
        let renamed = rows.clone();
        let written = tag.record_lineages(&renamed, |writes| {
            rows.apply_writes(writes);
            Ok(())
        });
        written.unwrap();
        log.rows = Arc::new(rows);
    }

    pub(crate) fn apply(&self, command: Command) -> Outcome {
        let outcome = self.shard.apply(command);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        outcome
    }

    /// Appends one item for each payload, and creates the room if needed. Returns their ids.
    pub(crate) fn append(&self, room: &str, payloads: Vec<Payload>) -> Vec<MessageId> {
        let message = |payload| NewMessage { id: MessageId::generate(), sent: None, payload };
        let messages: Vec<NewMessage> = payloads.into_iter().map(message).collect();
        let ids = messages.iter().map(|message| message.id).collect();
        self.apply(Command::Publish(Publish {
            room: room.parse().unwrap(),
            life: None,
            from: "ann".parse().unwrap(),
            messages,
            expect: None,
            create: Some(RoomOptions::default()),
            placed: false,
            via: Via::Client,
            ran: None,
            is_exempt: false,
        }));
        ids
    }

    pub(crate) fn publish(&self, room: &str, count: usize) -> Vec<MessageId> {
        self.append(
            room,
            vec![Payload { kind: PayloadKind::Json, bytes: r#"{"text":"hello"}"#.into() }; count],
        )
    }
}
