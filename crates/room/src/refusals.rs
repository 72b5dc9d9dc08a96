//! Remembers the publishes that an app has refused, so that no owner accepts a late copy.
//!
//! A client that gives up on a node sends its publish again elsewhere, and the first node may still pass its copy on, even to a later
//! owner. The row is keyed by the room's name, because a refused first event creates no room. It omits the app's reason, which may quote
//! a user who is erased later.

use bytes::Bytes;
use roomkeeper_types::RefusalCause;

use crate::apply::Stop;
use crate::overlay::{Run, Stamp};
use crate::retention::after;
use crate::wire::WriteExt;
use crate::{Due, DueKind, Publish, Refusal, Rows, RowsError, keys, row};

/// How long a refusal is remembered: twice the longest time for which a node tries a publish.
const REMEMBERED_MS: u64 = 120_000;

/// Identifies a publish and its copies: the first bytes of BLAKE3 of `room │ from │ via │ message id …`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublishId(pub [u8; 16]);

impl PublishId {
    fn of(publish: &Publish) -> Self {
        let mut parts = Vec::new();
        parts.put_name(publish.room.as_str());
        parts.put_name(publish.from.as_str());
        parts.put_via(publish.via);
        parts.extend(publish.messages.iter().flat_map(|new| new.id.0));
        let mut id = [0; 16];
        id.copy_from_slice(&blake3::hash(&parts).as_bytes()[..16]);
        Self(id)
    }
}

impl<R: Rows> Run<'_, R> {
    /// A repeated refusal does not extend the time.
    pub(crate) fn remember_refusal(&mut self, publish: &Publish, stamp: Stamp) -> Result<(), RowsError> {
        let id = PublishId::of(publish);
        if self.get(&keys::refusal(id))?.is_none() {
            self.put(keys::refusal(id), Bytes::from_static(row::EMPTY));
            let time = after(stamp.time, REMEMBERED_MS);
            self.put_due(Due { time, life: stamp.life, what: DueKind::Refusal(id) });
        }
        Ok(())
    }

    /// Refuses a publish that the app accepts now, if it refused a copy.
    pub(crate) fn check_refusals(&mut self, publish: &Publish) -> Result<(), Stop> {
        if self.get(&keys::refusal(PublishId::of(publish)))?.is_none() {
            return Ok(());
        }
        let (id, reason) = (publish.messages[0].id, RefusalCause::REFUSED_EARLIER_REASON.to_owned());
        Err(Refusal::Invalid { index: 0, id, reason, cause: RefusalCause::Refused }.into())
    }
}
