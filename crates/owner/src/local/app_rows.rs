//! The rows of a room's app, in pages, for operators.

use bytes::Bytes;
use roomkeeper_host::{View, errors};
use roomkeeper_limits::REPLY_BYTES;
use roomkeeper_protocol::admin::{AppRow, AppRows, AppTimer};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::read::{self, AppRange};
use roomkeeper_room::row::TellRow;
use roomkeeper_types::{LifeId, Timestamp};
use serde::Deserialize;

use super::LocalRoom;

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;
/// Separates the table from the key, in stored keys and in [`AppRows::next`].
const SEPARATOR: char = '\0';

/// Selects a page of rows.
#[derive(Debug, Deserialize)]
pub struct RowsQuery {
    /// Only rows of this table.
    table: Option<String>,
    /// `next` of the previous page.
    after: Option<String>,
    limit: Option<usize>,
}

impl LocalRoom {
    /// A page of the app's rows, sorted by table and key. It includes everything acked before the call. The first page also has
    /// the room's next timers.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `bad_request`: the room has no app; `unavailable`, …
    pub async fn app_rows(&self, life: Option<LifeId>, query: &RowsQuery) -> Result<AppRows, Error> {
        let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
        if !(1..=LIMIT_MAX).contains(&limit) {
            return Err(Error::bad_request(format!("limit: expected 1 to {LIMIT_MAX}")));
        }
        let view = self.current_view().await?;
        let info = self.find_in(&view, life).await?.ok_or_else(|| errors::not_found(&self.name))?;
        if info.app.is_none() {
            return Err(Error::bad_request(
                "the room has no app, or its app has had no event yet, so it has no rows",
            ));
        }
        let prefix = query.table.as_ref().map_or(String::new(), |table| format!("{table}{SEPARATOR}"));
        // The smallest key after that one.
        let from = query.after.as_ref().map(|after| format!("{after}\0"));
        let read = move |view: &View| {
            let (prefix, from) = (prefix.as_bytes(), from.as_ref().map(String::as_bytes));
            // Escapes make a key up to six times as long.
            read::app_rows(
                view,
                info.life,
                AppRange { prefix, from, ..AppRange::default() },
                limit,
                REPLY_BYTES / 6,
            )
        };
        let stored = self.read(&view, read).await?;
        let next = stored.last().map(|(key, _)| String::from_utf8_lossy(key).into_owned());
        let mut page = AppRows::new(stored.iter().map(app_row).collect::<Result<_, _>>()?, next);
        if query.after.is_none() {
            let (timers, has_more) = self
                .wait_for_rows(move || read::timers(&view, info.life, LIMIT_MAX, REPLY_BYTES / 6))
                .await?;
            page.timers = timers.iter().map(app_timer).collect::<Result<_, _>>()?;
            page.more_timers = has_more;
        }
        Ok(page)
    }
}

fn app_timer((at, TellRow { id, event, .. }): &(Timestamp, TellRow)) -> Result<AppTimer, Error> {
    let event = serde_json::from_slice(event)
        .map_err(|error| Error::new(ErrorCode::Internal, format!("the timer {id} is not JSON: {error}")))?;
    Ok(AppTimer::new(id.to_string(), *at, event))
}

fn app_row((key, value): &(Bytes, Bytes)) -> Result<AppRow, Error> {
    let key = String::from_utf8_lossy(key);
    let (table, key) = key.split_once(SEPARATOR).unwrap_or(("", &key));
    let value = serde_json::from_slice(value).map_err(|error| {
        Error::new(ErrorCode::Internal, format!("the row {key:?} of {table:?} is not JSON: {error}"))
    })?;
    Ok(AppRow::new(table.to_owned(), key.to_owned(), value))
}
