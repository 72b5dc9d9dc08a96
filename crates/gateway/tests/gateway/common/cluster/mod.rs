//! A cluster in memory: shards with an owner each, whose rows all nodes share, as if replication took no time.
//! What a real cluster does seldom it does on demand: lose owners, keep outcomes back, leave them unknown.

mod counted;
mod node;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_auth::{Revocation, Revocations, Subject};
use roomkeeper_cluster::{Clock, Observer, ProofKey, SessionSecret};
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_host::{Completion, Identity, OpenStreams, SubmitError};
use roomkeeper_room::row::NameRow;
use roomkeeper_room::{
    Applier, Batch, Command, Create, Forward, MemRows, NewMessage, Outcome, Payload, PayloadKind, Publish,
    Quotas, Ran, RoomOptions, Rules, read,
};
use roomkeeper_types::{
    AppCode, AppLimits, AppRelease, AppVersion, Apps, Attributes, ClusterId, Epoch, Handled, LogIndex,
    LogPosition, MessageId, NodeId, RemovedApps, RoomName, RowWrite, ShardCount, ShardId, Timestamp, Via,
};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::clock::{clock, now};
use counted::{CountedRows, Counter, Counts};
pub(crate) use node::FakeNode;

/// What happens to commands that are submitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Log {
    /// They are applied and answered.
    Works,
    /// They wait, unapplied, until it works again.
    Stalls,
    /// They are applied, but nobody hears of it: unknown.
    LosesAnswers,
    /// One command is applied without an answer, and the shard moves to that node. Later commands work.
    LosesOwner(NodeId),
    /// They are refused for lack of space.
    DiskFull,
}

#[derive(Clone)]
pub(crate) struct Cluster(Arc<Shared>);

struct Shared {
    id: ClusterId,
    clock: Clock,
    shards: Vec<Shard>,
    nodes: Mutex<Vec<(Identity, Arc<Hub>)>>,
    /// Counts changes of owners.
    changed: watch::Sender<u64>,
    /// The shard with the least to do.
    idle: Mutex<Option<ShardId>>,
    is_streamless: AtomicBool,
    /// How long an owner waits for its quorum.
    quorum_trip: Mutex<Option<Duration>>,
    confirmations: Mutex<usize>,
    quotas: Mutex<Quotas>,
    apps: watch::Sender<Arc<Apps>>,
    removed_apps: watch::Sender<Arc<RemovedApps>>,
    session_secrets: watch::Sender<Arc<Vec<SessionSecret>>>,
    revocations: watch::Sender<Arc<Revocations>>,
    proof_keys: watch::Sender<Arc<Vec<ProofKey>>>,
    /// Versions of apps that were deployed.
    deployed: AtomicU64,
    counter: Arc<Mutex<Counter>>,
    /// Those of all nodes.
    streams: OpenStreams,
}

struct Shard {
    state: Mutex<ShardState>,
    queue: mpsc::UnboundedSender<Submitted>,
    log: watch::Sender<Log>,
    /// Counts commands submitted.
    submissions: watch::Sender<usize>,
}

struct ShardState {
    rows: MemRows,
    index: u64,
    epoch: Epoch,
    owner: Option<NodeId>,
    /// The owner has heard no quorum for too long, and has not noticed yet.
    doubtful: bool,
    /// The time that the owner's clock has jumped to, unconfirmed.
    unconfirmed_until: Option<Timestamp>,
    /// When the owner became it.
    begun: Instant,
    /// Whose it is when its owner has looked at its rows once more.
    next_owner: Option<Option<NodeId>>,
    /// Whether the owner loses the shard by the time that it has read its rows.
    is_lost_by_read: bool,
    /// How often the owner has looked at its rows, without a check that it is one.
    looks: usize,
    /// The epochs that have ended in a planned hand-over.
    handed_over: Vec<Epoch>,
}

type Submitted = (Epoch, Command, Completion);

impl Cluster {
    /// A cluster with `shards` shards and no nodes.
    pub(crate) fn new(shards: u32) -> Self {
        let mut queues = Vec::new();
        let shards = (0..shards).map(|_| {
            let (queue, submitted) = mpsc::unbounded_channel();
            let (log, mode) = watch::channel(Log::Works);
            queues.push((submitted, mode));
            let state = ShardState {
                rows: MemRows::default(),
                index: 0,
                epoch: Epoch(1),
                owner: None,
                doubtful: false,
                unconfirmed_until: None,
                begun: Instant::now(),
                next_owner: None,
                is_lost_by_read: false,
                looks: 0,
                handed_over: Vec::new(),
            };
            Shard { state: Mutex::new(state), queue, log, submissions: watch::Sender::new(0) }
        });
        let shared = Shared {
            id: ClusterId::generate(),
            clock: clock(),
            shards: shards.collect(),
            nodes: Mutex::default(),
            changed: watch::Sender::new(0),
            idle: Mutex::default(),
            is_streamless: AtomicBool::new(false),
            quorum_trip: Mutex::default(),
            confirmations: Mutex::default(),
            quotas: Mutex::default(),
            apps: watch::Sender::default(),
            removed_apps: watch::Sender::default(),
            session_secrets: watch::Sender::default(),
            revocations: watch::Sender::default(),
            proof_keys: watch::Sender::default(),
            deployed: AtomicU64::new(0),
            counter: Arc::default(),
            streams: OpenStreams::default(),
        };
        let cluster = Self(Arc::new(shared));
        for (shard, (submitted, mode)) in (0..).map(ShardId).zip(queues) {
            tokio::spawn(run_shard(cluster.clone(), shard, submitted, mode));
        }
        cluster
    }

    /// Adds a node, which owns nothing.
    pub(crate) fn add_node(&self, url: String, hub: Arc<Hub>) -> FakeNode {
        let mut nodes = self.0.nodes.lock();
        let node = NodeId(u32::try_from(nodes.len()).unwrap() + 1);
        let identity = Identity { cluster: self.0.id, node, client_url: url };
        nodes.push((identity.clone(), hub));
        FakeNode::new(self.clone(), identity)
    }

    /// Others reach the node at this URL from now on.
    pub(crate) fn set_url(&self, node: NodeId, url: String) {
        self.0.nodes.lock()[node.0 as usize - 1].0.client_url = url;
    }

    pub(crate) fn shard_of(&self, room: &str) -> ShardId {
        room.parse::<RoomName>().unwrap().hash_shard(self.count())
    }

    fn count(&self) -> ShardCount {
        ShardCount::new(u32::try_from(self.0.shards.len()).unwrap()).unwrap()
    }

    fn shard(&self, shard: ShardId) -> &Shard {
        &self.0.shards[shard.0 as usize]
    }

    /// Gives a shard another owner, or none for now, in a new epoch.
    pub(crate) fn set_owner(&self, shard: ShardId, owner: Option<NodeId>) {
        {
            let mut state = self.shard(shard).state.lock();
            state.epoch = state.epoch.next();
            state.owner = owner;
            state.doubtful = false;
            state.begun = Instant::now();
        }
        self.0.changed.send_modify(|count| *count += 1);
    }

    /// Gives a shard another owner in a planned move.
    pub(crate) fn hand_over(&self, shard: ShardId, to: NodeId) {
        let (_, epoch) = self.owner(shard);
        self.shard(shard).state.lock().handed_over.push(epoch);
        self.set_owner(shard, Some(to));
    }

    /// Gives a shard another owner, or none for now, when its present one has looked at its rows once more: in the
    /// middle of what that does.
    pub(crate) fn set_owner_at_next_look(&self, shard: ShardId, owner: Option<NodeId>) {
        self.shard(shard).state.lock().next_owner = Some(owner);
    }

    /// Takes a shard from its owner when that has read its rows once more, before it can answer.
    pub(crate) fn lose_at_next_read(&self, shard: ShardId) {
        self.shard(shard).state.lock().is_lost_by_read = true;
    }

    /// Whether the owner's time is up, though it has not noticed: as after the process was stopped.
    pub(crate) fn set_doubtful(&self, shard: ShardId, doubtful: bool) {
        self.shard(shard).state.lock().doubtful = doubtful;
    }

    /// Whether the owner's clock may have reached the time in `ahead_ms` only by a jump. `None` confirms it.
    pub(crate) fn set_unconfirmed(&self, shard: ShardId, ahead_ms: Option<u64>) {
        let until = ahead_ms.map(|ms| Timestamp(self.0.clock.now().millis() + ms));
        self.shard(shard).state.lock().unconfirmed_until = until;
    }

    /// Gives all shards to one node.
    pub(crate) fn set_owner_of_all(&self, owner: NodeId) {
        self.count().iter().for_each(|shard| self.set_owner(shard, Some(owner)));
    }

    /// Each commit and each confirmation of an ownership takes this long from now on.
    pub(crate) fn set_quorum_trip(&self, trip: Duration) {
        *self.0.quorum_trip.lock() = Some(trip);
    }

    /// How many reads have asked a quorum themselves since the last call.
    pub(crate) fn take_confirmations(&self) -> usize {
        std::mem::take(&mut self.0.confirmations.lock())
    }

    async fn ask_quorum(&self) {
        let trip = *self.0.quorum_trip.lock();
        if let Some(trip) = trip {
            tokio::time::sleep(trip).await;
        }
    }

    pub(crate) fn set_log(&self, shard: ShardId, log: Log) {
        self.shard(shard).log.send_replace(log);
    }

    /// How many commands were submitted to the shard.
    pub(crate) fn submissions(&self, shard: ShardId) -> usize {
        *self.shard(shard).submissions.borrow()
    }

    /// How often the shard's owners have looked at its rows before they did something.
    pub(crate) fn looks(&self, shard: ShardId) -> usize {
        self.shard(shard).state.lock().looks
    }

    /// How many ranges of rows the owners of all shards have scanned.
    pub(crate) fn scans(&self) -> u64 {
        self.0.counter.lock().scans
    }

    /// What they have read since the last call.
    pub(crate) fn take_counts(&self) -> Counts {
        self.0.counter.lock().take()
    }

    /// Waits until `count` commands were submitted.
    pub(crate) async fn submitted(&self, shard: ShardId, count: usize) {
        let mut submissions = self.shard(shard).submissions.subscribe();
        submissions.wait_for(|submitted| *submitted >= count).await.unwrap();
    }

    /// Stores a message as the room's owner would: every node applies it.
    pub(crate) fn append(&self, shard: ShardId, room: &str, data: serde_json::Value) {
        let message = NewMessage {
            id: MessageId::generate(),
            sent: None,
            payload: Payload { kind: PayloadKind::Json, bytes: data.to_string().into() },
        };
        let publish = Publish {
            room: room.parse().unwrap(),
            life: None,
            from: "somebody".parse().unwrap(),
            messages: vec![message],
            expect: None,
            create: Some(RoomOptions::default()),
            placed: false,
            via: Via::Client,
            is_exempt: false,
            ran: None,
        };
        self.apply(shard, Command::Publish(publish));
    }

    /// Stores an event and a row that the room's app wrote at it, as the room's owner would: every node applies it.
    pub(crate) fn append_row(&self, shard: ShardId, room: &str, key: &str, row: serde_json::Value) {
        let name: RoomName = room.parse().unwrap();
        let info = read::room(&self.shard(shard).state.lock().rows, &name).unwrap().unwrap();
        let app = info.app.unwrap();
        let write = RowWrite { key: format!("rows\0{key}").into(), row: Some(row.to_string().into()) };
        let ran = Ran {
            upon: Some((info.life, info.next)),
            app: app.name,
            version: app.version,
            time: now(),
            seed: Default::default(),
            limits: AppLimits::default(),
            upgrade: Vec::new(),
            handled: vec![Handled { writes: vec![write], ..Handled::default() }],
            grants: Vec::new(),
            is_refusal: false,
        };
        let payload = Payload { kind: PayloadKind::Json, bytes: "{}".into() };
        let publish = Publish {
            room: name,
            life: None,
            from: "somebody".parse().unwrap(),
            messages: vec![NewMessage { id: MessageId::generate(), sent: None, payload }],
            expect: None,
            create: None,
            placed: false,
            via: Via::Client,
            is_exempt: false,
            ran: Some(Box::new(ran)),
        };
        let outcome = self.apply(shard, Command::Publish(publish));
        assert!(matches!(outcome, Outcome::Published { .. }), "{outcome:?}");
    }

    /// Deploys an app of one file. Returns its version.
    pub(crate) fn deploy(&self, app: &str, source: &str) -> AppVersion {
        let (name, entry) = (app.parse().unwrap(), format!("{app}.ts"));
        let code = Arc::new(AppCode { entry: entry.clone(), files: [(entry, source.to_owned())].into() });
        let version = AppVersion(self.0.deployed.fetch_add(1, Ordering::Relaxed) + 1);
        self.0.removed_apps.send_modify(|apps| {
            Arc::make_mut(apps).remove(&name);
        });
        self.0.apps.send_modify(|apps| {
            Arc::make_mut(apps).insert(name, AppRelease { version, code });
        });
        version
    }

    /// Removes an app.
    pub(crate) fn remove_app(&self, app: &str) {
        self.0.removed_apps.send_modify(|apps| {
            Arc::make_mut(apps).insert(app.parse().unwrap(), now());
        });
        self.0.apps.send_modify(|apps| {
            Arc::make_mut(apps).remove(&app.parse().unwrap());
        });
    }

    /// The tokens of sessions are sealed with the last of these from now on, and opened with all.
    pub(crate) fn set_session_secrets(&self, secrets: &[u8]) {
        let secret = |secret: &u8| SessionSecret { key: [*secret; 32], from: Timestamp(0) };
        self.0.session_secrets.send_replace(Arc::new(secrets.iter().map(secret).collect()));
    }

    /// Lets rooms with proofs be created.
    pub(crate) fn enable_proofs(&self) {
        self.0.proof_keys.send_replace(Arc::new(vec![ProofKey([7; 32])]));
    }

    /// Revokes tokens, those issued before that time or all.
    pub(crate) fn revoke(&self, subject: Subject, issued_before: Option<Timestamp>) {
        let (until, by) = (Timestamp(u64::MAX), "op".to_owned());
        let revocation = Revocation { subject, issued_before, until, by, at: now() };
        self.0.revocations.send_modify(|all| {
            Arc::make_mut(all).add(revocation, roomkeeper_auth::Keeping::WhileThereIsSpace).unwrap()
        });
    }

    /// What users may keep from now on.
    pub(crate) fn set_quotas(&self, quotas: Quotas) {
        *self.0.quotas.lock() = quotas;
    }

    /// From now on rooms that may go anywhere go to this shard.
    pub(crate) fn set_idle(&self, shard: ShardId) {
        *self.0.idle.lock() = Some(shard);
    }

    /// Forwards a room's name, as the owner of its hash shard does.
    pub(crate) fn forward(&self, room: &str, to: ShardId) {
        let forward = Forward { room: room.parse().unwrap(), to };
        let outcome = self.apply(self.shard_of(room), Command::Forward(forward));
        assert_eq!(outcome, Outcome::Forwarded { to });
    }

    /// The shard that the rows of the hash shard name for a room.
    fn located(&self, room: &RoomName) -> Option<ShardId> {
        let hash = room.hash_shard(self.count());
        let row = read::name_row(&self.shard(hash).state.lock().rows, room).unwrap();
        row.map(|row| match row {
            NameRow::Life(_) => hash,
            NameRow::Forward { shard, .. } => shard,
        })
    }

    /// Creates a room with these options, as its owner does.
    pub(crate) fn create(&self, room: &str, options: RoomOptions) {
        self.create_with_app(room, options, None);
    }

    /// Creates a room with an app that its name does not imply.
    pub(crate) fn create_with_app(&self, room: &str, options: RoomOptions, app: Option<&str>) {
        let (room, from) = (room.parse::<RoomName>().unwrap(), "somebody".parse().unwrap());
        let shard = self.shard_of(room.as_str());
        let app = app.map(|app| app.parse().unwrap());
        let create = Create { room, from, exclusive: true, options, placed: false, app };
        assert!(matches!(self.apply(shard, Command::Create(create)), Outcome::Created { .. }));
    }

    /// Erases a user from a room.
    pub(crate) fn erase(&self, room: &str, user: &str) {
        let shard = self.shard_of(room);
        let info = read::room(&self.shard(shard).state.lock().rows, &room.parse().unwrap()).unwrap().unwrap();
        let erase = roomkeeper_room::Erase {
            room: info.room,
            life: info.life,
            user: user.parse().unwrap(),
            offsets: (info.first.get()..info.next.get()).map(roomkeeper_types::Offset).collect(),
            consumers: Vec::new(),
            holds: Vec::new(),
            seed: MessageId::generate(),
            is_last: true,
            alias: None,
            meta: None,
            locked_out: Vec::new(),
        };
        let mut outcome = self.apply(shard, Command::Erase(erase));
        while let Outcome::PartlyErased { rest, .. } = outcome {
            outcome = self.apply(shard, Command::Erase(*rest));
        }
        assert!(matches!(outcome, Outcome::Erased { .. }));
    }

    /// Carries out what is due, as the owner does from time to time.
    pub(crate) fn sweep(&self, shard: ShardId) {
        let due = read::due(&self.shard(shard).state.lock().rows, Timestamp(0)..=now(), usize::MAX).unwrap();
        self.apply(shard, Command::Sweep(due));
    }

    /// How many events and calls the shard's outbox holds, due or not.
    pub(crate) fn tells(&self, shard: ShardId) -> usize {
        let (state, always) = (self.shard(shard).state.lock(), Timestamp(0)..=Timestamp(u64::MAX));
        read::tells(&state.rows, always, None, usize::MAX).unwrap().len()
    }

    fn owner(&self, shard: ShardId) -> (Option<NodeId>, Epoch) {
        let state = self.shard(shard).state.lock();
        (state.owner, state.epoch)
    }

    pub(crate) fn is_owned_by(&self, shard: ShardId, node: NodeId) -> bool {
        self.owner(shard).0 == Some(node)
    }

    fn url(&self, node: NodeId) -> String {
        self.0.nodes.lock()[node.0 as usize - 1].0.client_url.clone()
    }

    /// Whether the log stores the items of streams as plain messages, as formats before 4 did.
    pub(crate) fn set_streamless(&self, is_streamless: bool) {
        self.0.is_streamless.store(is_streamless, Ordering::Relaxed);
    }

    fn apply(&self, shard: ShardId, mut command: Command) -> Outcome {
        if let Command::Publish(publish) = &mut command
            && self.0.is_streamless.load(Ordering::Relaxed)
        {
            for NewMessage { payload, .. } in &mut publish.messages {
                if payload.attributes().is_some_and(|attributes| attributes.stream.is_some()) {
                    *payload = Payload::with(&Attributes::of_message(None, true), payload.split().1);
                }
            }
        }
        let mut effects = Vec::new();
        let outcome = {
            let mut state = self.shard(shard).state.lock();
            state.index += 1;
            let at = LogPosition { epoch: state.epoch, index: LogIndex(state.index) };
            let batch = Batch {
                time: now(),
                quotas: *self.0.quotas.lock(),
                rules: Rules::Format8,
                commands: vec![command],
            };
            let rows = CountedRows { rows: &state.rows, counter: self.0.counter.clone() };
            let mut applier = Applier::new(&rows, shard, self.count());
            let outcome = applier.apply(at, batch, &mut effects).unwrap().remove(0);
            let writes = applier.into_writes();
            state.rows.apply_writes(&writes);
            outcome
        };
        // Without the lock, because a hub's listeners may ask where a shard is.
        let hubs: Vec<_> = self.0.nodes.lock().iter().map(|(_, hub)| hub.clone()).collect();
        for hub in hubs {
            hub.applied(shard, effects.clone());
        }
        outcome
    }
}

async fn run_shard(
    cluster: Cluster,
    shard: ShardId,
    mut submitted: mpsc::UnboundedReceiver<Submitted>,
    mut log: watch::Receiver<Log>,
) {
    while let Some((epoch, command, done)) = submitted.recv().await {
        if log.wait_for(|log| *log != Log::Stalls).await.is_err() {
            return;
        }
        cluster.ask_quorum().await;
        let mode = *log.borrow();
        if cluster.owner(shard).1 != epoch {
            done.complete(Err(SubmitError::NotProposed));
            continue;
        }
        if mode == Log::DiskFull {
            done.complete(Err(SubmitError::DiskFull));
            continue;
        }
        let outcome = cluster.apply(shard, command);
        match mode {
            Log::LosesOwner(next) => {
                cluster.set_log(shard, Log::Works);
                cluster.set_owner(shard, Some(next));
                done.complete(Err(SubmitError::Unknown("the answer was lost".into())));
            }
            Log::LosesAnswers => done.complete(Err(SubmitError::Unknown("the answer was lost".into()))),
            _ => done.complete(Ok(outcome)),
        }
    }
}
