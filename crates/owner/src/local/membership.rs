//! Lets a user leave a room, or return to a direct conversation. The caller has authorised it.

use std::net::IpAddr;

use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_protocol::{self as protocol, Error, ErrorCode, RoomRef};
use roomkeeper_room::{Command, Membership, MembershipChange, Outcome, read};
use roomkeeper_types::{DirectMeta, LifeId, MessageId, UserId};

use super::LocalRoom;
use super::write::unexpected;
use crate::audit;

/// How often a last member tries again, if others arrive and leave between its two commands.
const LEAVE_ATTEMPTS: usize = 3;

impl LocalRoom {
    /// Removes a member, who may be the last manager. The room of a last member who manages it is deleted. A missing room has no members.
    ///
    /// # Errors
    /// `bad_request`: the room has no grants; `rate_limited`, `unavailable`, …
    pub async fn leave(
        &self,
        (identity, from): (&Identity, Option<IpAddr>),
        user: &UserId,
    ) -> Result<(), Error> {
        let admitted = self.admit_messages(identity, 1)?;
        let locked_out = self.find_locked_out_candidates(user).await?;
        let mut result = Ok(());
        for _ in 0..LEAVE_ATTEMPTS {
            result = self
                .change_membership(user, MembershipChange::Leave { locked_out: locked_out.clone() })
                .await;
            if has_code(&result, ErrorCode::Conflict) {
                result = self.disband((identity, from), user).await;
            }
            if !has_code(&result, ErrorCode::Conflict) {
                break;
            }
        }
        if !has_code(&result, ErrorCode::NotFound) {
            result?;
        }
        admitted.commit();
        Ok(())
    }

    /// Replicas know nothing of revoked tokens, so the command names these members.
    async fn find_locked_out_candidates(&self, user: &UserId) -> Result<Vec<UserId>, Error> {
        let view = self.current_view().await?;
        let Some(info) = self.find_in(&view, None).await? else { return Ok(Vec::new()) };
        let user = user.clone();
        let mut members = self.read(&view, move |view| read::candidates(view, info.life, &user)).await?;
        members.retain(|member| self.rooms.access.standing(member).locked_out);
        Ok(members)
    }

    async fn disband(
        &self,
        (identity, from): (&Identity, Option<IpAddr>),
        user: &UserId,
    ) -> Result<(), Error> {
        let act = audit::Act::on_room("DELETE", &self.name, identity, from);
        // The ownership adds the webhooks.
        let change =
            MembershipChange::Disband { webhooks: Vec::new(), keep_ms: self.rooms.host.keep_deleted_ms() };
        let (room, user) = (self.clone(), user.clone());
        self.audited(act, async move { room.change_membership(&user, change).await }).await
    }

    /// Opens an existing direct conversation for `user`, who becomes a member again if need be. `other` is not changed.
    ///
    /// # Errors
    /// `forbidden`: somebody removed `user`; `not_found`, `recreated`, `rate_limited`; `unavailable`, …
    pub async fn reopen(
        &self,
        identity: &Identity,
        life: LifeId,
        (user, other): (&UserId, &UserId),
    ) -> Result<(), Error> {
        let mut state = self.direct_state(life, (user, other)).await?;
        if !state.has_user {
            let admitted = self.admit_messages(identity, 1)?;
            let change = MembershipChange::Return { life, by: identity.user().clone() };
            self.change_membership(user, change).await?;
            admitted.commit();
            state = self.direct_state(life, (user, other)).await?;
        }
        // If this fails, the next call repeats it.
        let Some(meta) = state.meta.and_then(|meta| meta.after_opening(user, state.has_other)) else {
            return Ok(());
        };
        let room = RoomRef { life: Some(life), ..RoomRef::default() };
        self.set_description(identity, protocol::Describe { room, meta: Some(meta), receipts: None }).await
    }

    /// The caller has just applied a command, so this node's rows are current.
    async fn direct_state(
        &self,
        life: LifeId,
        (user, other): (&UserId, &UserId),
    ) -> Result<DirectState, Error> {
        let view = self.owned.view();
        let info = self.find_in(&view, Some(life)).await?.ok_or_else(|| errors::not_found(&self.name))?;
        let (user, other) = (user.clone(), other.clone());
        self.read(&view, move |view| {
            Ok(DirectState {
                has_user: read::grant(view, life, &user)?.is_some(),
                has_other: read::grant(view, life, &other)?.is_some(),
                meta: read::meta(view, &info)?.and_then(|meta| DirectMeta::parse(&meta)),
            })
        })
        .await
    }

    async fn change_membership(&self, user: &UserId, change: MembershipChange) -> Result<(), Error> {
        let seed = MessageId::from_random(rand::random());
        let membership = Membership { room: self.name.clone(), user: user.clone(), seed, change };
        match self.submit(Command::Membership(membership)).await? {
            Outcome::MembershipChanged | Outcome::Deleted { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }
}

/// A direct conversation, as one of its two users opens it.
struct DirectState {
    has_user: bool,
    has_other: bool,
    meta: Option<DirectMeta>,
}

fn has_code(result: &Result<(), Error>, code: ErrorCode) -> bool {
    result.as_ref().is_err_and(|error| error.code == code)
}
