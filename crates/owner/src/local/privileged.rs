//! The one rule on which uses of a room's content the audit log records: those that a role or a token's exemption allows, and that
//! the user's own grant would not.
//!
//! Each check looks at the token first, so a member's command reads no further row and takes no lock.

use std::net::IpAddr;

use roomkeeper_auth::Identity;
use roomkeeper_host::View;
use roomkeeper_protocol::{Error, NewMessage, Publish};
use roomkeeper_room::RowsError;
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_types::{self as types, Action, ItemKind, MessageId, RoomName, UserId, Via};

use super::LocalRoom;
use crate::audit::{Access, AccessKind, room_label};
use crate::rooms::Rooms;

/// Whether the client has a privilege in the room. Nodes and apps act for clients whose own commands are checked, and a user's own
/// room is no privilege.
fn has_privilege(identity: &Identity, room: &RoomName) -> bool {
    match room.user() {
        Some(_) => room.is_audit() && identity.role().is_some(),
        None => identity.is_exempt(room) && !identity.is_of_node() && identity.via() == Via::Client,
    }
}

/// Whether a client with a privilege may need it to read the room. Looks at no rows.
fn may_need_privilege(identity: &Identity, room: &RoomInfo) -> bool {
    (room.options.access == types::Access::Granted || room.room.is_audit())
        && has_privilege(identity, &room.room)
}

/// Whether the user's grant has one of these actions, and hides none of the room's messages.
fn grant_covers(rows: &View, room: &RoomInfo, user: &UserId, actions: &[Action]) -> Result<bool, RowsError> {
    Ok(read::grant(rows, room.life, user)?.is_some_and(|grant| {
        grant.since.offset() <= room.first && actions.iter().any(|action| grant.actions.has(*action))
    }))
}

/// Whether a client reads the room by a privilege, where a member needs one of these actions.
pub(super) fn is_privileged_read(
    rows: &View,
    identity: &Identity,
    room: &RoomInfo,
    actions: &[Action],
) -> Result<bool, RowsError> {
    Ok(may_need_privilege(identity, room) && !grant_covers(rows, room, identity.user(), actions)?)
}

/// Whether the user could redact these messages without an exemption: as a manager by grant, or as their author.
fn may_redact(rows: &View, name: &RoomName, user: &UserId, targets: &[MessageId]) -> Result<bool, RowsError> {
    let Some(room) = read::room(rows, name)? else { return Ok(false) };
    if room.options.access == types::Access::Granted {
        if grant_covers(rows, &room, user, &[Action::Manage])? {
            return Ok(true);
        }
        if !read::grant(rows, room.life, user)?.is_some_and(|grant| grant.actions.has(Action::Publish)) {
            return Ok(false);
        }
    }
    for target in targets {
        if read::message(rows, room.life, *target)?.is_none_or(|message| message.from != *user) {
            return Ok(false);
        }
    }
    Ok(true)
}

impl LocalRoom {
    /// Records an access to this room, for a command that always needs a role.
    pub fn record_access(&self, kind: AccessKind, by: (&Identity, Option<IpAddr>)) {
        self.rooms.audit.record_access(Access::new(kind, room_label(&self.name), by));
    }

    /// Records a read or a search if it is privileged. Call it before the content is read.
    pub(super) async fn audit_read(
        &self,
        kind: AccessKind,
        (view, room): (&View, &RoomInfo),
        identity: &Identity,
        actions: &'static [Action],
    ) -> Result<(), Error> {
        if !may_need_privilege(identity, room) {
            return Ok(());
        }
        let (reader, room) = (identity.clone(), room.clone());
        // Boxed, so that it does not enlarge the future of every read.
        if Box::pin(self.read(view, move |view| is_privileged_read(view, &reader, &room, actions))).await? {
            self.record_access(kind, (identity, self.address));
        }
        Ok(())
    }

    /// Records a publish if it is a privileged redaction. Call it before the log decides, so that no lost reply avoids the record.
    pub(super) async fn audit_publish(&self, identity: &Identity, publish: &Publish) {
        if publish.kind() != ItemKind::Redaction || !has_privilege(identity, &self.name) {
            return;
        }
        let targets: Vec<_> = publish.messages.iter().filter_map(NewMessage::reference).collect();
        let (name, user) = (self.name.clone(), identity.user().clone());
        let check = move |view: &View| may_redact(view, &name, &user, &targets);
        // Unreadable rows prove no right. Refusing the publish instead would let its sender's next one overtake it.
        if !matches!(Box::pin(self.read(&self.owned.view(), check)).await, Ok(true)) {
            self.record_access(AccessKind::Redact, (identity, self.address));
        }
    }

    /// Records a grant if an exempt client gives it to its own user. Call it before the log decides.
    pub(super) fn audit_grant(&self, identity: &Identity, grantee: &UserId) {
        if grantee == identity.user() && has_privilege(identity, &self.name) {
            self.record_access(AccessKind::SelfGrant, (identity, self.address));
        }
    }
}

impl Rooms {
    /// Records a list or a search of which at least one room [is read by a privilege](is_privileged_read).
    pub(super) fn record_access_across(&self, kind: AccessKind, prefix: Option<&str>, identity: &Identity) {
        // Such a prefix begins with `~` only for the audit log, so it names no user's own room.
        let rooms = format!("{}*", prefix.unwrap_or_default());
        self.audit.record_access(Access::new(kind, rooms, (identity, None)));
    }
}
