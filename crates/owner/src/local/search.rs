//! The command `search`: in one room at its owner, or in a reader's rooms, with one request for each node.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use roomkeeper_auth::Identity;
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{Owned, View, errors};
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{Command, Error, ErrorCode, Rooms as ListRooms, Search, SearchOk};
use roomkeeper_room::{RowsError, read};
use roomkeeper_types::{Action, LifeId};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::across::{Across, Answers, Partial};
use super::list::visible_names;
use super::privileged::is_privileged_read;
use super::{LocalRoom, current_view};
use crate::audit::AccessKind;
use crate::rooms::Rooms;
use crate::search::{Plan, SearchPage, Searched};

/// Most rooms that one node searches for one command.
const ROOMS_MAX: usize = 2_000;
/// A busy node answers the retry. Leaving its hits out would lose them for the whole search.
const PARTIAL: Partial = Partial {
    timeout: Duration::from_secs(3),
    tolerates: |error| error.retry && error.code != ErrorCode::RateLimited,
};

/// A search that may run now. It keeps its slot until its thread has finished, even if its client is gone.
struct Admitted {
    /// Each with rows that hold everything acked before the command.
    shards: Vec<(Owned, View)>,
    _slot: OwnedSemaphorePermit,
    _turn: OwnedSemaphorePermit,
}

impl Admitted {
    async fn wait(rooms: &Rooms, reader: &Identity, shards: &[Owned]) -> Result<Self, Error> {
        let payer = Payer::of(reader);
        let turn =
            rooms.searches.queue.take_turn(rooms.limiter.work.account_of(&payer, Instant::now())).await?;
        let bill = rooms.limiter.work.admit_read(payer).await?;
        // No slot waits for a quorum, and no view waits for a slot: it would delay scrubs.
        try_join_all(shards.iter().map(|owned| current_view(rooms, owned))).await?;
        let slot = rooms.searches.queue.take_slot().await?;
        if !shards.iter().all(|owned| owned.is_current()) {
            return Err(errors::ownership_lost());
        }
        let shards = shards.iter().map(|owned| (owned.clone(), bill.meter(owned.view()))).collect();
        Ok(Self { shards, _slot: slot, _turn: turn })
    }

    /// Searches a life of the only shard.
    fn scan_room(
        &self,
        rooms: &Rooms,
        reader: &Identity,
        plan: &Plan,
        life: LifeId,
    ) -> Result<SearchPage, RowsError> {
        let room = searchable(&self.shards[0], reader, life)?;
        rooms.searches.scan(reader.user(), plan, room.as_slice(), Instant::now())
    }

    /// Searches the rooms that a list would show. `None`: they are too many, and the search is not partial.
    fn scan_listed(
        &self,
        rooms: &Rooms,
        reader: &Identity,
        plan: &Plan,
        list: &ListRooms,
    ) -> Result<Option<SearchPage>, RowsError> {
        let begun = Instant::now();
        let mut searched: Vec<Searched> = Vec::new();
        let mut is_cut = false;
        for shard in &self.shards {
            let names = visible_names(&shard.1, reader, list, ROOMS_MAX + 1)?;
            for (_, life) in names.found {
                searched.extend(searchable(shard, reader, life)?);
            }
            is_cut = names.next.is_some() || searched.len() > ROOMS_MAX;
            if is_cut {
                break;
            }
        }
        if is_cut && !list.partial {
            return Ok(None);
        }
        searched.truncate(ROOMS_MAX);
        for room in &searched {
            if is_privileged_read(&room.rows, reader, &room.info, &[Action::History])? {
                rooms.record_access_across(AccessKind::Search, list.prefix.as_deref(), reader);
                break;
            }
        }
        let mut found = rooms.searches.scan(reader.user(), plan, &searched, begun)?;
        found.incomplete = is_cut;
        Ok(Some(found))
    }
}

/// The room of this life, if the reader may read its history.
fn searchable(
    (owned, rows): &(Owned, View),
    reader: &Identity,
    life: LifeId,
) -> Result<Option<Searched>, RowsError> {
    let Some(info) = read::life(rows, life)? else { return Ok(None) };
    let visibility = Reader::new(reader, &info.room).visibility(rows, life, info.options.access)?;
    if !visibility.allows_any(&[Action::History]) {
        return Ok(None);
    }
    let first = visibility.narrow(info.clone()).first;
    Ok(Some(Searched { rows: rows.clone(), info, first, epoch: owned.epoch(), now: owned.now() }))
}

impl LocalRoom {
    /// Finds a page of hits among everything acked before the call.
    ///
    /// # Errors
    /// `bad_request`, `not_found`, `recreated`, `forbidden`, `rate_limited`; `unavailable`, …
    pub(super) async fn search(&self, identity: &Identity, search: &Search) -> Result<SearchOk, Error> {
        let plan = Plan::new(search)?;
        let admitted = Admitted::wait(&self.rooms, identity, std::slice::from_ref(&self.owned)).await?;
        let view = &admitted.shards[0].1;
        let room = self.visible_in(view, identity, &[Action::History], search.room.life).await?;
        self.audit_read(AccessKind::Search, (view, &room.info), identity, &[Action::History]).await?;
        let life = room.info.life;
        let rooms = self.rooms.clone();
        let reader = identity.clone();
        let scan = move || admitted.scan_room(&rooms, &reader, &plan, life);
        tokio::select! {
            found = self.rooms.read_rows_for(identity.user(), scan) => found.map(SearchPage::into_reply),
            () = self.owned.lost() => Err(errors::ownership_lost()),
        }
    }
}

impl Rooms {
    /// Finds a page of hits in the rooms that [`Rooms::list`] would show.
    ///
    /// # Errors
    /// `bad_request`, also for too many rooms. `rate_limited`. `unavailable`: a shard has no owner, or an owner did not answer in time.
    /// A partial search leaves those rooms out instead.
    pub async fn search(self: &Arc<Self>, reader: &Identity, search: &Search) -> Result<SearchOk, Error> {
        let limit = Plan::new(search)?.limit;
        let across = Across {
            command: Command::Search(Box::new(search.clone())),
            partial: search.partial.then_some(PARTIAL),
            decode: SearchPage::decode,
        };
        let own = |shards: Vec<Owned>| async move { self.search_owned(reader, &shards, search).await };
        let Answers { parts, incomplete } = across.ask(self, reader, own).await?;
        let mut found = SearchPage::merge(parts, limit);
        found.incomplete |= incomplete;
        Ok(found.into_reply())
    }

    /// This node's part of that page, for these of its shards.
    ///
    /// # Errors
    /// `bad_request`, `rate_limited`; `unavailable`: this node has lost one of the shards; `timeout`, `internal`.
    pub async fn search_owned(
        self: &Arc<Self>,
        reader: &Identity,
        shards: &[Owned],
        search: &Search,
    ) -> Result<SearchPage, Error> {
        if shards.is_empty() {
            return Ok(SearchPage::default());
        }
        let plan = Plan::new(search)?;
        let list = ListRooms {
            prefix: search.prefix.clone(),
            granted: search.granted,
            partial: search.partial,
            ..ListRooms::default()
        };
        let admitted = Admitted::wait(self, reader, shards).await?;
        let rooms = self.clone();
        let user = reader.user();
        let reader = reader.clone();
        let found =
            self.read_rows_for(user, move || admitted.scan_listed(&rooms, &reader, &plan, &list)).await?;
        found.ok_or_else(|| {
            Error::bad_request(format!(
                "prefix: a search covers at most {ROOMS_MAX} rooms of each node; narrow it with prefix or granted"
            ))
        })
    }
}
