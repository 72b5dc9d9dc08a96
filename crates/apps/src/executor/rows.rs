//! The rows of a room's app, as the worker asks for them.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_cluster::Reads;
use roomkeeper_host::View;
use roomkeeper_room::RowsError;
use roomkeeper_room::read::{self, AppRange};
use roomkeeper_sandbox::{Page, Range, Rows};
use roomkeeper_types::LifeId;
use tokio::time::timeout;

/// About how many bytes of rows the worker gets at a time.
const PAGE_BYTES: usize = 1 << 20;
/// How long the disk may take. All apps of the node wait meanwhile.
const READ_MAX: Duration = Duration::from_secs(1);

/// The rows of a room, in the view that `view` returns.
pub(super) struct RoomRows<F> {
    pub(super) view: F,
    /// `None`: there is no room yet, and so there are no rows.
    pub(super) life: Option<LifeId>,
    pub(super) reads: Reads,
}

impl<F: Fn() -> View + Send + Sync> Rows for RoomRows<F> {
    fn read(&self, range: Range) -> BoxFuture<'_, Option<Page>> {
        Box::pin(async move {
            let Some(life) = self.life else { return Some(Page::default()) };
            let view = (self.view)();
            let reading = self.reads.read(&view, move |view| page(view, life, &range));
            match timeout(READ_MAX, reading).await {
                Ok(Ok(page)) => Some(page),
                Ok(Err(error)) => {
                    tracing::error!(%life, %error, "rows of an app are unreadable");
                    None
                }
                Err(_) => None,
            }
        })
    }
}

fn page(view: &View, life: LifeId, range: &Range) -> Result<Page, RowsError> {
    if let Some(key) = range.single() {
        let row = read::app_row(view, life, key)?;
        let rows = row.into_iter().map(|row| (range.from.clone(), row)).collect();
        return Ok(Page { rows, has_more: false });
    }
    let all = AppRange {
        from: Some(&range.from),
        before: Some(&range.to),
        last: range.is_last,
        ..AppRange::default()
    };
    let rows = read::app_rows(view, life, all, range.limit as usize, PAGE_BYTES)?;
    // What lies beyond these.
    let behind = rows.last().map(|(key, _)| Bytes::from([&key[..], &[0]].concat()));
    let rest = match (rows.first(), &behind) {
        (Some((first, _)), _) if range.is_last => AppRange { before: Some(first), ..all },
        (_, Some(behind)) => AppRange { from: Some(behind), ..all },
        _ => return Ok(Page::default()),
    };
    let has_more = !read::app_rows(view, life, rest, 1, 0)?.is_empty();
    Ok(Page { rows, has_more })
}
