//! The busiest rooms and users, and the clients that reach a limit. Nodes count only while an operator asks.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::sync::{Arc, Weak};
use std::time::Duration;

use roomkeeper_fair::{Mutex, RwLock};
use roomkeeper_room::Effect;
use roomkeeper_types::{NodeId, RoomName, ShardId, UserId};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::LocalNode;
use super::exchange::{Exchange, Question};
use super::stored::owned_shards;

/// Recordings that a node runs at once.
const RECORDINGS_MAX: usize = 4;
/// Names in one table of a recording. A full table drops its less active half.
const NAMES_MAX: usize = 20_000;

/// The response to `GET /v1/cluster/activity`. Each list has the busiest first: the one with the largest share of
/// the count or of the bytes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// Messages stored, by room.
    pub rooms: Vec<Tally>,
    /// Messages stored, by sender.
    pub users: Vec<Tally>,
    /// Commands that a limit refused, by user, or by address if the user is not known yet.
    pub limited: Vec<Tally>,
    /// What the figures lack.
    pub errors: Vec<String>,
}

/// What one room, user or client did.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Tally {
    /// Its name.
    pub name: String,
    /// Messages or refusals.
    pub count: u64,
    /// The bytes of the messages' data, and of uploads.
    pub bytes: u64,
    /// A node that counted them: for a room, its owner.
    pub node: NodeId,
    /// The limit behind the latest refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Activity {
    /// The longest time that one question may cover.
    pub const DURING_MAX: Duration = Duration::from_secs(5);
    /// The longest list.
    pub const LISTED_MAX: usize = 1_000;

    /// Adds the activity of another node or period.
    pub fn merge(&mut self, other: Self) {
        merge(&mut self.rooms, other.rooms);
        merge(&mut self.users, other.users);
        merge(&mut self.limited, other.limited);
        self.errors.extend(other.errors);
        self.errors.sort();
        self.errors.dedup();
    }
}

fn merge(tallies: &mut Vec<Tally>, more: Vec<Tally>) {
    let mut table = Table::default();
    std::mem::take(tallies).into_iter().chain(more).for_each(|tally| table.add(tally));
    *tallies = table.take_top();
}

/// Tallies by name.
#[derive(Default)]
struct Table(HashMap<String, Tally>);

impl Table {
    fn add(&mut self, tally: Tally) {
        if let Some(sum) = self.0.get_mut(&tally.name) {
            *sum = Tally { count: sum.count + tally.count, bytes: sum.bytes + tally.bytes, ..tally };
            return;
        }
        if self.0.len() >= NAMES_MAX {
            let share = self.shares();
            let mut shares: Vec<u128> = self.0.values().map(&share).collect();
            let median = *shares.select_nth_unstable(NAMES_MAX / 2).1;
            self.0.retain(|_, tally| share(tally) > median);
        }
        self.0.insert(tally.name.clone(), tally);
    }

    /// Gives a tally's share of the count or of the bytes, whichever is larger, over a common denominator.
    fn shares(&self) -> impl Fn(&Tally) -> u128 + use<> {
        let count: u128 = self.0.values().map(|tally| u128::from(tally.count)).sum();
        let bytes: u128 = self.0.values().map(|tally| u128::from(tally.bytes)).sum();
        move |tally: &Tally| {
            (u128::from(tally.count) * bytes.max(1)).max(u128::from(tally.bytes) * count.max(1))
        }
    }

    fn take_top(&mut self) -> Vec<Tally> {
        let share = self.shares();
        let mut top: Vec<Tally> = std::mem::take(&mut self.0).into_values().collect();
        top.sort_by(|one, other| share(other).cmp(&share(one)).then_with(|| one.name.cmp(&other.name)));
        top.truncate(Activity::LISTED_MAX);
        top
    }
}

/// What one node counts for one question.
struct Recording {
    node: NodeId,
    /// The shards that the node owned at the beginning. Its other replicas apply the same messages as their owners.
    shards: HashSet<ShardId>,
    prefix: String,
    tables: Mutex<Tables>,
}

#[derive(Default)]
struct Tables {
    rooms: Table,
    users: Table,
    limited: Table,
}

impl Recording {
    fn tally(&self, name: &dyn Display, count: usize, bytes: usize) -> Tally {
        Tally {
            name: name.to_string(),
            count: count as u64,
            bytes: bytes as u64,
            node: self.node,
            reason: None,
        }
    }

    fn applied(&self, effects: &[Effect]) {
        for effect in effects {
            if let Effect::Appended { room, items, .. } = effect
                && room.as_str().starts_with(&self.prefix)
            {
                let mut tables = self.tables.lock();
                for run in items.chunk_by(|one, next| one.from == next.from) {
                    let bytes = run.iter().map(|item| item.payload.bytes.len()).sum();
                    tables.rooms.add(self.tally(room, run.len(), bytes));
                    tables.users.add(self.tally(&run[0].from, run.len(), bytes));
                }
            }
        }
    }
}

/// The running recordings of one node.
#[derive(Default)]
pub(super) struct Recorder(RwLock<Vec<Weak<Recording>>>);

impl Recorder {
    /// Runs on the apply threads.
    pub(super) fn applied(&self, shard: ShardId, effects: &[Effect]) {
        for recording in self.0.read().iter().filter_map(Weak::upgrade) {
            if recording.shards.contains(&shard) {
                recording.applied(effects);
            }
        }
    }

    pub(super) fn uploaded(&self, room: &RoomName, user: &UserId, bytes: usize) {
        for recording in self.0.read().iter().filter_map(Weak::upgrade) {
            if room.as_str().starts_with(&recording.prefix) {
                let mut tables = recording.tables.lock();
                tables.rooms.add(recording.tally(room, 0, bytes));
                tables.users.add(recording.tally(user, 0, bytes));
            }
        }
    }

    pub(super) fn refused(&self, client: &dyn Display, reason: &str) {
        for recording in self.0.read().iter().filter_map(Weak::upgrade) {
            let tally = Tally { reason: Some(reason.to_owned()), ..recording.tally(client, 1, 0) };
            recording.tables.lock().limited.add(tally);
        }
    }

    /// Feeds the recording until it is dropped.
    fn start(&self, recording: &Arc<Recording>) -> Result<(), String> {
        let mut running = self.0.write();
        running.retain(|recording| recording.strong_count() > 0);
        if running.len() >= RECORDINGS_MAX {
            return Err(format!("it records for {RECORDINGS_MAX} other operators; try again"));
        }
        running.push(Arc::downgrade(recording));
        Ok(())
    }
}

/// Counts at this node for a while.
pub(super) async fn record(local: &LocalNode, during: Duration, prefix: String) -> Result<Activity, String> {
    let recording = Arc::new(Recording {
        node: local.host.identity().node,
        shards: owned_shards(local).iter().map(|owned| owned.shard()).collect(),
        prefix,
        tables: Mutex::default(),
    });
    local.customers.recorder.start(&recording)?;
    sleep(during.min(Activity::DURING_MAX)).await;
    let mut tables = std::mem::take(&mut *recording.tables.lock());
    Ok(Activity {
        rooms: tables.rooms.take_top(),
        users: tables.users.take_top(),
        limited: tables.limited.take_top(),
        errors: Vec::new(),
    })
}

impl Exchange {
    /// Has all nodes count for `during`, which is at most [`Activity::DURING_MAX`]. Messages count only in rooms with this prefix.
    pub async fn activity(&self, during: Duration, prefix: String) -> Activity {
        let (answers, errors) = self.ask(&Question::Activity { during, prefix }, during).await;
        let mut activity = Activity { errors, ..Activity::default() };
        answers.into_iter().for_each(|(_, part)| activity.merge(part));
        activity
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_bytes_and_most_messages_both_lead() {
        let mut table = Table::default();
        for (name, count, bytes) in
            [("chat", 9, 90), ("flood", 50, 50), ("photo", 1, 900), ("video", 0, 90_000)]
        {
            table.add(Tally { name: name.to_owned(), count, bytes, node: NodeId(1), reason: None });
        }
        let names: Vec<String> = table.take_top().into_iter().map(|tally| tally.name).collect();
        assert_eq!(names, ["video", "flood", "chat", "photo"]);
    }

    #[test]
    fn busy_name_outlasts_any_number_of_quiet_ones() {
        let tally = |name: String| Tally { name, count: 1, bytes: 0, node: NodeId(1), reason: None };
        let mut table = Table::default();
        for quiet in 0..3 * NAMES_MAX {
            table.add(tally(quiet.to_string()));
            if quiet % 100 == 0 {
                table.add(tally("busy".to_owned()));
            }
            assert!(table.0.len() <= NAMES_MAX);
        }
        let top = table.take_top();
        assert_eq!((top[0].name.as_str(), top[0].count), ("busy", 600));
    }
}
