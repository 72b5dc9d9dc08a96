//! Watching views of a room through the pipeline's upstream. Each client watches an app's view at the room's owner, because the view may
//! depend on who watches. Summaries take the way of `lines` instead.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_delivery::watches::Watches;
use roomkeeper_host::metrics::Limit;
use roomkeeper_limits::Charge;
use roomkeeper_protocol::{Error, ErrorCode, Reply, Watch};

use super::Pipeline;
use super::upstream::{Notice, Unanswered};
use crate::client::{Attempt, Client, Responder};

/// A socket may watch thousands of summaries. Longer arguments than any summary needs count as unread bytes while it is watched.
const SUMMARY_ARGS_BYTES: usize = 256;

impl Pipeline {
    /// Answers with a view's value. Each new one follows, until the client ends the view or is told that the room has moved.
    pub(super) async fn begin_view(&mut self, watch: Watch, responder: Responder) -> Unanswered {
        let view = ViewId::new(&self.room, &watch);
        let attempt = match add_view(&self.client, &view, Watches::begin) {
            Ok(attempt) => attempt,
            Err(error) => {
                responder.answer(Err(error));
                return None;
            }
        };
        let unanswered = match &mut self.upstream {
            Some(upstream) => upstream.watch(view.clone(), attempt, watch, responder).await?,
            None => responder,
        };
        self.client.watches.end(&view);
        Some(unanswered)
    }

    /// Ends a view, and answers. Nothing of it follows.
    pub(super) fn end_view(&mut self, watch: &Watch, responder: Responder) {
        let view = ViewId::new(&self.room, watch);
        let is_upstream = self.client.watches.is_upstream(&view);
        self.client.watches.end(&view);
        self.forget(&view);
        if is_upstream {
            self.tell(Notice::Unwatched(&[view]));
        }
        responder.answer(Ok(Reply::Unwatch));
    }
}

/// Counts a view against the client's limits, and adds it with `begin`.
///
/// # Errors
/// `rate_limited`.
pub(super) fn add_view(
    client: &Client,
    view: &Arc<ViewId>,
    begin: fn(&Watches, &Arc<ViewId>, usize, Option<Charge>) -> Option<Attempt>,
) -> Result<Attempt, Error> {
    let config = client.rooms.config();
    let most = if view.is_summary() { config.max_rooms_per_socket } else { config.max_watches_per_socket };
    let padding =
        view.args.as_ref().map(Bytes::len).filter(|len| view.is_summary() && *len > SUMMARY_ARGS_BYTES);
    let charge = padding.map(|bytes| client.charge(bytes)).transpose()?;
    let attempt = begin(&client.watches, view, most, charge).ok_or_else(|| {
        client.rooms.metrics().limited(Limit::SocketWatches);
        let text = format!("too many views on one socket, which has at most {most}: end some first");
        Error::new(ErrorCode::RateLimited, text)
    })?;
    let user = client.user();
    if let Err(exceeded) = client.watches.count(view, || client.rooms.limiter().join(&user)) {
        client.watches.fail(view, attempt);
        return Err(exceeded.into());
    }
    Ok(attempt)
}
