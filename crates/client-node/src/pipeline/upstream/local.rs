//! The upstream of a room that this node owns.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_delivery::views::{ViewId, Viewer};
use roomkeeper_host::Deadline;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::window::{InFlight, Proposal};
use roomkeeper_owner::RoomHandle;
use roomkeeper_protocol::{Command, Error, Publish, Watch};

use super::{Notice, Status, Unanswered, Upstream};
use crate::client::{Attempt, Client, NewValue, Responder};
use crate::pipeline::first_value::first_value;
use crate::pipeline::publishes::Kept;

pub(crate) struct LocalUpstream {
    client: Arc<Client>,
    room: RoomHandle,
    lost: BoxFuture<'static, ()>,
    /// Known to be lost.
    is_over: bool,
}

impl LocalUpstream {
    pub(in crate::pipeline) fn boxed(client: Arc<Client>, room: RoomHandle) -> Box<dyn Upstream> {
        Box::new(Self { client, lost: room.owned().lost(), room, is_over: false })
    }

    async fn fail_view(&mut self, view: &ViewId, error: Error, responder: Responder) -> Unanswered {
        if self.room.has_moved(&error, true).await {
            return Some(responder);
        }
        self.client.watches.end(view);
        responder.answer(Err(error));
        None
    }
}

impl Upstream for LocalUpstream {
    fn owner(&self) -> ServedBy {
        ServedBy::Here
    }

    fn is_current(&self) -> bool {
        !self.is_over && self.room.is_current()
    }

    fn status(&self) -> Status {
        Status {
            tenure: self.room.owned().tenure(),
            hint: None,
            owes_reply: false,
            owes_view: false,
            pause: self.room.pause(),
        }
    }

    fn poll_lost(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.is_over = self.is_over || self.lost.as_mut().poll(context).is_ready();
        if self.is_over { Poll::Ready(()) } else { Poll::Pending }
    }

    fn publish(
        &self,
        publish: Publish,
        proposal: Proposal,
        answer: InFlight<Kept>,
    ) -> Option<BoxFuture<'static, ()>> {
        Some(self.room.publish(self.client.identity(), publish, proposal, |reply| answer.give(reply)))
    }

    fn watch(
        &mut self,
        view: Arc<ViewId>,
        _: Attempt,
        watch: Watch,
        responder: Responder,
    ) -> BoxFuture<'_, Unanswered> {
        Box::pin(async move {
            let client = self.client.clone();
            if let Err(error) = self.room.prepare_view(&client.identity(), watch.room.life).await {
                return self.fail_view(&view, error, responder).await;
            }
            let (first, outcome) = first_value(&client, &view, responder);
            let owned = self.room.owned().clone();
            let to = Arc::downgrade(&client);
            let shown = view.clone();
            let show = move |event: Arc<SharedPush>| {
                if let Some(client) = to.upgrade() {
                    client.show(&shown, NewValue { event, owned: Some(owned.clone()) });
                }
            };
            let reader = client.current_reader(view.room.clone());
            if let Some(guard) = self.room.watch(view.clone(), Viewer { reader, first, show: Arc::new(show) })
            {
                client.watches.hold(&view, guard);
            }
            // Dropped: the responder has answered.
            let (error, responder) = outcome.await.ok().flatten()?;
            self.fail_view(&view, error, responder).await
        })
    }

    fn execute(
        &mut self,
        command: Command,
        responder: Responder,
        deadline: Deadline,
    ) -> BoxFuture<'_, Unanswered> {
        Box::pin(self.room.execute(
            self.client.identity(),
            self.client.address(),
            command,
            responder,
            deadline,
        ))
    }

    fn tell(&mut self, notice: Notice<'_>) {
        match notice {
            Notice::Superseded => self.is_over = true,
            // Views end when the client drops them, and there is no second window.
            Notice::Unwatched(_) | Notice::Reopened | Notice::Abandoned => {}
        }
    }
}
