//! Watching views of a room: its summary, and those of its app. Each client watches at the room's owner, because a view may depend on
//! who watches.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_protocol::{Error, ErrorCode, Reply, Watch, WatchOk};
use roomkeeper_types::LifeId;
use tokio::sync::oneshot;

use super::client::Client;
use super::requests::Unanswered;
use super::resumption::Ask;
use super::upstream::{LocalUpstream, Upstream};
use super::watches::NewValue;
use super::{Pipeline, Responder};
use crate::app_runtime::{ViewId, Viewer};
use crate::fanout::SharedPush;
use crate::limits::Payer;
use crate::metrics::Limit;

/// A socket may watch thousands of summaries. Longer arguments than any summary needs count as unread bytes while it is watched.
const SUMMARY_ARGS_BYTES: usize = 256;

impl Pipeline {
    /// Answers with a view's value. Each new one follows, until the client ends the view or is told that the room has moved.
    pub(super) async fn begin_view(&mut self, watch: Watch, responder: Responder) -> Unanswered {
        let view = ViewId::new(&self.room, &watch);
        let most = match self.client.is_measured_here() {
            true if view.is_summary() => self.client.rooms.config().max_rooms_per_socket,
            true => self.client.rooms.config().max_watches_per_socket,
            // The relaying node limits its clients itself.
            false => usize::MAX,
        };
        let padding =
            view.args.as_ref().map(Bytes::len).filter(|len| view.is_summary() && *len > SUMMARY_ARGS_BYTES);
        let charge = match padding.map_or(Ok(None), |bytes| self.client.charge(bytes)) {
            Ok(charge) => charge,
            Err(exceeded) => {
                responder.answer(Err(exceeded.into()));
                return None;
            }
        };
        let Some(attempt) = self.client.watches.begin(&view, most, charge) else {
            self.client.rooms.metrics.limited(Limit::SocketWatches);
            let text = format!("too many views on one socket, which has at most {most}: end some first");
            responder.answer(Err(Error::new(ErrorCode::RateLimited, text)));
            return None;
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

    /// Ends a view, and answers. Nothing of it follows.
    pub(super) fn end_view(&mut self, watch: &Watch, responder: Responder) {
        let view = ViewId::new(&self.room, watch);
        self.client.watches.end(&view);
        self.forget(&Ask::Watch(view.clone()));
        if let Some(upstream) = &self.upstream {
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
        mut responder: Responder,
    ) -> Option<Responder> {
        let room = self.room.clone();
        let payer = Payer::of(&client.identity());
        let found = match room.rooms.limiter.work.admit_read(payer).await {
            Err(exceeded) => Err(exceeded.into()),
            Ok(_) if view.is_summary() => room.info(life).await,
            Ok(_) => room.open(&client.identity(), life).await,
        };
        if let Err(error) = found {
            if self.has_moved(&error, true).await {
                return Some(responder);
            }
            client.watches.end(view);
            responder.answer(Err(error));
            return None;
        }
        let (answered, outcome) = oneshot::channel();
        let (to, its_view) = (client.clone(), view.clone());
        // Answered where the value comes from, before the next one can.
        let first = move |value: Result<Bytes, Error>| {
            let unanswered = match value {
                Err(error) if error.code == ErrorCode::Unavailable => Some((error, responder)),
                value => {
                    let reply =
                        value.and_then(|value| responder.charge_value(Reply::Watch(WatchOk { value })));
                    if reply.is_err() {
                        to.watches.end(&its_view);
                    }
                    responder.answer(reply);
                    None
                }
            };
            // If the receiver is gone, the responder answers as it is dropped.
            drop(answered.send(unanswered));
        };
        let (to, its_view, owned) = (Arc::downgrade(client), view.clone(), room.owned.clone());
        let show = move |event: Arc<SharedPush>| {
            if let Some(client) = to.upgrade() {
                client.show(&its_view, NewValue { event, owned: Some(owned.clone()) });
            }
        };
        let reader = client.current_reader(room.name.clone());
        let viewer = Viewer { reader, first: Box::new(first), show: Arc::new(show) };
        let most = room.rooms.config().max_watches_per_room;
        let watching = match view.is_summary() {
            true => Some(room.rooms.summaries.watch(&room.owned, view.clone(), viewer)),
            false => room.rooms.apps.clone().watch(&room.owned, view.clone(), viewer, most),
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
