//! The owner's part of exports and imports.

use bytes::Bytes;
use futures::{Stream, TryStreamExt, future, stream};
use roomkeeper_export::Writer;
use roomkeeper_export::removals::{Answer, AsOf, Query};
use roomkeeper_protocol::Error;
use roomkeeper_room::{Command, Import, Outcome};
use roomkeeper_types::LifeId;
use serde::{Deserialize, Serialize};

use super::LocalRoom;
use super::write::unexpected;
use crate::errors;

/// Bytes of rows that an export reads at a time.
const PAGE_BYTES: usize = 256 << 10;

/// The outcome of a step of an import. Nodes send it to each other.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepOutcome {
    /// The step is done, in the room of this life.
    Staged(LifeId),
    /// A record is invalid, and the staged room is gone.
    Discarded {
        /// The record's place in the step, from 0.
        index: usize,
        /// What is wrong with it.
        reason: String,
    },
}

impl LocalRoom {
    /// The room's export, as of one moment that includes everything acked before the call. The stream fails if the room moves.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub async fn export(
        &self,
        life: Option<LifeId>,
    ) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + use<>, Error> {
        let time = self.rooms.host.clock().now();
        let (view, name) = (self.current_view().await?, self.name.clone());
        self.find_in(&view, life).await?;
        let has_lineage = self.rooms.host.has_format_4();
        let writer = self.read(&view, move |view| Writer::open(view, &name, has_lineage)).await?;
        let mut writer = writer.ok_or_else(|| errors::not_found(&self.name))?;
        // Only then, so that other rooms give the same export until they change.
        if writer.needs_date() {
            writer.set_as_of(AsOf { time, erasures: Vec::new() });
        }
        let room = self.clone();
        let pages = stream::try_unfold(writer, move |mut writer| {
            let (room, view) = (room.clone(), view.clone());
            let read = move || Ok(writer.page(&view, PAGE_BYTES)?.map(|page| (page, writer)));
            async move { room.wait_for_rows(read).await }
        });
        Ok(pages.try_filter(|page| future::ready(!page.is_empty())))
    }

    /// Tells an import what this room has removed, including everything acked before the call.
    ///
    /// # Errors
    /// `unavailable`, …
    pub async fn answer_import(&self, query: Query) -> Result<Answer, Error> {
        let view = self.current_view().await?;
        let name = self.name.clone();
        self.wait_for_rows(move || query.answer(&view, &name)).await
    }

    /// Proposes an encoded [`Step`](roomkeeper_room::transfer::Step).
    ///
    /// # Errors
    /// `already_exists`; `bad_request`: the step is invalid, or the cluster has format 2; `unavailable`, …
    pub async fn import_step(&self, step: Bytes) -> Result<StepOutcome, Error> {
        match self
            .submit(Command::Import(Import { room: self.name.clone(), placed: self.is_placed(), step }))
            .await?
        {
            Outcome::Staged { life } => Ok(StepOutcome::Staged(life)),
            Outcome::Discarded { index, reason } => Ok(StepOutcome::Discarded { index, reason }),
            other => Err(unexpected(&other)),
        }
    }
}
