//! Sweeps the shards that this node owns, one at a time.
//!
//! A folder's name has the shard that holds its row: rooms never change shards, a restore keeps each shard's number, and an import makes
//! new folders. So a shard's rows alone decide about the folders below its prefix.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_cluster::{Job, JobKind, Node, Ownership, Reads, Route, file_place};
use roomkeeper_objects::{Error, FileStore, Swept};
use roomkeeper_owner::{Rooms, folder_prefix};
use roomkeeper_room::read;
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
/// Rows that are read in one view.
const PAGE_FILES: usize = 5_000;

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
            if let Some(ownership) = self.choose_due(every) {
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
        let lookup = Lookup {
            node: self.node.clone(),
            reads: self.rooms.reads().clone(),
            ownership: ownership.clone(),
            adoption: None,
        };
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
    let shard = lookup.ownership.shard();
    let cluster = lookup.adoption.map_or(lookup.node.identity().cluster, |adoption| adoption.cluster);
    let adopted = lookup.adoption.map(Adoption::system_time);
    let prefix = folder_prefix(cluster, shard);
    let find_named = move |listed: Vec<String>| lookup.clone().find_named(listed);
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

/// Looks for the folders of one cluster in a shard's rows.
#[derive(Clone)]
struct Lookup {
    node: Node,
    reads: Reads,
    ownership: Ownership,
    /// `None`: the folders are this cluster's.
    adoption: Option<Adoption>,
}

impl Lookup {
    /// The listed folders that rows name. The sweep removes all others, so any doubt is an error.
    async fn find_named(self, listed: Vec<String>) -> Result<HashSet<String>, String> {
        let listed: HashSet<String> = listed.into_iter().collect();
        let named = self.scan(move |folder: String| listed.contains(&folder).then_some(folder)).await?;
        if let Some(ended) = self.adoption.filter(|it| !adoption::adopted(&self.node).contains(it)) {
            return Err(format!("cluster {} is no longer adopted", ended.cluster));
        }
        Ok(named)
    }

    /// The other clusters whose folders rows name. A restore before format 6 has left no other record of them.
    async fn find_former(&self) -> Result<BTreeSet<String>, String> {
        let mut clusters = self.scan(|folder: String| folder.split('/').next().map(str::to_owned)).await?;
        clusters.remove(&self.node.identity().cluster.to_string());
        Ok(clusters.into_iter().collect())
    }

    /// Collects what `select` returns for the folder of each row.
    async fn scan(&self, select: impl Fn(String) -> Option<String>) -> Result<HashSet<String>, String> {
        let store = self.ownership.read().await.map_err(|error| error.to_string())?;
        let mut selected = HashSet::new();
        let mut next = Some(Vec::new());
        while let Some(from) = next.take() {
            let store = store.clone();
            let read_page = move || read::folders(&store.view().uncached(), &from, PAGE_FILES);
            let page = self.reads.wait(read_page).await.map_err(|error| error.to_string())?;
            selected.extend(page.names.into_iter().filter_map(&select));
            next = page.next;
        }
        // A node that had lost the shard might have read pages of a replica that is being replaced.
        self.ownership.read().await.map_err(|error| error.to_string())?;
        Ok(selected)
    }
}
