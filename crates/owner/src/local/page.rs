//! Pages of the messages that people see.

use std::time::Duration;

use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::current_to_protocol;
use roomkeeper_limits::REPLY_BYTES;
use roomkeeper_protocol::{Cause, Direction, Error, ErrorCode, Page, PageOk, Start};
use roomkeeper_room::Command;
use roomkeeper_room::read::{self, PageError, PageQuery, PageReader};
use roomkeeper_types::Action;
use tokio::time::Instant;

use super::LocalRoom;
use super::read::LIMIT_DEFAULT;

/// How long one request extends the index of a room that an earlier format has filled.
const INDEXING_MAX: Duration = Duration::from_secs(2);

impl LocalRoom {
    /// Reads a page that reflects everything acked before the call.
    ///
    /// # Errors
    /// `not_found`, also for the starting id; `recreated`, `forbidden`; `unavailable`, also while older messages are being indexed.
    pub(super) async fn page(&self, identity: &Identity, page: &Page) -> Result<PageOk, Error> {
        let usual = if page.from == Start::Latest { Direction::Backward } else { Direction::Forward };
        let query = PageQuery {
            from: page.from,
            direction: page.direction.unwrap_or(usual),
            thread: page.thread,
            only: page.only,
            limit: page.limit.unwrap_or(LIMIT_DEFAULT) as usize,
            max_bytes: REPLY_BYTES,
            now: self.owned.now(),
        };
        let mut view = self.current_view().await?;
        let mut indexing_since = None;
        loop {
            let room = self.readable_in(&view, identity, &[Action::History], page.room.life).await?.info;
            let life = room.life;
            let head = room.next;
            let reader = PageReader { user: identity.user().clone(), threads: page.threads };
            match self.wait_for_rows(move || read::page(&view, &room, &query, Some(&reader))).await? {
                Ok(read::Page { messages, previous, next }) => {
                    let items = messages.into_iter().map(current_to_protocol).collect();
                    return Ok(PageOk { items, previous, next, head, life });
                }
                Err(PageError::UnknownId) => {
                    return Err(Error::caused_by(
                        Cause::NoMessage,
                        "from.id: the room has no message with this id that you may read",
                    ));
                }
                Err(PageError::NotIndexed) => {}
            }
            if indexing_since.get_or_insert_with(Instant::now).elapsed() >= INDEXING_MAX {
                return Err(Error::new(
                    ErrorCode::Unavailable,
                    "the room's older messages are being indexed; try again",
                ));
            }
            self.submit(Command::Index(life)).await?;
            view = self.metered(self.owned.view());
        }
    }
}
