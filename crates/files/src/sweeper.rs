//! Sweeps the shards that this node owns, one at a time.
//!
//! A folder's name has the shard that held its row: rooms never change shards within a cluster, and an import makes new folders. So a
//! shard's rows alone decide about this cluster's folders below its prefix. A restore may have spread the rooms of a former cluster's shard
//! over several, so all of those decide about adopted folders.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_cluster::{Job, JobKind, Node, Ownership, Route, file_place};
use roomkeeper_objects::{Error, FileStore, Swept};
use roomkeeper_owner::{Rooms, folder_prefix};
use roomkeeper_types::ShardId;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::adoption::{self, Adoption};
use crate::place::write_heartbeat;
use crate::readers::{Reader, Search};
use crate::schedule::Schedule;

/// A node that has just started or taken over a shard has more urgent work.
const OWNED_MIN: Duration = Duration::from_secs(60);
/// The range of the pause between two shards.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Sweeper {
    node: Node,
    rooms: Arc<Rooms>,
    schedule: Schedule,
    job: Job,
    /// What the latest sweep has found.
    readers: watch::Sender<Vec<Reader>>,
}

impl Sweeper {
    pub(crate) fn new(node: Node, rooms: Arc<Rooms>, readers: watch::Sender<Vec<Reader>>) -> Self {
        let schedule = Schedule::new(node.shards());
        let job = node.jobs().job(JobKind::FileSweep, "");
        Self { node, rooms, schedule, job, readers }
    }

    pub(crate) async fn run(mut self) {
        loop {
            let every = self.rooms.config().files.sweep_every;
            sleep((every / self.node.shards().get()).clamp(PAUSE_MIN, PAUSE_MAX)).await;
            let Some(store) = self.rooms.file_store() else {
                self.job.remove();
                continue;
            };
            if !self.node.is_read_only()
                && let Some(ownership) = self.choose_due(every)
            {
                self.sweep_and_record(&store, &ownership).await;
            }
            self.report();
        }
    }

    /// Chooses at random, so that a node that restarts often reaches all its shards.
    fn choose_due(&self, every: Duration) -> Option<Ownership> {
        let now = self.node.clock().now();
        let mut due = owned_shards(&self.node);
        due.retain(|ownership| {
            ownership.begun().elapsed() >= every.min(OWNED_MIN)
                && self.schedule.is_due(ownership.shard(), now, every)
        });
        (!due.is_empty()).then(|| due.swap_remove(rand::random_range(0..due.len())))
    }

    async fn sweep_and_record(&mut self, store: &FileStore, ownership: &Ownership) {
        let shard = ownership.shard();
        let begun = self.node.clock().now();
        let result = tokio::select! {
            biased;
            // The next owner sweeps it.
            () = ownership.lost() => return,
            result = self.sweep(store, ownership) => result,
        };
        match result {
            Ok(()) => {
                self.schedule.record_success(shard, begun);
                self.job.succeed_in_part();
            }
            Err(error) => {
                tracing::warn!(%shard, %error, "cannot sweep removed files");
                self.schedule.record_failure(shard, self.node.clock().now(), error.to_string());
            }
        }
    }

    async fn sweep(&self, store: &FileStore, ownership: &Ownership) -> Result<(), Error> {
        let keep_removed = self.rooms.config().files.keep_removed;
        let lookup = Lookup { node: self.node.clone(), shard: ownership.shard(), adoption: None };
        let former = lookup.find_former().await.map_err(Error::Rows)?;
        store.add_former(&self.node.identity().cluster.to_string(), former).await?;
        sweep_cluster(store, lookup.clone(), keep_removed).await?;

        let adoptions = adoption::adopted(&self.node);
        let readers = self.find_readers(store, &adoptions).await?;
        self.readers.send_replace(readers.clone());
        for adoption in adoptions {
            adoption.check_silence(store).await?;
            // It still marks folders, so that the wait for a reader and `keep_removed` overlap.
            let has_reader = readers.iter().any(|reader| reader.adopted == adoption.cluster);
            let keep = if has_reader { Duration::MAX } else { keep_removed };
            sweep_cluster(store, Lookup { adoption: Some(adoption), ..lookup.clone() }, keep).await?;
        }
        Ok(())
    }

    async fn find_readers(&self, store: &FileStore, adoptions: &[Adoption]) -> Result<Vec<Reader>, Error> {
        if adoptions.is_empty() {
            return Ok(Vec::new());
        }
        let records = self.node.records().borrow().clone();
        let search = Search {
            own: self.node.identity().cluster,
            former: file_place::former_clusters(&records).map_err(|error| Error::Rows(error.to_string()))?,
            adopted: adoptions.iter().map(|adoption| adoption.cluster).collect(),
            keep_removed: self.rooms.config().files.keep_removed,
        };
        let now = write_heartbeat(&self.node, &self.rooms, store).await?;
        search.find_readers(store, now).await
    }

    /// The job fails while the last sweep of any owned shard has.
    fn report(&self) {
        let owned = owned_shards(&self.node);
        match owned.iter().find_map(|ownership| self.schedule.error(ownership.shard())) {
            Some(error) => self.job.fail(error),
            None => self.job.clear_error(),
        }
    }
}

async fn sweep_cluster(store: &FileStore, lookup: Lookup, keep_removed: Duration) -> Result<(), Error> {
    let shard = lookup.shard;
    let cluster = lookup.adoption.map_or(lookup.node.identity().cluster, |adoption| adoption.cluster);
    let adopted = lookup.adoption.map(Adoption::system_time);
    let prefix = folder_prefix(cluster, shard);
    let below = format!("{prefix}/");
    let find_named = move |listed: Vec<String>| lookup.clone().find_named(below.clone(), listed);
    let Swept { marked, unmarked, deleted, .. } =
        store.sweep(&prefix, keep_removed, adopted, find_named).await?;
    if marked + unmarked + deleted > 0 {
        tracing::info!(%shard, %cluster, marked, unmarked, deleted, "swept removed files");
    }
    Ok(())
}

pub(crate) fn owned_shards(node: &Node) -> Vec<Ownership> {
    let owned = node.shards().iter().filter_map(|shard| match node.route(shard) {
        Route::Owned(ownership) => Some(ownership),
        Route::Elsewhere(_) | Route::Electing { .. } => None,
    });
    owned.collect()
}

/// Looks for the folders that one cluster has made for a shard.
#[derive(Clone)]
struct Lookup {
    node: Node,
    shard: ShardId,
    /// `None`: the folders are this cluster's.
    adoption: Option<Adoption>,
}

impl Lookup {
    /// The listed folders that rows name. The sweep removes all others, so any doubt is an error.
    async fn find_named(self, prefix: String, listed: Vec<String>) -> Result<HashSet<String>, String> {
        let listed: HashSet<String> = listed.into_iter().collect();
        let mut named = HashSet::new();
        for shard in self.shards_with_rows()? {
            named.extend(
                self.scan(shard, &prefix, |folder| listed.contains(&folder).then_some(folder)).await?,
            );
        }
        if let Some(ended) = self.adoption.filter(|it| !adoption::adopted(&self.node).contains(it)) {
            return Err(format!("cluster {} is no longer adopted", ended.cluster));
        }
        Ok(named)
    }

    /// The shards whose rows may name the folders.
    fn shards_with_rows(&self) -> Result<Vec<ShardId>, String> {
        if self.adoption.is_none() {
            return Ok(vec![self.shard]);
        }
        // Records that show the adoption include what the restore wrote.
        let original = file_place::original_shards(&self.node.records().borrow());
        let original = original.map_err(|error| error.to_string())?.unwrap_or(self.node.shards());
        Ok(original.related_shards(self.shard, self.node.shards()).collect())
    }

    /// The other clusters whose folders the shard's rows name. A restore before format 6 has left no other record of them.
    async fn find_former(&self) -> Result<BTreeSet<String>, String> {
        let cluster_of = |folder: String| folder.split('/').next().map(str::to_owned);
        let mut clusters = self.scan(self.shard, "", cluster_of).await?;
        clusters.remove(&self.node.identity().cluster.to_string());
        Ok(clusters.into_iter().collect())
    }

    /// Collects what `select` returns for each folder with this prefix in a shard's rows.
    async fn scan(
        &self,
        shard: ShardId,
        prefix: &str,
        select: impl Fn(String) -> Option<String>,
    ) -> Result<HashSet<String>, String> {
        let mut selected = HashSet::new();
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            let page = self.node.folders(shard, prefix.to_owned(), from).await?;
            selected.extend(page.names.into_iter().filter_map(&select));
            next = page.next;
        }
        Ok(selected)
    }
}
