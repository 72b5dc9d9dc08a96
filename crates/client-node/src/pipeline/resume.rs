//! Continues a client's views under the room's next owner, so that the client sees only a pause.
//!
//! Once there is an owner and the node admits it, the pipeline watches in the client's name. It takes commands while it waits for either.
//! [`Resumption`] decides what follows a failure.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::FutureExt;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::{Deadline, Route, Tenure, errors};
use roomkeeper_limits::Slot;
use roomkeeper_protocol::{Command, Error, Push, Reply, RoomRef, Watch};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use super::Pipeline;
use super::admit::admit_resumption;
use super::machine::Receiving;
use super::machine::resumption::{Failure, Resumption, Verdict};
use super::upstream::{Notice, Upstream};
use crate::client::{NewValue, Responder};

/// The pause after a refusal that names none.
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// A resumption under way.
pub(super) struct Resuming {
    resumption: Resumption,
    /// The last ownership that was tried.
    tenure: Tenure,
    /// A task, so that it keeps its place in the queue while the pipeline runs a command.
    wait: Option<AbortOnDropHandle<Waited>>,
}

/// The end of a resumption's wait.
pub(super) enum Waited {
    /// The room's shard is served there, or has no owner in time.
    Route(Box<Route>),
    /// The node has admitted the requests or not, after this time.
    Queue(Box<Result<Option<Slot>, Error>>, Duration),
    /// The task has ended without a result.
    Failed,
}

impl Resuming {
    pub(super) fn poll_waited(&mut self, context: &mut Context<'_>) -> Poll<Waited> {
        let wait = self.wait.as_mut().expect("a resumption waits between its steps");
        let waited = ready!(wait.poll_unpin(context)).unwrap_or(Waited::Failed);
        self.wait = None;
        Poll::Ready(waited)
    }
}

impl Pipeline {
    pub(super) fn receiving(&self, lost: &dyn Upstream) -> Receiving {
        if !self.receives() {
            return Receiving::Nothing;
        }
        if lost.status().owes_view { Receiving::Tied } else { Receiving::Resumable }
    }

    /// Begins to resume, or begins again after a second loss.
    pub(super) fn resume_after(&mut self, lost: &mut dyn Upstream) {
        let now = Instant::now();
        let views = self.client.watches.release(&self.room);
        let mut resumption = match self.resuming.take() {
            Some(resuming) => resuming.resumption,
            None => Resumption::new(now, self.client.rooms.config().hold),
        };
        // The subscription and the lines continue by themselves.
        if views.is_empty() && resumption.next().is_none() {
            return;
        }
        let verdict = resumption.on_loss(views.iter().cloned(), now);
        lost.tell(Notice::Unwatched(&views));
        self.resuming = Some(Box::new(Resuming { resumption, tenure: lost.status().tenure, wait: None }));
        self.follow(verdict);
    }

    /// The client has replaced or ended this view itself, or the owner has answered its watch.
    pub(super) fn forget(&mut self, view: &ViewId) {
        if let Some(resuming) = &mut self.resuming {
            resuming.resumption.forget(view);
        }
        self.resuming.take_if(|resuming| resuming.resumption.next().is_none());
    }

    /// Takes the next step of the resumption.
    pub(super) async fn resume(&mut self, waited: Waited) {
        let resuming = self.resuming.as_mut().expect("only a resumption waits");
        let failure = match waited {
            Waited::Failed => Failure::NoOwner,
            Waited::Route(route) if matches!(*route, Route::Electing(_)) => Failure::NoOwner,
            Waited::Route(route) => {
                resuming.tenure = route.tenure();
                return self.follow(Verdict::Queue(Instant::now()));
            }
            Waited::Queue(admitted, time) => {
                resuming.resumption.on_queued(time);
                match *admitted {
                    Ok(_slot) => match self.ask_again().await {
                        Ok(()) => {
                            self.client.rooms.metrics().resumptions.inc();
                            return;
                        }
                        Err(error) => Failure::Error(error),
                    },
                    Err(error) => Failure::Busy(
                        error.retry_after_ms.map_or(BUSY_PAUSE, |ms| Duration::from_millis(ms.into())),
                    ),
                }
            }
        };
        let resuming = self.resuming.as_ref().expect("a request has failed, so it is still open");
        let verdict = resuming.resumption.on_failure(&failure, Instant::now());
        tracing::debug!(room = %self.room, ?failure, ?verdict, "a resumption has failed");
        self.follow(verdict);
        if self.is_over() {
            Box::pin(self.lose()).await;
        }
    }

    fn follow(&mut self, verdict: Verdict) {
        let resuming = self.resuming.as_mut().expect("only a resumption has a verdict");
        let client = self.client.clone();
        let Tenure { shard, epoch } = resuming.tenure;
        let due = resuming.resumption.owner_due();
        let wait = match verdict {
            Verdict::FindOwner(until) => self.client.rooms.spawn_for_client(async move {
                let host = client.rooms.host();
                Waited::Route(Box::new(match host.wait_route(shard, Some(epoch), until).await {
                    Route::Electing(_) => host.wait_route(shard, None, due).await,
                    newer => newer,
                }))
            }),
            Verdict::Queue(at) => {
                let room = self.room.clone();
                let began = Instant::now();
                self.client.rooms.spawn_for_client(async move {
                    sleep_until(at).await;
                    let admitted = admit_resumption(&client, &room).await;
                    Waited::Queue(Box::new(admitted), began.elapsed())
                })
            }
            Verdict::GiveUp => {
                self.end_subscriptions();
                let rooms = &client.rooms;
                rooms.metrics().resumptions_failed.inc();
                return client.push(Push::Moved(rooms.owner_hint(&self.room, &rooms.host().route(shard))));
            }
        };
        resuming.wait = Some(AbortOnDropHandle::new(wait));
    }

    /// Makes the open requests, up to the first that fails.
    async fn ask_again(&mut self) -> Result<(), Error> {
        while let Some(resumption) = self.resuming.as_ref().map(|resuming| &resuming.resumption) {
            let view = resumption.next().expect("a resumption ends with its last request");
            let mut deadline = Deadline::of_command(&self.client.rooms.config(), Instant::now());
            deadline.owner = deadline.owner.min(resumption.owner_due());
            self.ensure_upstream(None, deadline).await?;
            self.watch_again(view.clone(), deadline).await?;
            self.forget(&view);
        }
        Ok(())
    }

    async fn watch_again(&mut self, view: Arc<ViewId>, deadline: Deadline) -> Result<(), Error> {
        // The watch of an app's view would create a room that was deleted meanwhile, unless it names a life.
        let Reply::Life(current) = self.call(Command::Life(RoomRef::default()), deadline).await? else {
            return Err(errors::mixed_up());
        };
        let life = Some(current.life);
        let watch =
            Watch { room: RoomRef { room: None, life }, view: view.view.clone(), args: view.args.clone() };
        let (sender, reply) = oneshot::channel();
        let client = self.client.clone();
        // Runs where the value arrives, before the next one can.
        let responder = Responder::internal(self.client.clone(), move |reply| {
            // A value that is no longer awaited may be older than one of the next owner.
            if let Ok(Reply::Watch(ok)) = &reply
                && !sender.is_closed()
            {
                client.show(&view, NewValue { event: view.event(&Ok(ok.value.clone())), owned: None });
            }
            drop(sender.send(reply));
        });
        drop(self.begin_view(watch, responder).await);
        self.reply(reply).await.map(drop)
    }

    /// Waits for the reply to a request of this node, unless the upstream is lost first.
    pub(super) async fn reply(
        &mut self,
        reply: oneshot::Receiver<Result<Reply, Error>>,
    ) -> Result<Reply, Error> {
        let upstream = self.upstream.as_mut().expect("the request went to an upstream");
        tokio::select! {
            biased;
            reply = reply => reply.unwrap_or_else(|_| Err(errors::no_owner())),
            () = upstream.lost() => Err(errors::no_owner()),
        }
    }
}
