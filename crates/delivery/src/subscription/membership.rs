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

/// A client that the owner serves without a mirror.
pub struct Counted {
    rules: PresenceRules,
    member: MemberId,
    since: Timestamp,
    /// `None`: the client is away.
    membership: Option<Membership>,
    /// Whether the client's last heartbeat asks for a place, and has yet to be decided.
    pub(super) is_returning: bool,
}

impl Counted {
    /// Makes a client a member.
    ///
    /// # Errors
    /// The room is full.
    pub fn new(
        rules: PresenceRules,
        subscriber: &Subscriber,
        member: MemberId,
        since: Timestamp,
    ) -> Result<Self, Full> {
        let membership = Some(rules.enter(subscriber, member.clone(), since)?);
        Ok(Self { rules, member, since, membership, is_returning: false })
    }

    pub(super) fn note_here(&mut self, is_here: bool) {
        self.membership.take_if(|_| !is_here);
        self.is_returning = is_here && self.membership.is_none();
    }

    /// Makes a returning client a member. In a full room, it stays away until its next heartbeat.
    pub(super) async fn readmit(&mut self, node: &dyn Resources, owned: &Owned, subscriber: &Subscriber) {
        self.is_returning = false;
        self.rules.refresh(node, owned, subscriber.life()).await;
        self.membership = self.rules.enter(subscriber, self.member.clone(), self.since).ok();
    }
}
