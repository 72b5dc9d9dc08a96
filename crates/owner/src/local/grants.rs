//! Grants at the room's owner: checking them for reads, changing and listing them.
//!
//! The log checks publishes and changes of grants itself, so that a revocation is exact. Other commands are checked here, against rows that
//! hold every acked change.

use roomkeeper_auth::Identity;
use roomkeeper_delivery::visibility::{Reader, Visibility};
use roomkeeper_host::{View, errors};
use roomkeeper_identity::forbidden;
use roomkeeper_protocol::{Error, GrantEntry, GrantOk, Grants, GrantsOk};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{Act, Command, Grant, GrantChange, Outcome, Rights};
use roomkeeper_types::{Access, Action, LifeId, MessageId};

use super::LocalRoom;
use super::write::unexpected;
use crate::audit::AccessKind;

/// Grants of a list that names no limit.
const LIMIT_DEFAULT: u32 = 100;

/// A room as one client sees it.
pub struct VisibleRoom {
    /// Its state, from the start of the client's grant.
    pub info: RoomInfo,
    pub(crate) visibility: Visibility,
}

impl LocalRoom {
    /// The room as a client sees it, including everything acked before the call. The caller has checked that the token has one of `actions`.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, `recreated`; `unavailable`, …
    pub async fn visible(
        &self,
        identity: &Identity,
        actions: &[Action],
        life: Option<LifeId>,
    ) -> Result<VisibleRoom, Error> {
        self.visible_in(&self.current_view().await?, identity, actions, life).await
    }

    /// Like `visible`, in a given view.
    pub(crate) async fn visible_in(
        &self,
        view: &View,
        identity: &Identity,
        actions: &[Action],
        life: Option<LifeId>,
    ) -> Result<VisibleRoom, Error> {
        let reader = Reader::new(identity, &self.name);
        let room = self.seen_by(view, reader.clone(), life).await?;
        if !reader.needs_grant(room.info.options.access) || room.visibility.allows_any(actions) {
            Ok(room)
        } else if actions.iter().any(|action| identity.allows(*action, &self.name)) {
            let action = if let [only] = actions { *only } else { Action::Subscribe };
            Err(match room.info.options.access {
                Access::Granted => errors::no_grant(action),
                Access::Token => errors::members_only(action),
            })
        } else {
            // The token changed while the command waited. "No grant" would make the client drop its copy of the room.
            Err(forbidden(&self.name))
        }
    }

    /// Like `visible_in`, for a command that returns content. It records a privileged read.
    pub(super) async fn readable_in(
        &self,
        view: &View,
        identity: &Identity,
        actions: &'static [Action],
        life: Option<LifeId>,
    ) -> Result<VisibleRoom, Error> {
        let room = self.visible_in(view, identity, actions, life).await?;
        self.audit_read(AccessKind::Read, (view, &room.info), identity, actions).await?;
        Ok(room)
    }

    pub(super) async fn seen_by(
        &self,
        view: &View,
        reader: Reader,
        life: Option<LifeId>,
    ) -> Result<VisibleRoom, Error> {
        let info = self.find_in(view, life).await?.ok_or_else(|| errors::not_found(&self.name))?;
        let visibility =
            self.read(view, move |view| reader.visibility(view, info.life, info.options.access)).await?;
        Ok(VisibleRoom { info: visibility.narrow(info), visibility })
    }

    /// The room's life in a view, if the client's rights allow this act. The caller has checked the token.
    pub(super) async fn permitted_in(
        &self,
        view: &View,
        identity: &Identity,
        act: Act,
        life: Option<LifeId>,
    ) -> Result<LifeId, Error> {
        let info = self.find_in(view, life).await?.ok_or_else(|| errors::not_found(&self.name))?;
        if info.options.access == Access::Token && identity.is_member_only(&self.name) {
            return Err(errors::members_only(Action::Publish));
        }
        let life = info.life;
        let user = identity.user().clone();
        let authority = self.authority(identity);
        let now = self.owned.now();
        let rights = self.read(view, move |view| Rights::read(view, &info, &user, authority, now)).await?;
        rights.check(act).map(|()| life).map_err(|refusal| errors::refused(&refusal))
    }

    /// Checks a client's rights for a command that goes to the log next and names `life`. Returns the life that the command must name.
    pub(super) async fn check_rights(
        &self,
        identity: &Identity,
        act: Act,
        life: Option<LifeId>,
    ) -> Result<Option<LifeId>, Error> {
        if identity.is_exempt(&self.name) {
            return Ok(life);
        }
        if self.find_in(&self.owned.view(), None).await?.is_none() {
            // A publish that creates the room may be ahead in the queue. This command does nothing but wait for it.
            self.submit(Command::Sweep(Vec::new())).await?;
        }
        self.permitted_in(&self.owned.view(), identity, act, life).await.map(Some)
    }

    /// Whether the log has to treat the client as exempt.
    pub(super) fn is_exempt(&self, identity: &Identity) -> bool {
        identity.is_exempt(&self.name)
    }

    /// Sets or revokes a grant.
    pub(super) async fn change_grant(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        change: GrantChange,
        unread: Option<bool>,
    ) -> Result<GrantOk, Error> {
        let starts_read = unread == Some(false);
        let (room, from, is_exempt) = (self.name.clone(), identity.user().clone(), self.is_exempt(identity));
        let id = MessageId::from_random(rand::random());
        match self
            .submit(Command::Grant(Grant { room, life, from, is_exempt, id, change, starts_read }))
            .await?
        {
            Outcome::Granted { offset } => Ok(GrantOk { offset }),
            other => Err(unexpected(&other)),
        }
    }

    /// A page of the room's grants.
    pub(super) async fn grants(&self, identity: &Identity, ask: Grants) -> Result<GrantsOk, Error> {
        let view = self.current_view().await?;
        let room = self.seen_by(&view, Reader::new(identity, &self.name), ask.room.life).await?;
        if !room.visibility.is_admitted() {
            return Err(errors::no_grant(Action::Subscribe));
        }
        let limit = ask.limit.unwrap_or(LIMIT_DEFAULT) as usize;
        let is_manager = room.visibility.rights().allow(Act::Read(Action::Manage));
        let own = identity.user().clone();
        let now = self.owned.now();
        let read_page = move || {
            let mut found = read::grants(&view, room.info.life, ask.after.as_ref(), limit + 1)?;
            let has_more = found.len() > limit;
            found.truncate(limit);
            let next = found.last().filter(|_| has_more).map(|(user, _)| user.clone());
            let mut grants = Vec::with_capacity(found.len());
            for (user, row) in found {
                let until = if is_manager || user == own {
                    read::restriction(&view, &room.info, &user)?
                } else {
                    None
                };
                let restricted_until = until.filter(|until| *until > now);
                grants.push(GrantEntry {
                    user,
                    actions: row.actions,
                    since: row.since.offset(),
                    restricted_until,
                });
            }
            Ok(GrantsOk { grants, next })
        };
        self.wait_for_rows(read_page).await
    }
}
