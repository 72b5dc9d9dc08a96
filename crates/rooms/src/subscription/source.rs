//! Where a subscription reads: this node's rows, or the mirror to the room's owner.

use std::sync::Arc;

use roomkeeper_protocol::{Error, ErrorCode, Push};
use roomkeeper_room::{HoldId, read};
use roomkeeper_types::{LifeId, RoomName};

use crate::errors;
use crate::fanout::{Batch, Waiter, to_protocol};
use crate::host::{Owned, View};
use crate::local::open_holds;
use crate::mirrors::{Followed, Page, PageAsk, Readiness, Reading};
use crate::rooms::Rooms;
use crate::visibility::Anchors;

/// Most items of a page of the log.
const PAGE_ITEMS: usize = 256;
/// Size from which a page takes no further item or hold. A slow client has at most one page on its way.
pub(crate) const PAGE_BYTES: usize = 128 << 10;

/// Where a subscription's messages come from.
pub(crate) enum Source {
    /// This node owns the room, and reads its rows.
    Local(Owned),
    /// Another node owns it, and this one follows it. With the page of the log that is on its way.
    Remote(Arc<Followed>, Option<Reading>),
}

impl Source {
    /// Whether messages may be handed out now.
    pub(crate) fn readiness(&self) -> Readiness {
        match self {
            Self::Local(owned) if owned.is_current() => Readiness::Ready,
            Self::Local(_) => Readiness::Doubtful,
            Self::Remote(followed, _) => followed.readiness(),
        }
    }

    /// Reads open holds of a life after `after`, and returns where to continue. `None`: the ownership is in doubt.
    ///
    /// # Errors
    /// They cannot be read.
    pub(crate) async fn holds(
        &self,
        rooms: &Rooms,
        (room, life): (RoomName, LifeId),
        after: HoldId,
    ) -> Result<Option<(Vec<Push>, Option<HoldId>)>, Error> {
        let Self::Local(owned) = self else { return Ok(Some((Vec::new(), None))) };
        let view = owned.view();
        let read = move || open_holds(&view, (&room, life), Some(after), PAGE_BYTES);
        let read = tokio::select! {
            read = rooms.read_rows(read) => read,
            () = owned.lost() => return Ok(None),
        };
        if !owned.is_current() || read.as_ref().is_err_and(|error| error.code == ErrorCode::Timeout) {
            return Ok(None);
        }
        read.map(Some)
    }

    /// Reads the batch's anchors, unless it has them. Returns whether it may still be handed out.
    ///
    /// # Errors
    /// They cannot be read.
    pub(super) async fn read_anchors(
        &self,
        rooms: &Rooms,
        life: LifeId,
        batch: &Batch,
    ) -> Result<bool, Error> {
        let (Self::Local(owned), Some(anchors)) = (self, batch.anchors()) else { return Ok(true) };
        let batch = batch.clone();
        let read = move |view: &View| Anchors::read(view, life, batch.items());
        let reading = anchors.get_or_try_init(|| async move { rooms.reads.read(&owned.view(), read).await });
        tokio::select! {
            biased;
            read = reading => read.map(|_| owned.is_current()).map_err(|error| errors::unreadable(&error)),
            () = owned.lost() => Ok(false),
        }
    }

    /// Reads a part of the log that is known to exist.
    ///
    /// # Errors
    /// It cannot be read.
    pub(crate) async fn page(
        &mut self,
        rooms: &Rooms,
        (room, ask): (&RoomName, PageAsk),
        waiter: &Arc<Waiter>,
    ) -> Result<Page, Error> {
        match self {
            Self::Remote(followed, reading) => followed.page(ask, waiter, reading),
            Self::Local(owned) => {
                let view = owned.view();
                let read = move || {
                    let items = read::history(&view, ask.life, ask.from, ask.to, PAGE_ITEMS, PAGE_BYTES)?;
                    let is_whole = items.first().is_some_and(|item| item.offset == ask.from);
                    // In the same view: whether something is missing because of retention, or because the life is
                    // over.
                    let kept = if is_whole { None } else { read::life(&view, ask.life)? };
                    Ok((items, kept.map(|info| info.first).filter(|first| *first > ask.from)))
                };
                let read = tokio::select! {
                    read = rooms.read_rows(read) => read,
                    () = owned.lost() => return Ok(Page::Doubtful),
                };
                if !owned.is_current() || read.as_ref().is_err_and(|error| error.code == ErrorCode::Timeout) {
                    return Ok(Page::Doubtful);
                }
                let (items, trimmed_to) = read?;
                if let Some(first) = trimmed_to {
                    return Ok(Page::Trimmed(first));
                }
                let batch = Batch::new(room, items.into_iter().map(to_protocol).collect());
                Ok(batch.map_or(Page::Gone, Page::Here))
            }
        }
    }
}
