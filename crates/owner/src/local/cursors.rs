//! Moves and reads the cursors of a room's consumers.

use std::sync::Arc;

use roomkeeper_auth::{Action, Identity};
use roomkeeper_host::{Completion, View, errors};
use roomkeeper_identity::is_of_another;
use roomkeeper_protocol::{Commit, CommitOk, Error};
use roomkeeper_room::read::{RoomInfo, Tail};
use roomkeeper_room::{Act, Command, Commit as CommitEntry, CursorId, Outcome, RowsError, read};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{LifeId, Offset, ReadMark};

use super::LocalRoom;
use super::write::unexpected;
use crate::tails::Tails;

/// How far a consumer has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// The last offset it has committed; 0: none yet.
    pub committed: Offset,
    /// For the consumer `read`, all that is new for its user. For any other, its backlog.
    pub unread: u64,
}

impl Cursor {
    /// `info` is the room as the asker sees it. May block.
    pub(super) fn read(
        view: &View,
        tails: &Tails,
        info: &RoomInfo,
        id: &CursorId,
    ) -> Result<Self, RowsError> {
        match Self::read_quickly(view, info, id)? {
            Some(cursor) => Ok(cursor),
            None => tails.with(info.life, |tail| Self::read_news(view, tail, info, id)),
        }
    }

    /// `None`: that takes the room's items.
    fn read_quickly(view: &View, info: &RoomInfo, id: &CursorId) -> Result<Option<Self>, RowsError> {
        let committed = read::cursor(view, info.life, id)?.unwrap_or_default();
        let may_have_news = committed.next().max(info.first) < info.next || info.may_have_threads();
        if ReadMark::of(&id.consumer) == Some(ReadMark::Room) && may_have_news {
            return Ok(None);
        }
        Ok(Some(Self { committed, unread: read::backlog(view, info, committed)? }))
    }

    fn read_news(view: &View, tail: &mut Tail, info: &RoomInfo, id: &CursorId) -> Result<Self, RowsError> {
        tail.advance(view, read::life(view, info.life)?.as_ref().unwrap_or(info))?;
        let news = tail.news(view, info, id)?;
        Ok(Self { committed: news.committed, unread: news.counts.total() })
    }
}

impl LocalRoom {
    /// Moves a consumer's cursor: of the user who asks, unless the command names another one.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `rate_limited`; `bad_request` beyond the last message; `unavailable`, …
    pub(crate) async fn commit(&self, identity: &Identity, commit: Commit) -> Result<CommitOk, Error> {
        let offset = commit.offset;
        let entry = self.commit_entry(identity, commit).await?;
        if sabotage::is(Bug::CommitNotStored) && offset.get() % 3 == 1 {
            return Ok(CommitOk { committed: offset });
        }
        self.committed(self.submit(entry).await?)
    }

    /// Queues a commit that may wait for a log entry to share, and returns. `answer` gets the result of [`LocalRoom::commit`].
    pub(crate) async fn commit_lazily(
        self: Arc<Self>,
        identity: &Identity,
        commit: Commit,
        answer: impl FnOnce(Result<CommitOk, Error>) + Send + 'static,
    ) {
        let entry = match self.commit_entry(identity, commit).await {
            Ok(entry) => entry,
            Err(error) => return answer(Err(error)),
        };
        let room = self.clone();
        let done = Completion::new(move |outcome| {
            let outcome = outcome.map_err(|error| errors::unsubmitted(&error));
            answer(outcome.and_then(|outcome| room.committed(outcome)));
        });
        self.owned.submit(entry, done.lazy()).await;
    }

    /// The log's form of a commit, if the client's grant allows it.
    async fn commit_entry(&self, identity: &Identity, commit: Commit) -> Result<Command, Error> {
        let manages = commit.reset || is_of_another(&commit, identity.user());
        let act = if manages { Act::Manage } else { Act::Read(Action::Subscribe) };
        let life = self.check_rights(identity, act, commit.room.life).await?;
        let Commit { consumer, offset, reset, user, .. } = commit;
        let cursor = CursorId { user: user.unwrap_or_else(|| identity.user().clone()), consumer };
        Ok(Command::Commit(CommitEntry { room: self.name.clone(), life, cursor, offset, reset }))
    }

    fn committed(&self, outcome: Outcome) -> Result<CommitOk, Error> {
        match outcome {
            Outcome::Committed { offset, .. } => Ok(CommitOk { committed: offset }),
            Outcome::Refused(refusal) => Err(self.refused(&refusal)),
            other => Err(unexpected(&other)),
        }
    }

    /// A consumer's cursor, including everything acked before the call.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub async fn cursor(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        id: &CursorId,
    ) -> Result<Cursor, Error> {
        let view = self.current_view().await?;
        let action = if id.user == *identity.user() { Action::Subscribe } else { Action::Manage };
        let info = self.visible_in(&view, identity, &[action], life).await?.info;
        self.cursor_in(&view, &info, id).await
    }

    /// The cursor in a given view.
    ///
    /// # Errors
    /// `unavailable`, …
    pub(crate) async fn cursor_in(
        &self,
        view: &View,
        info: &RoomInfo,
        id: &CursorId,
    ) -> Result<Cursor, Error> {
        let asked = Arc::new((info.clone(), id.clone()));
        let quick = asked.clone();
        if let Some(cursor) =
            self.read(view, move |view| Cursor::read_quickly(view, &quick.0, &quick.1)).await?
        {
            return Ok(cursor);
        }
        let view = view.clone();
        let tails = self.rooms.tails.clone();
        let read_news = move || {
            let (info, id) = &*asked;
            tails.with(info.life, |tail| Cursor::read_news(&view, tail, info, id))
        };
        self.wait_for_rows(read_news).await
    }
}
