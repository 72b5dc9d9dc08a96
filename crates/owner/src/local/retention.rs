//! Counts what a change of a room's limits would delete.

use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_protocol::Error;
use roomkeeper_protocol::admin::Deletions;
use roomkeeper_room::{Act, read};
use roomkeeper_types::{LifeId, OptionsChange};

use super::LocalRoom;

/// Bounds the read to 100,000 items or 100 MiB.
const PAGES_MAX: usize = 100;

impl LocalRoom {
    /// What [`LocalRoom::set_options`] would delete now. It needs the same rights, and changes nothing.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, `recreated`; `unavailable`, …
    pub async fn count_deletions(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        change: OptionsChange,
    ) -> Result<Deletions, Error> {
        let view = self.current_view().await?;
        let life = if self.is_exempt(identity) {
            self.find_in(&view, life).await?.ok_or_else(|| errors::not_found(&self.name))?.life
        } else {
            self.permitted_in(&view, identity, Act::Manage, life).await?
        };
        let now = self.owned.now();
        let count = move || read::deletions(&view, life, &change, now, PAGES_MAX);
        let read::Deletions { messages, items, is_partial } =
            self.rooms.read_rows_as(Some(identity.user().clone()), count).await?;
        Ok(Deletions::new(messages, items, is_partial))
    }
}
