//! Keeps one dispatcher running for each webhook of the cluster. Until the first one is added, it only waits.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use roomkeeper_cluster::{Job, JobKind, Node, RecordTable, Records, pause};
use roomkeeper_host::Route;
use roomkeeper_outbound::Client;
use roomkeeper_owner::Rooms;
use roomkeeper_types::{ConsumerId, RoomName};
use tokio_util::task::AbortOnDropHandle;

use crate::dispatcher::{Dispatcher, Environment, Handle};
use crate::progress::Progress;
use crate::transport::Paused;
use crate::webhook::Webhook;

/// Most rooms in one webhook's backlog on one node. Each takes about 400 bytes.
const ROOMS_MAX: usize = 200_000;

/// The dispatchers of this node, by their webhook's name.
#[derive(Clone, Default)]
pub(crate) struct Running(Arc<RwLock<BTreeMap<String, Arc<Handle>>>>);

impl Running {
    pub(crate) fn progress(&self) -> BTreeMap<String, Progress> {
        self.0.read().iter().map(|(name, handle)| (name.clone(), handle.progress())).collect()
    }
}

/// The records of all webhooks, by name.
pub(crate) fn records_of(records: &Records) -> BTreeMap<String, Bytes> {
    let webhooks = records.iter().filter(|((table, _), _)| *table == RecordTable::Webhooks);
    webhooks.map(|((_, name), record)| (name.clone(), record.clone())).collect()
}

/// The cursors of the webhooks that report the room's deletion. An unreadable webhook sends nothing, and has a failing job.
pub(crate) fn deletion_reporters(records: &Records, room: &RoomName) -> Vec<ConsumerId> {
    let webhooks = records_of(records).into_values().filter_map(|record| Webhook::decode(&record).ok());
    webhooks
        .filter(|webhook| webhook.notify.is_none() && webhook.matches(room))
        .map(|webhook| webhook.consumer())
        .collect()
}

/// Dropping it stops the dispatchers.
pub(crate) async fn run(node: Node, rooms: Arc<Rooms>, client: Client, running: Running) {
    let shown = running.clone();
    node.serve_progress(RecordTable::Webhooks, move || {
        serde_json::to_vec(&shown.progress()).expect("strings and numbers are valid JSON").into()
    });
    if node.records().wait_for(|records| !records_of(records).is_empty()).await.is_err() {
        return;
    }
    let sending = environment(&rooms, client);
    let mut former_reason = None;
    let listening = running.clone();
    rooms.hub().listen_to_effects(Box::new(move |shard, effects| {
        for handle in listening.0.read().values() {
            handle.applied(shard, effects);
        }
    }));
    let status = |name: &str| node.jobs().job(JobKind::Webhook, name);
    let mut tasks: BTreeMap<String, (Bytes, Option<AbortOnDropHandle<()>>)> = BTreeMap::new();
    let mut changes = node.watch_records(&[RecordTable::Webhooks, RecordTable::Pause, RecordTable::ReadOnly]);
    while let Some(present) = changes.next_change().await {
        let wanted = records_of(&present);
        let reason = pause::reason_to_wait(&present);
        let restarts_all = std::mem::replace(&mut former_reason, reason) != reason;
        let paused =
            reason.map(|reason| Environment { transport: Arc::new(Paused(reason)), ..sending.clone() });
        let environment = paused.as_ref().unwrap_or(&sending);
        let outdated: Vec<_> = tasks
            .extract_if(.., |name, (record, _)| restarts_all || wanted.get(name) != Some(record))
            .collect();
        for (name, (_, task)) in outdated {
            if let Some(task) = task {
                task.abort();
                // So that it reports nothing after the removal. A panic has stopped the node by now.
                drop(task.await);
            }
            status(&name).remove();
        }
        running.0.write().retain(|name, _| tasks.contains_key(name));
        for (name, record) in wanted {
            tasks.entry(name).or_insert_with_key(|name| {
                (record.clone(), start(name, &record, environment, &running, status(name)))
            });
        }
    }
}

fn start(
    name: &str,
    record: &[u8],
    environment: &Environment,
    running: &Running,
    status: Job,
) -> Option<AbortOnDropHandle<()>> {
    let unreadable = |error: &&str| {
        tracing::error!(webhook = name, error, "a webhook is not sent");
        status.fail(error);
    };
    let webhook = Webhook::decode(record).inspect_err(unreadable).ok()?;
    let (dispatcher, handle) = Dispatcher::new(name.to_owned(), webhook, environment.clone(), status);
    // Before its first scan, so that no item falls between the two.
    running.0.write().insert(name.to_owned(), handle);
    Some(AbortOnDropHandle::new(tokio::spawn(dispatcher.run())))
}

fn environment(rooms: &Rooms, client: Client) -> Environment {
    let (host, knowing) = (rooms.host().clone(), rooms.host().clone());
    Environment {
        erased_user: Arc::new(move |alias| knowing.erased_user(alias)),
        shards: host.shards(),
        clock: host.clock(),
        revocations: host.revocations(),
        owned: Arc::new(move |shard| match host.route(shard) {
            Route::Owned(owned) => Some(owned),
            Route::Elsewhere(_) | Route::Electing(_) => None,
        }),
        reads: rooms.reads().clone(),
        transport: Arc::new(client),
        rooms_max: ROOMS_MAX,
    }
}
