//! Locates rooms that were placed on another shard than their name hashes to.
//!
//! A name's hash shard is its authority: it holds the room, or a forward to the shard that does. A forward is made
//! once, before its room, and is permanent. So what any copy of the hash shard says of a forward is true however
//! old the copy is, and only "there is none" has to be asked of the shard's owner.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_room::row::NameRow;
use roomkeeper_room::{Command, Forward, Outcome, Refusal, RowsError, read};
use roomkeeper_types::{Epoch, RoomName, ShardId};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::payload::LocateRequest;
use crate::router::Route;
use crate::shard::completion::Completion;
use crate::shard::ownership::{Ownership, SubmitError};

/// A node that owns the shard answers at once, or after a commit.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two questions. A node that answers "not me" has not heard of the next owner yet.
const PAUSE: Duration = Duration::from_millis(50);

/// How many names the shards owned here forward. A forward stays when its room is deleted, so their number is limited
/// (`Tuning::forwards_max`).
#[derive(Debug, Clone, Default)]
pub(crate) struct Forwards(Arc<Mutex<HashMap<ShardId, (Epoch, u64)>>>);

impl Forwards {
    /// The number in this ownership; `None` if it was not asked for before, and has to be added.
    fn of(&self, held: &Ownership) -> Option<u64> {
        let mut counts = self.0.lock();
        let (epoch, count) = counts.entry(held.shard()).or_default();
        if *epoch == held.epoch() {
            return Some(*count);
        }
        (*epoch, *count) = (held.epoch(), 0);
        None
    }

    fn add(&self, shard: ShardId, of: Epoch, more: u64) {
        if let Some((epoch, count)) = self.0.lock().get_mut(&shard)
            && *epoch == of
        {
            *count += more;
        }
    }
}

/// Nobody said where a room is. Asking again is safe.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LocateError {
    /// The name's hash shard has no owner.
    #[error("{0}, which knows where the room is, has no owner at the moment")]
    NoOwner(ShardId),
    /// Its owner gave no answer.
    #[error("the owner of {shard}, which knows where the room is, gave no answer: {why}")]
    Unanswered {
        /// The hash shard.
        shard: ShardId,
        /// What happened.
        why: String,
    },
}

impl Node {
    /// The shard that holds the room of this name, or would hold it. Asks the owner of the name's hash shard, and waits
    /// for one until `deadline`.
    ///
    /// # Errors
    /// [`LocateError`].
    pub async fn locate(&self, room: &RoomName, deadline: Instant) -> Result<ShardId, LocateError> {
        self.inquire(LocateRequest { room: room.clone(), place: false }, deadline).await
    }

    /// Places a name that has no room yet on a shard with little load ([`Node::least_loaded_shard`]). This is
    /// permanent. Returns the shard that holds the name's room, or would hold it. That is the hash shard if it has
    /// little load, or holds the room already.
    ///
    /// # Errors
    /// [`LocateError`]; the name may have been put somewhere.
    pub async fn place(&self, room: &RoomName, deadline: Instant) -> Result<ShardId, LocateError> {
        self.inquire(LocateRequest { room: room.clone(), place: true }, deadline).await
    }

    async fn inquire(&self, inquiry: LocateRequest, deadline: Instant) -> Result<ShardId, LocateError> {
        let shard = self.shard_of(&inquiry.room);
        let request = Request::Locate(inquiry.clone()).encode();
        loop {
            let why = match self.wait_route(shard, None, deadline).await {
                Route::Owned(ownership) => match self.shared.inquire_here(&ownership, &inquiry).await {
                    Ok(found) => return Ok(found),
                    Err(error) => error.to_string(),
                },
                Route::Elsewhere(owner) => {
                    let left = deadline.saturating_duration_since(Instant::now()).min(ASK_TIMEOUT);
                    let answer = self.shared.consensus.look_up(owner.node, request.clone(), left).await;
                    match answer.map(|bytes| Answer::decode(&bytes)) {
                        Ok(Ok(Answer::Located(found))) => return Ok(found),
                        Ok(Ok(Answer::Later(why))) => why,
                        Ok(Ok(_)) => format!("{} sent an unexpected answer", owner.node),
                        Ok(Err(error)) => error.to_string(),
                        Err(error) => error.to_string(),
                    }
                }
                Route::Electing { .. } => return Err(LocateError::NoOwner(shard)),
            };
            if Instant::now() + PAUSE >= deadline {
                return Err(LocateError::Unanswered { shard, why });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// The owner does not know.
#[derive(Debug, thiserror::Error)]
enum UnknownHere {
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error("rows are unreadable: {0}")]
    Rows(#[from] RowsError),
    #[error("the log answered {0:?}")]
    Unexpected(Outcome),
}

impl Shared {
    /// Answers another node, as owner of the name's hash shard only.
    pub(crate) async fn answer_inquiry(&self, inquiry: &LocateRequest) -> Answer {
        let shard = inquiry.room.hash_shard(self.identity.shards);
        let Some(held) = self.table.known(shard).held else {
            return Answer::Later(format!("{} does not own {shard}", self.identity.node));
        };
        match self.inquire_here(&held, inquiry).await {
            Ok(found) => Answer::Located(found),
            Err(error) => Answer::Later(error.to_string()),
        }
    }

    async fn inquire_here(&self, held: &Ownership, inquiry: &LocateRequest) -> Result<ShardId, UnknownHere> {
        let (here, room) = (held.shard(), &inquiry.room);
        if let Some(settled) = self.find_room(held, room).await? {
            return Ok(settled);
        }
        if !inquiry.place {
            return Ok(here);
        }
        let Some(to) = self.least_loaded_shard().filter(|shard| *shard != here) else { return Ok(here) };
        if !self.may_forward(held).await? {
            return Ok(here);
        }
        let (done, outcome) = oneshot::channel();
        let command = Command::Forward(Forward { room: room.clone(), to });
        // Nobody may wait any more: the forward is made all the same.
        held.submit(command, Completion::new(move |outcome| drop(done.send(outcome)))).await;
        let dropped = |_| SubmitError::Unknown("it was dropped".to_owned());
        match outcome.await.map_err(dropped)?? {
            Outcome::Forwarded { to } => {
                self.forwards.add(here, held.epoch(), 1);
                Ok(to)
            }
            Outcome::Refused(Refusal::AlreadyExists) => Ok(here),
            other => Err(UnknownHere::Unexpected(other)),
        }
    }

    /// Whether the shard forwards fewer names than it may. The first call in an ownership begins to count them and does not wait,
    /// since there may be many names.
    async fn may_forward(&self, held: &Ownership) -> Result<bool, UnknownHere> {
        let most = self.tuning.forwards_max;
        if let Some(count) = self.forwards.of(held) {
            return Ok(count < most);
        }
        let (rows, shard, epoch) = (held.read().await?.view(), held.shard(), held.epoch());
        let (reads, forwards) = (self.reads.clone(), self.forwards.clone());
        self.tasks.spawn(async move {
            match reads.wait(move || read::forwards(&rows, most)).await {
                Ok(count) => forwards.add(shard, epoch, count),
                Err(error) => tracing::error!(%shard, %error, "cannot count the names that are forwarded"),
            }
        });
        Ok(true)
    }

    /// The shard that is known to hold the room: the shard itself if it is there, or the one that it is forwarded to.
    async fn find_room(&self, held: &Ownership, room: &RoomName) -> Result<Option<ShardId>, UnknownHere> {
        let (rows, room) = (Arc::new(held.read().await?.view()), room.clone());
        let found = tokio::select! {
            found = self.reads.read(&rows, move |rows| read::name_row(&**rows, &room)) => found?,
            () = held.lost() => return Err(SubmitError::NotProposed.into()),
        };
        Ok(found.map(|row| match row {
            NameRow::Life(_) => held.shard(),
            NameRow::Forward { shard, .. } => shard,
        }))
    }
}
