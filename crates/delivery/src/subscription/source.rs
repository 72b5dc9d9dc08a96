//! Where a subscription reads: this node's rows, or a mirror.

use std::sync::Arc;

use roomkeeper_host::{Owned, View, errors, read_in_time};
use roomkeeper_protocol::{Error, ErrorCode, Push};
use roomkeeper_room::{HoldId, read};
use roomkeeper_types::{Access, LifeId, Offset, RoomName};

use super::guard::Guard;
use super::mirrored::{MirroredFeed, Page, Readiness};
use super::{OpenHolds, Resources};
use crate::fanout::{Batch, SharedPush, Waiter, to_protocol};
use crate::mirror_wire::PageAsk;
use crate::visibility::Anchors;

/// Most items of a page of the log.
pub(super) const PAGE_ITEMS: usize = 256;
/// Size from which a page takes no further item or hold. A slow client has at most one page on its way.
pub(super) const PAGE_BYTES: usize = 128 << 10;

/// Where a subscription's messages come from.
pub enum Source {
    /// This node owns the room, and reads its rows.
    Local(Owned),
    /// This node's mirror of the room's shard, whichever node owns that.
    Mirrored(Box<dyn MirroredFeed>),
}

impl Source {
    /// Whether messages may be handed out now.
    pub(crate) fn readiness(&self) -> Readiness {
        match self {
            Self::Local(owned) if owned.is_current() => Readiness::Ready,
            Self::Local(_) => Readiness::Doubtful,
            Self::Mirrored(followed) => followed.readiness(),
        }
    }

    pub(super) fn mirrored(&self) -> Option<&dyn MirroredFeed> {
        match self {
            Self::Mirrored(followed) => Some(followed.as_ref()),
            Self::Local(_) => None,
        }
    }

    /// Drops a page that was asked for earlier.
    pub(super) fn forget_page(&mut self) {
        match self {
            Self::Mirrored(followed) => followed.forget_page(),
            Self::Local(_) => {}
        }
    }

    /// Reads the batch's anchors, unless it has them. Returns whether it may still be handed out.
    ///
    /// # Errors
    /// They cannot be read.
    pub(super) async fn read_anchors(
        &self,
        node: &dyn Resources,
        life: LifeId,
        batch: &Batch,
    ) -> Result<bool, Error> {
        let (Self::Local(owned), Some(anchors)) = (self, batch.anchors()) else { return Ok(true) };
        let batch = batch.clone();
        let read = move |view: &View| Anchors::read(view, life, batch.items());
        let reading = anchors.get_or_try_init(|| async move { node.reads().read(&owned.view(), read).await });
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
        node: &dyn Resources,
        (room, ask): (&RoomName, PageAsk),
        waiter: &Arc<Waiter>,
    ) -> Result<Page, Error> {
        match self {
            Self::Local(owned) => read_page(node, owned, room, ask).await,
            Self::Mirrored(followed) => followed.page(ask, waiter),
        }
    }
}

async fn read_page(
    node: &dyn Resources,
    owned: &Owned,
    room: &RoomName,
    ask: PageAsk,
) -> Result<Page, Error> {
    let view = owned.view();
    let read = move || {
        let items = read::history(&view, ask.life, ask.from, ask.to, PAGE_ITEMS, PAGE_BYTES)?;
        let is_whole = items.first().is_some_and(|item| item.offset == ask.from);
        // In the same view: whether something is missing because of retention, or because the life is over.
        let kept = if is_whole { None } else { read::life(&view, ask.life)? };
        Ok((items, kept.map(|info| info.first).filter(|first| *first > ask.from)))
    };
    let read = tokio::select! {
        read = read_in_time(node.reads(), None, node.command_timeout(), read) => read,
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

/// Reads a part of the log for a subscriber of a mirror. In a room with grants, the items have their anchors.
///
/// # Errors
/// `trimmed`, `not_found`; `unavailable` while the ownership is in doubt; it cannot be read.
pub async fn page_for_mirror(
    node: &dyn Resources,
    (owned, name): (&Owned, &RoomName),
    access: Access,
    ask: PageAsk,
) -> Result<Arc<SharedPush>, Error> {
    let batch = match read_page(node, owned, name, ask).await? {
        Page::Here(batch) => batch,
        Page::Trimmed(first) => return Err(errors::trimmed(ask.from, first)),
        Page::Gone => return Err(errors::not_found(name)),
        Page::NotYet | Page::Doubtful => return Err(errors::no_owner()),
    };
    let guard = Guard::Mirror { access };
    if guard.needs_anchors() && !Source::Local(owned.clone()).read_anchors(node, ask.life, &batch).await? {
        return Err(errors::no_owner());
    }
    Ok(guard.select(batch.clone(), name, batch.first()..=batch.last()))
}

/// Reads open holds of a life after `after`, for a subscriber of a mirror: at least one, and then up to a page's size.
///
/// # Errors
/// `unavailable` while the ownership is in doubt; they cannot be read.
pub async fn open_holds(
    node: &dyn Resources,
    owned: &Owned,
    (room, life): (RoomName, LifeId),
    after: Option<HoldId>,
) -> Result<OpenHolds, Error> {
    let view = owned.view();
    let read = move || {
        let open = read::holds(&view, life, after, PAGE_BYTES)?;
        // A life that is over has no holds, and its feed is about to say so.
        let next = read::life(&view, life)?.map_or(Offset(u64::MAX), |info| info.next);
        let last = open.last().map(|hold| hold.id);
        let held = open.into_iter().map(|hold| Push::Held {
            room: room.clone(),
            items: hold.items.into_iter().map(to_protocol).collect(),
            expires: hold.expires,
        });
        Ok(OpenHolds { pushes: held.map(SharedPush::new).collect(), last, next })
    };
    let read = read_in_time(node.reads(), None, node.command_timeout(), read).await;
    if owned.is_current() { read } else { Err(errors::no_owner()) }
}
