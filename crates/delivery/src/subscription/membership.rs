//! How a room that this node owns admits members: at their join, and when they return after being away.

use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_host::{Owned, View};
use roomkeeper_room::read;
use roomkeeper_types::{LifeId, Timestamp};

use super::Resources;
use crate::fanout::{Counting, Full, MemberId, Membership, Subscriber};

/// How an owned room admits members.
#[derive(Clone, Copy)]
pub struct PresenceRules {
    /// How they are counted.
    pub counting: Counting,
    /// `None`: any number.
    pub max_members: Option<u32>,
}

impl PresenceRules {
    /// Makes a user's device a member, through any subscriber of the room's feed.
    ///
    /// # Errors
    /// The room is full.
    pub fn enter(
        self,
        subscriber: &Subscriber,
        member: MemberId,
        now: Timestamp,
    ) -> Result<Membership, Full> {
        subscriber.enter(member, self.counting, now, self.max_members)
    }

    /// Reads the room's present limit. The former limit stays if the room is gone or unreadable.
    pub async fn refresh(&mut self, node: &dyn Resources, owned: &Owned, life: LifeId) {
        let rows = owned.view();
        let info = tokio::select! {
            biased;
            info = node.reads().read(&rows, move |rows: &View| read::life(rows, life)) => info,
            () = owned.lost() => return,
        };
        match info {
            Ok(Some(info)) => self.max_members = info.options.max_members,
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(target: LOG_TARGET, shard = %life.shard, %error, "cannot read a room's limit of members")
            }
        }
    }
}

/// What a client's heartbeats have said about its presence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReportedPresence {
    NeverAway,
    Away,
    Returned,
}

impl ReportedPresence {
    pub(super) fn after(self, is_here: bool) -> Self {
        match self {
            _ if !is_here => Self::Away,
            Self::NeverAway => Self::NeverAway,
            Self::Away | Self::Returned => Self::Returned,
        }
    }
}
