//! Creates a room: on request, or when a client joins or publishes to a missing one.

use roomkeeper_auth::{Action, Identity};
use roomkeeper_protocol::{self as protocol, CreateOk, Error, Publish};
use roomkeeper_room::read::RoomInfo;
use roomkeeper_room::{Command, Create as CreateEntry, Outcome, RoomOptions, is_notice_room};
use roomkeeper_types::{Access, AppName, ItemKind, LifeId, RoomName, Via};

use super::LocalRoom;
use super::proofs::check_proofs_enabled;
use super::write::unexpected;
use crate::audit;
use crate::errors;
use crate::rooms::Rooms;

/// Notices that a user's room of notices keeps. A reader that missed some lists its rooms again.
const NOTICES_KEPT: u64 = 100;

impl LocalRoom {
    /// Creates the room.
    ///
    /// # Errors
    /// `already_exists`, `rate_limited`, `too_large`; `not_found`: there is no such app; `bad_request`: no operator has enabled
    /// proofs, or the name is that of another app; `unavailable`, …
    pub(crate) async fn create(
        &self,
        identity: &Identity,
        options: &protocol::RoomOptions,
        app: Option<AppName>,
    ) -> Result<CreateOk, Error> {
        if let Some(app) = &app {
            check_app(&self.rooms, &self.name, app)?;
        }
        let mut options = self.rooms.config().defaults_of(&self.name).with(options);
        options.access = self.access_of_new(options.access, app.as_ref()).await?;
        if options.proofs {
            check_proofs_enabled(&self.rooms).await?;
        }
        let life = self.create_entry(identity, true, options, app).await?;
        let owner = self.rooms.host.identity().node;
        Ok(CreateOk { owner, epoch: self.owned.epoch(), life })
    }

    /// Whether this client creates the room by joining or publishing to it. Apps create only rooms with an app, so that a
    /// misspelt name is an error.
    pub(crate) fn may_be_created_by(&self, identity: &Identity) -> bool {
        if is_notice_room(&self.name) {
            return identity.via() == Via::Client && identity.allows(Action::Create, &self.name);
        }
        (self.rooms.config().auto_create || self.name.is_audit())
            && identity.allows(Action::Create, &self.name)
            && (identity.via() == Via::Client || self.rooms.apps.named_by(&self.name).is_some())
    }

    /// The creator of a granted room becomes its manager. A client that may only open rooms must not gain that by coming first.
    fn may_found(&self, identity: &Identity, options: RoomOptions) -> bool {
        options.access == Access::Token || identity.may_configure(&self.name)
    }

    /// The options of a room that creates itself.
    fn own_options(&self) -> RoomOptions {
        match self.name.is_audit() {
            true => audit::room_options(&self.rooms.config()),
            false if is_notice_room(&self.name) => {
                RoomOptions { retain_messages: Some(NOTICES_KEPT), presence: false, ..RoomOptions::default() }
            }
            false => RoomOptions {
                access: self.access_by_name(),
                ..self.rooms.config().defaults_of(&self.name).into()
            },
        }
    }

    /// The options with which a publish creates the room, if it may. They are needed even if the room exists now, because it may be
    /// deleted before the publish is applied.
    pub(crate) fn options_if_missing(&self, identity: &Identity, publish: &Publish) -> Option<RoomOptions> {
        let is_change = publish.messages.first().is_some_and(|new| new.kind() != ItemKind::Message);
        (publish.room.life.is_none() && !is_change && self.may_be_created_by(identity))
            .then(|| self.own_options())
            .filter(|options| self.may_found(identity, *options))
            // Format 2 would refuse the publish for these options, also if the room exists.
            .filter(|options| options.access == Access::Token || !self.rooms.host.has_format_2())
    }

    /// The state of a room that a client joins. Creates the room if needed and allowed, but not if the client names a
    /// life, as that life is over.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub(crate) async fn open(&self, identity: &Identity, life: Option<LifeId>) -> Result<RoomInfo, Error> {
        if let Some(info) = self.find(life).await? {
            return Ok(info);
        }
        if life.is_some() || !self.may_be_created_by(identity) {
            return Err(errors::not_found(&self.name));
        }
        let mut options = self.own_options();
        options.access = self.access_of_new(options.access, None).await?;
        self.create_entry(identity, false, options, None).await?;
        // This node has applied the creation, so it sees the room unless it is deleted already.
        self.find_in(&self.owned.view(), None).await?.ok_or_else(|| errors::not_found(&self.name))
    }

    async fn create_entry(
        &self,
        identity: &Identity,
        exclusive: bool,
        options: RoomOptions,
        app: Option<AppName>,
    ) -> Result<LifeId, Error> {
        if !self.may_found(identity, options) {
            return Err(errors::no_grant(Action::Create));
        }
        let reservation = self.admit_room(identity).await?;
        let from = identity.user().clone();
        let (room, placed) = (self.name.clone(), self.is_placed());
        let create = CreateEntry { room, from, exclusive, options, placed, app };
        match self.submit_reserved(Command::Create(create), reservation).await? {
            Outcome::Created { life, .. } => Ok(life),
            other => Err(unexpected(&other)),
        }
    }
}

/// Checks that a new room may have this app.
pub(crate) fn check_app(rooms: &Rooms, room: &RoomName, app: &AppName) -> Result<(), Error> {
    if !rooms.apps.is_deployed(app) {
        return Err(errors::no_app(app));
    }
    match rooms.apps.named_by(room).filter(|named| named != app) {
        Some(named) => Err(Error::bad_request(format!(
            "app: the rooms {named}:… have the app {named}; choose another name for a room of {app}"
        ))),
        None => Ok(()),
    }
}
