//! A client that began to receive a room while its token needed no grant, and whose new token does.

use std::sync::atomic::{AtomicBool, Ordering};

use roomkeeper_host::Deadline;
use roomkeeper_protocol::{Command, Grants, Reply, RoomRef};
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use super::Pipeline;
use crate::client::Client;

/// Shared by a pipeline and whoever applies the client's new tokens.
#[derive(Default)]
pub(super) struct Exemption {
    /// Whether the client may receive the room without a check of its grant.
    was_exempt: AtomicBool,
    /// Whether it may if the room is open.
    had_open_rooms: AtomicBool,
    is_due: AtomicBool,
}

impl Exemption {
    /// Called for each new token, which a watch under way may see, and before each watch. Returns whether a check has just
    /// become due.
    pub(super) fn note_token(&self, client: &Client, room: &RoomName) -> bool {
        let identity = client.identity();
        let note = |had: &AtomicBool, has: bool| had.fetch_or(has, Ordering::AcqRel) && !has;
        let has_lost_exemption = note(&self.was_exempt, identity.is_exempt(room));
        let has_lost_open_rooms = note(&self.had_open_rooms, !identity.is_member_only(room));
        (has_lost_exemption || has_lost_open_rooms) && !self.is_due.swap(true, Ordering::AcqRel)
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_due.load(Ordering::Acquire)
    }
}

impl Pipeline {
    /// Makes such a client join again, so that its grant is checked, unless the room has no grants or it was checked before.
    pub(super) async fn recheck_exemption(&mut self) {
        self.shared.exemption.is_due.store(false, Ordering::Release);
        // Even a client that is exempt again has to join: it may have missed pushes meanwhile.
        let was_exempt = self.shared.exemption.was_exempt.swap(false, Ordering::AcqRel);
        self.shared.exemption.had_open_rooms.store(false, Ordering::Release);
        self.shared.exemption.note_token(&self.client, &self.room);
        if !self.receives_from_upstream() {
            return;
        }
        let room = RoomRef { room: None, life: self.life() };
        let ask = Command::Grants(Grants { room, after: None, limit: Some(1) });
        let deadline = Deadline::of_command(&self.client.rooms.config(), Instant::now());
        // A room with grants lists the client's own, or refuses it. An open room refuses a token with `member`.
        match self.call(ask, deadline).await {
            Ok(Reply::Grants(page)) if page.grants.is_empty() || !was_exempt => {}
            _ => self.forbid(),
        }
    }
}
