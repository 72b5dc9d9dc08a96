//! Carries a session over a restore of its room.
//!
//! When its life has ended, the session asks which life has the name now. Refused commands keep their place meanwhile. If the new life
//! continues the old one, a new connection sends them again in order. Otherwise they fail.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_protocol::{Command, CommandId, CommandKind, JoinOk, RoomRef};
use roomkeeper_types::{Access, Life, Offset};

use super::{Effect, Session};
use crate::calls::Outgoing;
use crate::{Error, Event};

/// The state that a session shares with its handles.
#[derive(Debug, Default)]
pub(crate) struct SharedState {
    /// The last reply to a join.
    pub(crate) joined: Option<JoinOk>,
    /// Whether that reply came on the current connection.
    pub(crate) is_joined: bool,
    /// `from` of each [`Event::Restored`] that the subscriber has not read. Until it has, its offsets are those of a former life.
    pub(crate) unread_restores: VecDeque<Offset>,
}

#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// The outbox and its timelines recover by themselves instead.
    is_enabled: bool,
    pub(super) shared: Arc<Mutex<SharedState>>,
    /// What the server has said of the session's life.
    life: Option<Life>,
    /// Whether a session that has not joined knows if its room is private.
    knows_access: bool,
    pub(super) inquiry: Inquiry,
}

/// What waits for the reply to `life` on this connection.
#[derive(Debug, Default)]
pub(super) struct Inquiry {
    /// Only the last reply is recent enough.
    unanswered: u32,
    refused: Vec<CommandId>,
    is_deleted: bool,
}

impl Recovery {
    pub(super) fn joined(&mut self, ok: &JoinOk) {
        self.life = ok.current.as_deref().cloned();
        let mut shared = self.shared.lock();
        shared.joined = Some(ok.clone());
        shared.is_joined = true;
    }

    fn has_joined(&self) -> bool {
        self.shared.lock().joined.is_some()
    }

    /// The lowest offset that the subscriber still takes for one of a former life.
    pub(super) fn unread_fork(&self) -> Option<Offset> {
        self.shared.lock().unread_restores.iter().min().copied()
    }
}

impl<W> Session<W> {
    /// Makes the session continue in a life that continues its own.
    pub(crate) fn following_restores(mut self) -> Self {
        self.recovery.is_enabled = true;
        self
    }

    pub(crate) fn shared(&self) -> Arc<Mutex<SharedState>> {
        self.recovery.shared.clone()
    }

    pub(super) fn can_recover(&self) -> bool {
        self.recovery.is_enabled
    }

    /// A command has succeeded. A session that never joins binds itself to a private room, so that no retry creates it again.
    pub(super) fn learn_access(&mut self, kind: CommandKind) {
        if matches!(kind, CommandKind::Create | CommandKind::Delete)
            && self.can_recover()
            && !self.recovery.has_joined()
        {
            self.life = None;
            self.recovery.life = None;
            self.recovery.knows_access = false;
        }
        let is_unknown =
            self.life.is_none() && !self.recovery.knows_access && self.recovery.inquiry.unanswered == 0;
        if is_unknown
            && matches!(kind, CommandKind::Create | CommandKind::Publish | CommandKind::Watch)
            && self.can_recover()
        {
            self.ask_life();
        }
    }

    /// A command was refused as `recreated`.
    pub(super) fn inquire_after_refusal(&mut self, entry: Outgoing<W>) {
        if self.recovery.inquiry.refused.is_empty() {
            self.ask_life();
        }
        self.recovery.inquiry.refused.push(entry.request.id);
        self.calls.put_back(entry);
    }

    /// The server has pushed `deleted`, as it also does when an import replaces the room.
    pub(super) fn inquire_after_deletion(&mut self) {
        if !self.can_recover() {
            return self.end_subscription(Some(Error::Deleted));
        }
        self.recovery.inquiry.is_deleted = true;
        self.ask_life();
    }

    fn ask_life(&mut self) {
        self.recovery.inquiry.unanswered += 1;
        self.calls.push(Outgoing::own(Command::Life(RoomRef::default())));
    }

    /// The reply to `life`. `None`: it was refused.
    pub(super) fn life_answered(&mut self, current: Option<Life>) {
        self.recovery.inquiry.unanswered -= 1;
        if self.recovery.inquiry.unanswered > 0 {
            return;
        }
        let Inquiry { refused, is_deleted, .. } = std::mem::take(&mut self.recovery.inquiry);
        self.recovery.knows_access = true;
        if let Some(current) = current.filter(|current| Some(current.life) != self.life) {
            if let Some(from) = self.fork_of(&current) {
                return self.restored(current, from);
            }
            if self.life.is_none() && current.access == Access::Granted {
                self.bind(current);
            }
        }
        if is_deleted {
            self.end_subscription(Some(Error::Deleted));
        }
        refused.into_iter().for_each(|id| self.refuse(id, Error::Recreated));
    }

    /// The offset at which the session continues in another life, if it does.
    fn fork_of(&self, current: &Life) -> Option<Offset> {
        let fork = match &self.recovery.life {
            Some(own) => current.continues(own),
            None => current.shares_with(self.life?),
        };
        // A session that has not joined has no position, so any private room of this name suits it.
        fork.or((current.access == Access::Granted && !self.recovery.has_joined()).then_some(Offset::FIRST))
    }

    fn bind(&mut self, life: Life) {
        self.life = Some(life.life);
        self.recovery.life = Some(life);
    }

    fn restored(&mut self, current: Life, from: Offset) {
        for command in self.calls.commands_mut() {
            // These depend on the history that was lost. They keep its life, and fail.
            let is_void = match command {
                Command::Delete(_) => true,
                Command::Publish(publish) => publish.expect > Some(from),
                _ => false,
            };
            limit_commit(command, from);
            if let Some(room) = command.room_mut() {
                room.life = self.life.filter(|_| is_void);
            }
        }
        self.bind(current);
        if let Some(subscription) = &mut self.subscription {
            subscription.joined = false;
            subscription.feed.rewind(from);
            self.recovery.shared.lock().unread_restores.push_back(from);
            self.effects.push_back(Effect::Event(Event::Restored { from }));
        }
        // No command may overtake the refused ones on this connection.
        self.connected = false;
        self.reconnect(Error::disconnected("the server", "the room was restored"));
    }
}

/// Keeps a commit of lost messages from skipping those that have their offsets now.
pub(super) fn limit_commit(command: &mut Command, fork: Offset) {
    if let Command::Commit(commit) = command {
        commit.offset = commit.offset.min(Offset(fork.get().saturating_sub(1)));
    }
}
