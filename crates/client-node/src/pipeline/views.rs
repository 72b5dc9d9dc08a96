//! Watching views of a room through the pipeline's upstream. Each client watches an app's view at the room's owner, because the view may
//! depend on who watches. Most summaries take the way of `lines` instead.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_protocol::{Error, ErrorCode, Reply, Watch, WatchOk};
use roomkeeper_rooms::fanout::SharedPush;
use roomkeeper_rooms::limits::Payer;
use roomkeeper_rooms::metrics::Limit;
use roomkeeper_rooms::{FirstValue, ViewId, Viewer, WatchGuard};
use roomkeeper_types::LifeId;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Pipeline;
use super::requests::Unanswered;
use super::upstream::{LocalUpstream, Upstream};
use crate::client::{Attempt, Client, NewValue, Responder};

/// A socket may watch thousands of summaries. Longer arguments than any summary needs count as unread bytes while it is watched.
const SUMMARY_ARGS_BYTES: usize = 256;

impl Pipeline {
    /// Answers with a view's value. Each new one follows, until the client ends the view or is told that the room has moved.
    pub(super) async fn begin_view(&mut self, watch: Watch, responder: Responder) -> Unanswered {
        let view = ViewId::new(&self.room, &watch);
        let attempt = match self.add_view(&view) {
            Ok(attempt) => attempt,
            Err(error) => {
                responder.answer(Err(error));
                return None;
            }
        };
        let unanswered = match &mut self.upstream {
            Some(Upstream::Local(upstream)) => {
                upstream.begin_view(&self.client, &view, watch.room.life, responder).await?
            }
            Some(Upstream::Remote(upstream)) => {
                upstream.begin_view(view, attempt, watch, responder).await;
                return None;
            }
            None => responder,
        };
        self.client.watches.end(&view);
        Some(unanswered)
    }

    /// Counts a view against the client's limits.
    ///
    /// # Errors
    /// `rate_limited`.
    pub(super) fn add_view(&self, view: &Arc<ViewId>) -> Result<Attempt, Error> {
        let most = match self.client.is_measured_here() {
            true if view.is_summary() => self.client.rooms.config().max_rooms_per_socket,
            true => self.client.rooms.config().max_watches_per_socket,
            // The relaying node limits its clients itself.
            false => usize::MAX,
        };
        let padding =
            view.args.as_ref().map(Bytes::len).filter(|len| view.is_summary() && *len > SUMMARY_ARGS_BYTES);
        let charge = padding.map_or(Ok(None), |bytes| self.client.charge(bytes))?;
        self.client.watches.begin(view, most, charge).ok_or_else(|| {
            self.client.rooms.metrics.limited(Limit::SocketWatches);
            let text = format!("too many views on one socket, which has at most {most}: end some first");
            Error::new(ErrorCode::RateLimited, text)
        })
    }

    /// Ends a view, and answers. Nothing of it follows.
    pub(super) fn end_view(&mut self, watch: &Watch, responder: Responder) {
        let view = ViewId::new(&self.room, watch);
        let is_upstream = self.client.watches.is_upstream(&view);
        self.client.watches.end(&view);
        self.forget(&view);
        if let Some(upstream) = self.upstream.as_ref().filter(|_| is_upstream) {
            upstream.end_views(vec![view]);
        }
        responder.answer(Ok(Reply::Unwatch));
    }
}

impl LocalUpstream {
    /// Shows a view of this room to a client from now on. An app's view creates the room as a join does. Returns the responder unanswered if the
    /// ownership is over, so that the next owner can be asked.
    async fn begin_view(
        &mut self,
        client: &Arc<Client>,
        view: &Arc<ViewId>,
        life: Option<LifeId>,
        responder: Responder,
    ) -> Option<Responder> {
        let room = self.room.clone();
        let payer = Payer::of(&client.identity());
        let found = match room.rooms.limiter.work.check_read(&payer, Instant::now()) {
            Err(exceeded) => Err(exceeded.into()),
            Ok(()) if view.is_summary() => room.info(life).await,
            Ok(()) => room.open(&client.identity(), life).await,
        };
        if let Err(error) = found {
            if self.has_moved(&error, true).await {
                return Some(responder);
            }
            client.watches.end(view);
            responder.answer(Err(error));
            return None;
        }
        let (first, outcome) = first_value(client, view, responder);
        let watching = if view.is_summary() {
            let line =
                client.watch_summary(room.owned.shard(), view, life, first, Some(room.owned.clone()))?;
            Some(Box::new(line) as WatchGuard)
        } else {
            let to = Arc::downgrade(client);
            let its_view = view.clone();
            let owned = room.owned.clone();
            let show = move |event: Arc<SharedPush>| {
                if let Some(client) = to.upgrade() {
                    client.show(&its_view, NewValue { event, owned: Some(owned.clone()) });
                }
            };
            let viewer =
                Viewer { reader: client.current_reader(room.name.clone()), first, show: Arc::new(show) };
            let most = room.rooms.config().max_watches_per_room;
            room.rooms.apps.clone().watch(&room.owned, view.clone(), viewer, most)
        };
        match watching {
            Some(watching) => client.watches.hold(view, watching),
            None => room.rooms.metrics.limited(Limit::RoomWatches),
        }
        // Dropped: the responder has answered.
        let (error, responder) = outcome.await.ok().flatten()?;
        if self.has_moved(&error, true).await {
            return Some(responder);
        }
        client.watches.end(view);
        responder.answer(Err(error));
        None
    }
}

/// The responder of a watch that found no owner, with the error. `None`: it has answered.
type Outcome = Option<(Error, Responder)>;

/// Returns the function that takes a view's first value. It answers where the value comes from, before the next one can.
pub(super) fn first_value(
    client: &Arc<Client>,
    view: &Arc<ViewId>,
    mut responder: Responder,
) -> (FirstValue, oneshot::Receiver<Outcome>) {
    let (answered, outcome) = oneshot::channel();
    let client = client.clone();
    let view = view.clone();
    let first = move |value: Result<Bytes, Error>| {
        let unanswered = match value {
            Err(error) if error.code == ErrorCode::Unavailable => Some((error, responder)),
            value => {
                let reply = value.and_then(|value| responder.charge_value(Reply::Watch(WatchOk { value })));
                match reply {
                    Ok(_) => responder.supersede(&view),
                    Err(_) => client.watches.end(&view),
                }
                responder.answer(reply);
                None
            }
        };
        // If the receiver is gone, the responder answers as it is dropped.
        drop(answered.send(unanswered));
    };
    (Box::new(first), outcome)
}
