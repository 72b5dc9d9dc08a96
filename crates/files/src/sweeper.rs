//! Sweeps the shards that this node owns, one at a time.
//!
//! A folder's name has the shard that holds its row: rooms never change shards, a restore keeps each shard's number, and an import makes
//! new folders. So a shard's rows alone decide about the folders below its prefix.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_cluster::{Job, JobKind, Node, Ownership, Reads, Route};
use roomkeeper_objects::{Error, FileStore, Swept};
use roomkeeper_owner::{Rooms, folder_prefix};
use roomkeeper_room::read;
use tokio::time::sleep;

use crate::adoption::{self, Adoption};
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
}

impl Sweeper {
    pub(crate) fn new(node: Node, rooms: Arc<Rooms>) -> Self {
        let schedule = Schedule::new(node.shards());
        let job = node.jobs().job(JobKind::FileSweep, "");
        Self { node, rooms, schedule, job }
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
        let shard = ownership.shard();
        let mut adoptions: Vec<Option<Adoption>> = vec![None];
        adoptions.extend(adoption::adopted(&self.node).into_iter().map(Some));
        for adoption in adoptions {
            let cluster = adoption.map_or(self.node.identity().cluster, |adoption| adoption.cluster);
            if let Some(adoption) = adoption {
                adoption.check_silence(store).await?;
            }
            let keep_removed = self.rooms.config().files.keep_removed;
            let prefix = folder_prefix(cluster, shard);
            let lookup = Lookup {
                node: self.node.clone(),
                reads: self.rooms.reads().clone(),
                ownership: ownership.clone(),
                adoption,
            };
            let find_named = move |listed: Vec<String>| lookup.clone().find_named(listed);
            let Swept { marked, unmarked, deleted, .. } =
                store.sweep(&prefix, keep_removed, adoption.map(Adoption::system_time), find_named).await?;
            if marked + unmarked + deleted > 0 {
                tracing::info!(%shard, %cluster, marked, unmarked, deleted, "swept removed files");
            }
        }
        Ok(())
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
        let store = self.ownership.read().await.map_err(|error| error.to_string())?;
        let listed: HashSet<String> = listed.into_iter().collect();
        let mut named = HashSet::new();
        let mut next = Some(Vec::new());
        while let Some(from) = next.take() {
            let store = store.clone();
            let read_page = move || read::folders(&store.view().uncached(), &from, PAGE_FILES);
            let page = self.reads.wait(read_page).await.map_err(|error| error.to_string())?;
            named.extend(page.names.into_iter().filter(|name| listed.contains(name)));
            next = page.next;
        }
        // A node that had lost the shard might have read pages of a replica that is being replaced.
        self.ownership.read().await.map_err(|error| error.to_string())?;
        if let Some(ended) = self.adoption.filter(|it| !adoption::adopted(&self.node).contains(it)) {
            return Err(format!("cluster {} is no longer adopted", ended.cluster));
        }
        Ok(named)
    }
}
