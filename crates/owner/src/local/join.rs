//! The part of a join that reads: where a subscription begins, and what its client may see. It leaves nothing behind.

use roomkeeper_auth::Identity;
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_protocol::{Error, From, JoinOk};
use roomkeeper_room::CursorId;
use roomkeeper_types::{Access, Action, ConsumerId, LifeId, Offset};

use super::read::Span;
use super::{LocalRoom, VisibleRoom};

/// What a join has read, all in one snapshot.
pub(crate) struct Start {
    /// The reply, without `members`.
    pub(crate) ok: JoinOk,
    pub(crate) room: VisibleRoom,
}

impl LocalRoom {
    /// The life that a join means, including everything acked before the call. Creates the room if needed and allowed.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub(crate) async fn life_to_join(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        from: From,
    ) -> Result<LifeId, Error> {
        let info = match from {
            // The client resumes, so it does not mean a new room.
            From::Offset(from) if from > Offset::FIRST => self.info(life).await?,
            _ => self.open(identity, life).await?,
        };
        Ok(info.life)
    }

    /// Reads the room's offsets, and the client's grant and cursor, from the rows that are applied now.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, `recreated`, `trimmed`, `bad_request`; `unavailable`, …
    pub(crate) async fn read_start(
        &self,
        identity: &Identity,
        life: LifeId,
        from: From,
        consumer: Option<ConsumerId>,
    ) -> Result<Start, Error> {
        let rows = self.owned.view();
        let room = self.readable_in(&rows, identity, &[Action::Subscribe], Some(life)).await?;
        let VisibleRoom { info, visibility } = &room;
        let cursor = match consumer {
            Some(consumer) => {
                let id = CursorId { user: identity.user().clone(), consumer };
                Some(self.cursor_in(&rows, info, &id).await?)
            }
            None => None,
        };
        let current = self.describe(&rows, info.clone()).await?;
        let committed = cursor.map(|cursor| cursor.committed);
        let span = Span::of_consumer(from, info.first, info.next, committed)?;
        let needs_grant = Reader::new(identity, &self.name).needs_grant(info.options.access);
        let ok = JoinOk {
            room: self.name.clone(),
            owner: self.rooms.host.identity().node,
            epoch: self.owned.epoch(),
            life,
            first: info.first,
            next: info.next,
            from: span.from,
            since: (info.options.access == Access::Granted).then_some(visibility.since.0),
            actions: needs_grant.then_some(visibility.grant),
            current: Some(Box::new(current)),
            retain_ms: info.options.retain_ms,
            members: None,
            committed,
            unread: cursor.map(|cursor| cursor.unread),
        };
        Ok(Start { ok, room })
    }
}
