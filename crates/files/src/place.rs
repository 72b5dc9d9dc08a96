//! Keeps this node at the cluster's place of files.
//!
//! A node with `files.place` uses that place, and records it for the cluster once after its start. Other nodes follow the record, each
//! with its own credentials. A heartbeat in the place keeps other clusters from adopting this one, and from deleting the objects
//! of its former clusters.
//!
//! A setting that differs from the record may be mistyped, so the node uses it only once the cluster's objects are copied there.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use roomkeeper_cluster::{Job, JobKind, Node, file_place};
use roomkeeper_objects::{Error, FileStore, Lease};
use roomkeeper_owner::Rooms;
use roomkeeper_types::ClusterId;
use tokio::time::{Instant, sleep_until, timeout};

const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// A cluster counts as running until it has missed this many heartbeats.
const MISSED_HEARTBEATS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Opens a place with this node's credentials, and sends no request.
pub type OpenPlace = Box<dyn Fn(&str) -> Result<FileStore, Error> + Send + Sync>;

/// A node's `files.place`.
pub enum PlaceSetting {
    /// It names a place, or else `embedded`.
    Set(Option<FileStore>),
    /// The node uses the cluster's place.
    Unset(OpenPlace),
}

pub(crate) struct PlaceKeeper {
    node: Node,
    rooms: Arc<Rooms>,
    setting: PlaceSetting,
    is_recorded: bool,
    /// Whether the place of the setting was seen to have objects of this cluster.
    has_objects: bool,
    job: Job,
}

impl PlaceKeeper {
    /// The node has its place when this returns.
    pub(crate) fn new(node: Node, rooms: Arc<Rooms>, setting: PlaceSetting) -> Self {
        let job = node.jobs().job(JobKind::FilePlace, "");
        let keeper = Self { node, rooms, setting, is_recorded: false, has_objects: false, job };
        keeper.open();
        keeper
    }

    pub(crate) async fn run(mut self) {
        let mut records = self.node.watch_records(&[file_place::TABLE]);
        let mut due = Instant::now();
        loop {
            let is_open = self.open();
            tokio::select! {
                Some(_) = records.next_change() => {}
                () = sleep_until(due), if is_open => {
                    let pause = self.announce_and_report().await;
                    due = Instant::now() + pause;
                }
                else => return,
            }
        }
    }

    /// Gives rooms the place that applies now. Returns false if it cannot be opened.
    fn open(&self) -> bool {
        if self.unconfirmed_move().is_some() {
            // The next announcement examines the place, and reports on it.
            self.rooms.lose_file_store();
            return true;
        }
        match self.current_store() {
            Ok(store) => {
                self.rooms.use_file_store(store);
                true
            }
            Err(error) => {
                self.job.fail(error);
                self.rooms.lose_file_store();
                false
            }
        }
    }

    fn current_store(&self) -> Result<Option<FileStore>, String> {
        let open = match &self.setting {
            PlaceSetting::Set(store) => return Ok(store.clone()),
            PlaceSetting::Unset(open) => open,
        };
        let Some(place) = self.recorded_place()? else { return Ok(None) };
        match self.rooms.file_store() {
            Some(store) if store.place() == place => Ok(Some(store)),
            Some(_) | None => open(&place).map(Some).map_err(|error| error.to_string()),
        }
    }

    fn recorded_place(&self) -> Result<Option<String>, String> {
        file_place::read(&self.node.records().borrow()).map_err(|error| error.to_string())
    }

    /// The setting's store and the recorded place, if they differ and the store may lack the cluster's objects.
    fn unconfirmed_move(&self) -> Option<(&FileStore, String)> {
        let PlaceSetting::Set(Some(store)) = &self.setting else { return None };
        // The setting replaces an unreadable record.
        let recorded = self.recorded_place().ok().flatten()?;
        let is_confirmed = self.is_recorded || self.has_objects || recorded == store.place();
        (!is_confirmed).then_some((store, recorded))
    }

    /// Returns the pause before the next call.
    async fn announce_and_report(&mut self) -> Duration {
        let interval = heartbeat_interval(&self.rooms);
        if let Err(error) = self.announce().await {
            self.job.fail(error);
            return interval.min(RETRY_PAUSE);
        }
        match self.rooms.file_store() {
            Some(_) => self.job.succeed(),
            None => self.job.remove(),
        }
        interval
    }

    /// The heartbeat comes first, so that the cluster records no place that does not work.
    async fn announce(&mut self) -> Result<(), String> {
        let must_record = matches!(self.setting, PlaceSetting::Set(_)) && !self.is_recorded;
        let patience = heartbeat_interval(&self.rooms);
        let may_record = must_record && timeout(patience, self.node.wait_for_records()).await.is_ok();
        self.confirm_move().await?;
        let store = self.current_store()?;
        if let Some(store) = &store
            && (must_record || self.writes_heartbeats())
        {
            write_heartbeat(&self.node, &self.rooms, store).await.map_err(|error| error.to_string())?;
            announce_former(&self.node, store).await?;
        }
        if may_record {
            let key = file_place::KEY.to_owned();
            let present = self.node.records().borrow().get(&(file_place::TABLE, key.clone())).cloned();
            let wanted = store.map(|store| file_place::encode(store.place()));
            self.is_recorded = present == wanted
                || self
                    .node
                    .set_record(file_place::TABLE, key, present, wanted)
                    .await
                    .map_err(|error| format!("cannot record files.place: {error}"))?;
        }
        Ok(())
    }

    async fn confirm_move(&mut self) -> Result<(), String> {
        if let Some((store, recorded)) = self.unconfirmed_move() {
            if !has_objects(&self.node, store).await? {
                let place = store.place();
                return Err(format!(
                    "files.place is {place}, but the cluster's objects are in {recorded}: copy them, or correct the setting"
                ));
            }
            self.has_objects = true;
            self.open();
        }
        Ok(())
    }

    /// The first two nodes that answer do, also without a majority. One of them may lack credentials.
    fn writes_heartbeats(&self) -> bool {
        let own = self.node.identity().node;
        self.node.map().nodes.iter().filter(|other| other.alive && other.node < own).count() < 2
    }
}

fn former_clusters(node: &Node) -> Result<Vec<ClusterId>, String> {
    file_place::former_clusters(&node.records().borrow()).map_err(|error| error.to_string())
}

/// Whether a place has a folder of this cluster, or of one that it was restored from.
async fn has_objects(node: &Node, store: &FileStore) -> Result<bool, String> {
    for cluster in [node.identity().cluster].into_iter().chain(former_clusters(node)?) {
        if !store.cluster_folder(&cluster.to_string()).await.map_err(|error| error.to_string())?.is_empty {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn announce_former(node: &Node, store: &FileStore) -> Result<(), String> {
    let names = former_clusters(node)?.iter().map(ToString::to_string).collect();
    store.add_former(&node.identity().cluster.to_string(), names).await.map_err(|error| error.to_string())
}

fn heartbeat_interval(rooms: &Rooms) -> Duration {
    rooms.config().files.sweep_every.min(HEARTBEAT_INTERVAL_MAX)
}

/// Returns the storage's time.
pub(crate) async fn write_heartbeat(
    node: &Node,
    rooms: &Rooms,
    store: &FileStore,
) -> Result<SystemTime, Error> {
    let length = heartbeat_interval(rooms) * MISSED_HEARTBEATS;
    let lease = Lease { length, is_provisional: false };
    store.write_heartbeat(&node.identity().cluster.to_string(), lease).await
}
