//! Creates a room: on request, or when a client joins or publishes to a missing one.

use roomkeeper_auth::{Action, Identity};
use roomkeeper_host::errors;
use roomkeeper_protocol::{self as protocol, Conversation, Create, CreateOk, Error, Publish};
use roomkeeper_room::read::RoomInfo;
use roomkeeper_room::{
    Command, Create as CreateEntry, CreateConversation, Outcome, RoomOptions, is_notice_room,
};
use roomkeeper_types::{Access, AppName, ItemKind, LifeId, MessageId, RoomName, Via};

use super::LocalRoom;
use super::proofs::check_proofs_enabled;
use super::write::unexpected;
use crate::audit::AccessKind;
use crate::rooms::Rooms;

impl LocalRoom {
    /// Creates the room, with its description and its first members.
    ///
    /// # Errors
    /// `already_exists`, `rate_limited`, `too_large`; `not_found`: there is no such app; `bad_request`: no operator has enabled
    /// proofs, the name is that of another app, or a room without grants asks for receipts; `unavailable`, …
    pub(crate) async fn create(&self, identity: &Identity, create: Create) -> Result<CreateOk, Error> {
        if let Some(app) = &create.app {
            check_app(&self.rooms, &self.name, app)?;
        }
        let access = self.access_asked_by(identity, create.access(), create.app.as_ref());
        let asked = protocol::RoomOptions { access, ..create.options };
        let options = self.rooms.options_of_new(&self.name, &asked, create.app.as_ref()).await?;
        if options.proofs {
            check_proofs_enabled(&self.rooms).await?;
        }
        // A plain create does not say whether its sender is a backend.
        let records_backend = options.access == Access::Granted && self.is_exempt(identity);
        if !records_backend && !create.if_missing && *create.conversation == Conversation::default() {
            let command = self.plain_create(identity, true, options, create.app);
            return self.submit_create(identity, options, 0, command).await;
        }
        let Conversation { meta, receipts, members } = *create.conversation;
        let member_count = members.as_ref().map_or(0, Vec::len);
        let entry = CreateConversation {
            room: self.name.clone(),
            from: identity.user().clone(),
            is_exempt: self.is_exempt(identity),
            if_missing: create.if_missing,
            options,
            placed: self.is_placed(),
            app: create.app,
            meta,
            receipts,
            members,
            seed: MessageId::from_random(rand::random()),
        };
        self.submit_create(identity, options, member_count, Command::CreateConversation(Box::new(entry)))
            .await
    }

    /// Whether this client creates the room by joining or publishing to it. Apps create only rooms with an app, so that a
    /// misspelt name is an error.
    pub(crate) fn may_be_created_by(&self, identity: &Identity) -> bool {
        if is_notice_room(&self.name) {
            return identity.via() == Via::Client && identity.allows(Action::Create, &self.name);
        }
        (self.rooms.config().auto_create || self.name.is_audit())
            && identity.allows(Action::Create, &self.name)
            && !self.is_backend(identity)
            && (identity.via() == Via::Client || self.rooms.apps.named_by(&self.name).is_some())
    }

    /// The creator of a granted room becomes its manager. A client that may only open rooms must not gain that by coming first.
    fn may_found(&self, identity: &Identity, options: RoomOptions) -> bool {
        options.access == Access::Token || identity.may_configure(&self.name)
    }

    /// Whether the client is a backend, which makes no open room unless it says so. An app decides the access of its own rooms.
    pub(super) fn is_backend(&self, identity: &Identity) -> bool {
        identity.is_backend(&self.name) && self.rooms.apps.named_by(&self.name).is_none()
    }

    /// The access that a client asks for, by its request and its token.
    fn access_asked_by(
        &self,
        identity: &Identity,
        said: Option<Access>,
        app: Option<&AppName>,
    ) -> Option<Access> {
        let is_private_by_default = said.is_none() && app.is_none() && self.is_backend(identity);
        if is_private_by_default || identity.is_member_only(&self.name) {
            Some(Access::Granted)
        } else {
            said
        }
    }

    /// What a client asks for that creates the room by using it.
    fn asked_implicitly_by(&self, identity: &Identity) -> protocol::RoomOptions {
        protocol::RoomOptions {
            access: self.access_asked_by(identity, None, None),
            ..protocol::RoomOptions::default()
        }
    }

    /// The error for a client that uses the missing room, and may not create it in that way.
    pub(super) fn missing_for(&self, identity: &Identity) -> Error {
        match self.is_backend(identity) {
            true => errors::not_created_by_backend(&self.name),
            false => errors::not_found(&self.name),
        }
    }

    /// The options with which a publish creates the room, if it may. They are needed even if the room exists now, because it may be
    /// deleted before the publish is applied.
    pub(crate) fn options_if_missing(&self, identity: &Identity, publish: &Publish) -> Option<RoomOptions> {
        let is_change = publish.messages.first().is_some_and(|new| new.kind() != ItemKind::Message);
        (publish.room.life.is_none() && !is_change && self.may_be_created_by(identity))
            .then(|| self.rooms.config().options_of_new(&self.name, &self.asked_implicitly_by(identity)))
            .filter(|options| self.may_found(identity, *options))
    }

    /// The options with which an upload creates the room, if it may. No app sees an upload, so the app's access is asked for here.
    pub(super) async fn options_for_upload(&self, identity: &Identity) -> Result<Option<RoomOptions>, Error> {
        if !self.may_be_created_by(identity) {
            return Ok(None);
        }
        let options =
            self.rooms.options_of_new(&self.name, &self.asked_implicitly_by(identity), None).await?;
        Ok(self.may_found(identity, options).then_some(options))
    }

    /// The state of a room that a client joins, or whose app's view it watches. Creates the room if needed and allowed, but not if the
    /// client names a life, as that life is over.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub(crate) async fn open(&self, identity: &Identity, life: Option<LifeId>) -> Result<RoomInfo, Error> {
        let view = self.current_view().await?;
        if let Some(info) = self.find_in(&view, life).await? {
            self.audit_read(AccessKind::Read, (&view, &info), identity, &[Action::Subscribe]).await?;
            return Ok(info);
        }
        drop(view);
        if life.is_some() {
            return Err(errors::not_found(&self.name));
        }
        if !self.may_be_created_by(identity) {
            return Err(self.missing_for(identity));
        }
        let options =
            self.rooms.options_of_new(&self.name, &self.asked_implicitly_by(identity), None).await?;
        self.submit_create(identity, options, 0, self.plain_create(identity, false, options, None)).await?;
        // This node has applied the creation, so it sees the room unless it is deleted already.
        self.find_in(&self.owned.view(), None).await?.ok_or_else(|| errors::not_found(&self.name))
    }

    fn plain_create(
        &self,
        identity: &Identity,
        exclusive: bool,
        options: RoomOptions,
        app: Option<AppName>,
    ) -> Command {
        let room = self.name.clone();
        let from = identity.user().clone();
        Command::Create(CreateEntry { room, from, exclusive, options, placed: self.is_placed(), app })
    }

    /// Submits a command that creates the room with these options and so many members.
    async fn submit_create(
        &self,
        identity: &Identity,
        options: RoomOptions,
        members: usize,
        command: Command,
    ) -> Result<CreateOk, Error> {
        if !self.may_found(identity, options) {
            return Err(errors::no_grant(Action::Create));
        }
        let reservation = self.admit_room(identity, members).await?;
        match self.submit_reserved(command, reservation).await? {
            Outcome::Created { life, existed } => Ok(CreateOk {
                owner: self.rooms.host.identity().node,
                epoch: self.owned.epoch(),
                life,
                existed,
            }),
            other => Err(unexpected(&other)),
        }
    }
}

/// Checks that a new room may have this app.
pub fn check_app(rooms: &Rooms, room: &RoomName, app: &AppName) -> Result<(), Error> {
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
