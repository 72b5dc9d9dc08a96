//! Counts what an erasure would remove, and changes nothing. It walks the rooms with the erasure's own [`Survey`], so the two agree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{Stream, StreamExt, stream};
use roomkeeper_cluster::{Ownership, Route};
use roomkeeper_owner::Rooms;
use roomkeeper_room::{Item, Rows, RowsError, read};
use roomkeeper_types::{ItemKind, LifeId, NodeId, ShardId, Timestamp, UserId, Via};
use serde::{Deserialize, Serialize};

use crate::pages::{PageRequest, Pages};
use crate::survey::{Findings, Survey};
use crate::walk::{self, Entry, Position, Room, Visitor};

/// What an erasure would remove of one user. Nodes also send it to each other with postcard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preview {
    /// Messages, edits and streamed answers, outside the user's private rooms.
    pub messages: u64,
    /// The files of those messages, and unattached uploads.
    pub files: u64,
    /// Rooms that would get an `erasure` item, because the user has written there or has a grant.
    pub rooms: u64,
    /// Private rooms.
    pub private_rooms: u64,
    /// App sessions.
    pub sessions: u64,
    /// Grants.
    pub grants: u64,
    /// Cursors.
    pub cursors: u64,
    /// Holds.
    pub holds: u64,
    /// Rooms in which the user has a notification setting or a restriction.
    pub settings: u64,
    /// Rooms whose app would get the event `erased`.
    pub app_rooms: u64,
    /// How many of `rooms` are deleted, and still kept. The other counts include their content.
    pub deleted_rooms: u64,
    /// Deleted rooms that would be purged as a whole, because their app knows the user and cannot run there.
    pub purged_rooms: u64,
    /// When the user stored the newest message that still has its content, in any room.
    pub last_message: Option<Timestamp>,
}

impl Preview {
    fn add(&mut self, other: &Self) {
        self.messages += other.messages;
        self.files += other.files;
        self.rooms += other.rooms;
        self.private_rooms += other.private_rooms;
        self.sessions += other.sessions;
        self.grants += other.grants;
        self.cursors += other.cursors;
        self.holds += other.holds;
        self.settings += other.settings;
        self.app_rooms += other.app_rooms;
        self.deleted_rooms += other.deleted_rooms;
        self.purged_rooms += other.purged_rooms;
        self.last_message = self.last_message.max(other.last_message);
    }
}

/// A line of the response to a request for previews. The last one is `Previews` or `Error`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PreviewLine {
    /// Another shard is counted, and this many are left.
    ShardsLeft(u32),
    /// In the order of the request's users.
    Previews(Vec<Preview>),
    /// Why a shard was not counted.
    Error(String),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    users: Vec<UserId>,
    shard: ShardId,
    from: Progress,
}

/// Where a count continues.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Progress {
    at: Position,
    /// What the current room has shown so far, by the user's index. It is JSON, because [`Findings`] leaves out empty fields.
    findings: BTreeMap<usize, String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Page {
    previews: Vec<Preview>,
    next: Option<Progress>,
}

impl PageRequest for Request {
    const KIND: u8 = 2;
    type Page = Page;

    fn shard(&self) -> ShardId {
        self.shard
    }

    async fn read(self, owned: Ownership, rooms: &Rooms) -> Result<Page, String> {
        let counter = Counter::resume(self.users, &self.from).map_err(|error| error.to_string())?;
        let read = walk::paced_page((&owned, rooms.reads()), self.from.at, counter).await;
        let (counter, next) = read.map_err(|error| error.to_string())?;
        counter.into_page(next).map_err(|error| error.to_string())
    }
}

impl Pages {
    /// Counts in all shards. As in an erasure, the owners work at the same time, each on one shard.
    pub(crate) fn preview(self: Arc<Self>, users: Vec<UserId>) -> impl Stream<Item = PreviewLine> + Send {
        let totals = vec![Preview::default(); users.len()];
        let left = self.node.shards().get();
        let owners = self.shards_by_owner().into_values().map(|shards| {
            let pages = self.clone();
            let users = users.clone();
            stream::iter(shards).then(move |shard| pages.clone().count_shard(users.clone(), shard)).boxed()
        });
        let counted = stream::select_all(owners.collect::<Vec<_>>());
        stream::unfold(Some((counted, totals, left)), |state| async move {
            let (mut counted, mut totals, left) = state?;
            Some(match counted.next().await {
                Some(Ok(previews)) => {
                    add_each(&mut totals, &previews);
                    (PreviewLine::ShardsLeft(left - 1), Some((counted, totals, left - 1)))
                }
                Some(Err(why)) => (PreviewLine::Error(why), None),
                None => (PreviewLine::Previews(totals), None),
            })
        })
    }

    fn shards_by_owner(&self) -> BTreeMap<NodeId, Vec<ShardId>> {
        let mut by_owner = BTreeMap::<_, Vec<_>>::new();
        for shard in self.node.shards().iter() {
            let owner = match self.node.route(shard) {
                Route::Elsewhere(owner) => owner.node,
                Route::Owned(_) | Route::Electing { .. } => self.node.identity().node,
            };
            by_owner.entry(owner).or_default().push(shard);
        }
        by_owner
    }

    async fn count_shard(
        self: Arc<Self>,
        users: Vec<UserId>,
        shard: ShardId,
    ) -> Result<Vec<Preview>, String> {
        let mut totals = vec![Preview::default(); users.len()];
        let mut request = Request { users, shard, from: Progress::default() };
        loop {
            let Page { previews, next } = self.fetch(&request).await?;
            add_each(&mut totals, &previews);
            let Some(next) = next else { return Ok(totals) };
            request.from = next;
        }
    }
}

fn add_each(totals: &mut [Preview], more: &[Preview]) {
    totals.iter_mut().zip(more).for_each(|(total, more)| total.add(more));
}

/// Counts in one page. It adds what the survey leaves to other steps: private rooms, and the files that go with their messages.
struct Counter {
    users: Vec<UserId>,
    survey: Survey,
    previews: Vec<Preview>,
    /// The deleted rooms that end in this page.
    deleted: BTreeSet<LifeId>,
}

impl Counter {
    fn resume(users: Vec<UserId>, from: &Progress) -> serde_json::Result<Self> {
        // A room that does not know its trimmed authors would make every name look like a user.
        let mut survey = Survey::new(users.clone(), false);
        for (index, json) in &from.findings {
            survey.restore(*index, Some(serde_json::from_str::<Findings>(json)?));
        }
        Ok(Self { previews: vec![Preview::default(); users.len()], users, survey, deleted: BTreeSet::new() })
    }

    fn into_page(mut self, next: Option<Position>) -> serde_json::Result<Page> {
        for ((life, _, index), work) in self.survey.take_work() {
            let is_deleted = self.deleted.contains(&life);
            let last = work.last.unwrap_or_default();
            self.previews[index].add(&Preview {
                messages: work.offsets.len() as u64,
                cursors: work.consumers.len() as u64,
                holds: work.holds.len() as u64,
                rooms: last.needs_item.into(),
                sessions: last.is_session.into(),
                grants: last.has_grant.into(),
                settings: last.has_settings.into(),
                app_rooms: (last.has_app && !is_deleted).into(),
                deleted_rooms: (last.needs_item && is_deleted).into(),
                purged_rooms: (last.has_app && is_deleted).into(),
                ..Preview::default()
            });
        }
        let mut findings = BTreeMap::new();
        for index in 0..self.users.len() {
            if let Some(found) = self.survey.findings(index) {
                findings.insert(index, serde_json::to_string(&found)?);
            }
        }
        Ok(Page { previews: self.previews, next: next.map(|at| Progress { at, findings }) })
    }

    fn count_room<R: Rows>(&mut self, rows: &R, room: &Room) -> Result<(), RowsError> {
        for (user, preview) in self.users.iter().zip(&mut self.previews) {
            if room.is_private_to(user) {
                preview.private_rooms += 1;
            } else if room.row.files.is_some() {
                preview.files += read::uploads(rows, room.life, user)?.len() as u64;
            }
        }
        Ok(())
    }

    fn count_item(&mut self, room: &Room, item: &Item) {
        let Some(index) = self.users.iter().position(|user| *user == item.from) else { return };
        let attributes = item.payload.attributes().unwrap_or_default();
        let is_own = item.via == Via::Client && !room.row.name.is_audit();
        if !is_own || attributes.kind != ItemKind::Message || attributes.is_redacted {
            return;
        }
        let preview = &mut self.previews[index];
        preview.last_message = preview.last_message.max(Some(item.time));
        if !room.is_private_to(&item.from) {
            preview.files += attributes.files.map_or(0, |files| files.len() as u64);
        }
    }
}

impl Visitor for Counter {
    const READS_APP_ROWS: bool = Survey::READS_APP_ROWS;

    fn visit<R: Rows>(&mut self, rows: &R, room: &Room, entry: Entry) -> Result<(), RowsError> {
        match &entry {
            Entry::Begin => self.count_room(rows, room)?,
            Entry::Item(item) => self.count_item(room, item),
            Entry::End => self.deleted.extend(room.row.trashed.is_some().then_some(room.life)),
            Entry::Cursor(..) | Entry::Hold(_) | Entry::AppRow { .. } | Entry::File(_) => {}
        }
        self.survey.visit(rows, room, entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::tests::{PAGE_BYTES, rows};

    #[test]
    fn rooms_that_span_pages_count_once_and_an_unknown_user_has_nothing() {
        let rows = rows();
        let users: Vec<UserId> = ["ann", "bob", "nobody"].map(|name| name.parse().unwrap()).into();
        let mut totals = vec![Preview::default(); users.len()];
        let mut next = Some(Progress::default());
        while let Some(from) = next {
            let mut counter = Counter::resume(users.clone(), &from).unwrap();
            let end = walk::page(&rows, from.at, PAGE_BYTES, &mut counter).unwrap();
            let sent = postcard::to_vec(&counter.into_page(end).unwrap()).unwrap();
            let page: Page = postcard::from_bytes(&sent).unwrap();
            add_each(&mut totals, &page.previews);
            next = page.next;
        }
        let author = |messages, rooms| Preview {
            messages,
            rooms,
            last_message: Some(Timestamp(1)),
            ..Preview::default()
        };
        assert_eq!(totals, [author(2, 2), author(30, 3), Preview::default()]);
    }
}
