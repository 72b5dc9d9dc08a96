//! Proofs of what is in a room, for rooms that were created with them.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_auth::{Action, Checkpoint, Identity, NoteSigner};
use roomkeeper_cluster::ProofKey;
use roomkeeper_delivery::fanout::to_protocol;
use roomkeeper_delivery::visibility::Anchors;
use roomkeeper_host::{View, errors};
use roomkeeper_limits::REPLY_BYTES;
use roomkeeper_protocol::Error;
use roomkeeper_room::lineage::original_life;
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{Item, RowsError, Tree, TreeHash, leaf};
use roomkeeper_types::{ClusterId, LifeId, Offset, UserId};
use tokio::time::timeout;

use super::{LocalRoom, VisibleRoom};
use crate::audit::AccessKind;
use crate::rooms::Rooms;

/// Messages of a page that names no limit, and the most of one. Each proof has a hash of 44 characters for every doubling of the
/// room's messages.
const LIMIT_DEFAULT: u64 = 100;
const LIMIT_MAX: u64 = 250;

/// A message's proof.
pub struct Proven {
    /// The message's offset.
    pub offset: Offset,
    /// The message as its proof has it; `None`: it is trimmed, redacted, renamed by an erasure, or hidden by the reader's grant.
    pub message: Option<String>,
    /// The inclusion proof of RFC 6962.
    pub proof: Vec<TreeHash>,
}

/// Which messages are to be proven.
pub struct Wanted {
    /// The first; `None`: the first that the room keeps.
    pub from: Option<Offset>,
    /// How many at most.
    pub limit: Option<u64>,
    /// Of which checkpoint; `None`: of the room as it is.
    pub size: Option<u64>,
}

/// Longest wait until this node knows that an operator has enabled proofs.
const SPREAD: Duration = Duration::from_secs(1);

/// Checks that rooms with proofs may be created.
///
/// # Errors
/// `bad_request`: no operator has enabled proofs.
pub async fn check_proofs_enabled(rooms: &Rooms) -> Result<(), Error> {
    let mut keys = rooms.host.proof_keys();
    let enabled = timeout(SPREAD, keys.wait_for(|keys| !keys.is_empty())).await;
    match enabled {
        Ok(Ok(_)) => Ok(()),
        _ => Err(Error::bad_request(
            "options.proofs: not enabled in this cluster: an operator has to run `roomkeeper audit enable-proofs` first",
        )),
    }
}

impl LocalRoom {
    /// What the room's log is now, including everything acked before the call. To be signed only if this node is still the
    /// owner afterwards.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `bad_request`: the room has no proofs; `unavailable`, …
    pub async fn checkpoint(&self, reader: &Identity, life: Option<LifeId>) -> Result<Checkpoint, Error> {
        let (view, VisibleRoom { info, .. }) = self.provable(reader, life).await?;
        let size = info.next.get() - 1;
        let original = self.read(&view, move |view| original_life(view, info.life)).await?;
        let root = self.wait_for_rows(move || Tree::new(&view, info.life, size).root()).await?;
        let log = log_name(self.rooms.host.identity().cluster);
        Ok(Checkpoint { origin: format!("{log}/{}/{original}", self.name), size, root })
    }

    /// Messages in the order of their offsets, each with the proof that it is in the room's log. All of them are trimmed, or none.
    ///
    /// # Errors
    /// As [`LocalRoom::checkpoint`]; `bad_request`: the room has not come so far.
    pub async fn proofs(
        &self,
        reader: &Identity,
        life: Option<LifeId>,
        wanted: Wanted,
    ) -> Result<Vec<Proven>, Error> {
        let (view, VisibleRoom { info, visibility }) = self.provable(reader, life).await?;
        self.audit_read(AccessKind::Read, (&view, &info), reader, &[Action::History]).await?;
        let RoomInfo { life, first, next, .. } = info;
        let size = wanted.size.unwrap_or(next.get() - 1);
        if wanted.size.is_some() {
            check("size", size, next)?;
        }
        let from = wanted.from.unwrap_or(first);
        let limit = wanted.limit.unwrap_or(LIMIT_DEFAULT).clamp(1, LIMIT_MAX);
        let last = Offset(size.min(from.get().saturating_add(limit - 1)));
        let name = self.name.clone();
        let read = move || -> Result<Vec<Proven>, RowsError> {
            let mut tree = Tree::new(&view, life, size);
            let mut prove = |offset, message| -> Result<Proven, RowsError> {
                Ok(Proven { offset, message, proof: tree.inclusion(offset)? })
            };
            if from < first {
                let trimmed = from.get().max(1)..=last.get().min(first.get() - 1);
                return trimmed.map(|offset| prove(Offset(offset), None)).collect();
            }
            let kept = read::history(&view, life, from, last, usize::MAX, REPLY_BYTES / 2)?;
            let shown: Vec<_> = kept.iter().cloned().map(to_protocol).collect();
            let anchors = Anchors::read(&view, life, &shown)?;
            let hidden = shown.iter().map(|item| visibility.since.hides(item, &anchors));
            let original = original_life(&view, life)?;
            let line = |item: &Item, is_hidden: bool| {
                let is_redacted = item.payload.attributes().is_some_and(|attributes| attributes.is_redacted);
                let is_renamed = item.users().iter().any(UserId::is_alias);
                // JSON data is checked when it is published. If it is not text after all, its proof will not fit.
                (!is_redacted && !is_renamed && !is_hidden)
                    .then(|| String::from_utf8_lossy(&leaf(&name, original, item)).into_owned())
            };
            kept.iter()
                .zip(hidden)
                .map(|(item, is_hidden)| prove(item.offset, line(item, is_hidden)))
                .collect()
        };
        self.wait_for_rows(read).await
    }

    /// Proves that the room's log with `to` messages begins with all of the log with `from`.
    ///
    /// # Errors
    /// As [`LocalRoom::proofs`].
    pub async fn consistency(
        &self,
        reader: &Identity,
        life: Option<LifeId>,
        from: u64,
        to: Option<u64>,
    ) -> Result<Vec<TreeHash>, Error> {
        let (view, VisibleRoom { info, .. }) = self.provable(reader, life).await?;
        let to = to.unwrap_or(info.next.get() - 1);
        check("to", to, info.next)?;
        check("from", from, Offset(to + 1))?;
        self.wait_for_rows(move || Tree::new(&view, info.life, to).consistency(from)).await
    }

    async fn provable(&self, reader: &Identity, life: Option<LifeId>) -> Result<(View, VisibleRoom), Error> {
        let view = self.current_view().await?;
        let room = self.visible_in(&view, reader, &[Action::History], None).await?;
        let info = &room.info;
        let current = info.life;
        let original = self.read(&view, move |view| original_life(view, current)).await?;
        // A restored room's checkpoints name its original life.
        if life.is_some_and(|life| life != current && life != original) {
            return Err(errors::recreated(info.life));
        }
        match info.options.proofs {
            true => Ok((view, room)),
            false => {
                Err(Error::bad_request("the room has no proofs: it was created without the option proofs"))
            }
        }
    }
}

fn check(field: &str, size: u64, next: Offset) -> Result<(), Error> {
    let most = next.get() - 1;
    match (1..=most).contains(&size) {
        true => Ok(()),
        false if most == 0 => Err(Error::bad_request("the room has no messages yet")),
        false => Err(Error::bad_request(format!("{field}: expected 1 to {most}"))),
    }
}

/// What the logs of all rooms of a cluster begin with, and the name that signs them.
fn log_name(cluster: ClusterId) -> String {
    format!("roomkeeper/{cluster}")
}

impl Rooms {
    /// Signers of checkpoints, oldest first. None until an operator enables proofs.
    pub fn signers(&self) -> Vec<NoteSigner> {
        let keys: Arc<Vec<ProofKey>> = self.host.proof_keys().borrow().clone();
        let name = log_name(self.host.identity().cluster);
        keys.iter().map(|key| NoteSigner::new(name.clone(), &key.0)).collect()
    }
}
