//! The commands of a pipeline other than `publish`. Each is answered before the pipeline takes the next one, but reads, signals and
//! commits are only queued in order at a relay. A slow search continues in its own task.

use std::borrow::Cow;
use std::sync::Arc;

use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::{Deadline, Tenure, errors};
use roomkeeper_identity::is_of_another;
use roomkeeper_protocol::{Command, Effect, Error, Links, Reply, RoomRef};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Pipeline;
use super::upstream::{Unanswered, Upstream};
use crate::client::{Client, Responder, Sent};

impl Pipeline {
    pub(super) async fn request(&mut self, command: Command, mut responder: Responder) {
        let mut deadline = Deadline::of_command(&self.client.rooms.config(), responder.taken());
        if command.properties().effect == Effect::Read
            && let Err(error) = self.admit_read(&command, &mut responder, &mut deadline).await
        {
            return responder.answer(Err(error));
        }
        let (mut command, mut responder) = match command {
            Command::Leave(_) => return self.leave(responder).await,
            Command::Credit(credit) => return self.credit(&credit, responder),
            Command::Unwatch(watch) => return self.end_view(&watch, responder),
            Command::Join(_) if self.machine.predates_fence(self.window.status(), responder.taken()) => {
                return responder.answer(Err(errors::fenced()));
            }
            Command::Join(join) => return self.join(&join, responder, deadline).await,
            Command::Create(create) => match self.place(create, responder, deadline).await {
                Some((create, responder)) => (Command::Create(create), responder),
                None => return,
            },
            command => (command, responder),
        };
        // A command means the life that the client joined, unless it names one.
        if let Some(room) = command.room_mut() {
            room.life = room.life.or(self.life());
        }
        if let Command::Links(links) = command {
            return self.links(links, responder);
        }
        if let Command::Commit(commit) = &command
            && !is_of_another(commit, &self.client.user())
        {
            responder.note_commit(self.room.clone(), commit);
            self.client.note_mark(&self.room, commit);
        }
        if let Command::Watch(watch) = &command {
            if ViewId::new(&self.room, watch).is_summary() {
                return self.begin_line(watch, responder, deadline).await;
            }
            self.shared.exemption.note_token(&self.client, &self.room);
        }
        if let Err(exceeded) = self.charge_sender(command.properties().messages) {
            return responder.answer(Err(exceeded.into()));
        }
        self.send_to_owner(command, responder, None, deadline).await;
    }

    /// Sends an admitted command to the room's owner, preferably a newer one than `stale`. If that owner has lost the room, the command
    /// joins the returned ones.
    pub(super) async fn send_to_owner(
        &mut self,
        command: Command,
        mut responder: Responder,
        stale: Option<Tenure>,
        deadline: Deadline,
    ) {
        if let Err(error) = self.ensure_upstream(stale, deadline).await {
            return responder.answer(Err(error));
        }
        let owner = self.upstream.as_ref().expect("the command has found its upstream").status().tenure;
        let sent = Sent { command: command.clone(), owner, deadline };
        let unanswered = match command.clone() {
            Command::Watch(watch) => {
                self.forget(&ViewId::new(&self.room, &watch));
                self.outstanding.get_or_insert_default().add(sent, &mut responder);
                self.begin_view(watch, responder).await
            }
            _ => self.execute(sent, responder).await,
        };
        let Some(mut responder) = unanswered else { return };
        responder.retry = None;
        // Before the loss, which puts any earlier commands in front of it.
        self.returned.push_front((Sent { command, owner, deadline }, responder));
        Box::pin(self.lose()).await;
    }

    /// Makes links in a task. They take their own way to the owner, so the pipeline needs no upstream for them.
    fn links(&self, links: Links, responder: Responder) {
        let rooms = self.client.rooms.clone();
        let room = self.room.clone();
        let identity = self.client.principal().current_in(Some(&room), rooms.access()).map(Cow::into_owned);
        self.client.rooms.spawn_for_client(async move {
            let made = match identity {
                Ok(identity) => rooms.links(&room, &identity, links).await,
                Err(error) => Err(error),
            };
            responder.answer(made.map(Reply::Links));
        });
    }

    /// Runs a command that this node makes in the client's name.
    pub(super) async fn call(&mut self, command: Command, deadline: Deadline) -> Result<Reply, Error> {
        let upstream = self.upstream.as_deref_mut().ok_or_else(errors::no_owner)?;
        let reply = ask(&self.client, upstream, command, deadline).await;
        reply.await.unwrap_or_else(|_| Err(errors::no_owner()))
    }

    async fn execute(&mut self, sent: Sent, mut responder: Responder) -> Unanswered {
        let command = sent.command.clone();
        let deadline = sent.deadline;
        let is_barrier = is_barrier(&command);
        let answered = self.outstanding.get_or_insert_default().add(sent, &mut responder);
        let upstream = self.upstream.as_mut().expect("the command has found its upstream");
        let unanswered = upstream.execute(command, responder, deadline).await;
        if is_barrier && unanswered.is_none() {
            drop(timeout_at(deadline.reply, self.await_answer(answered)).await);
        }
        unanswered
    }

    /// Waits for the answer, or until the upstream is over. Publishes in flight meet their deadlines meanwhile.
    async fn await_answer(&mut self, answered: CancellationToken) {
        while !answered.is_cancelled() && !self.is_over() {
            self.wait_for(answered.cancelled()).await;
        }
    }

    /// A mirror and a line take other ways to the owner, and must not overtake a `create` or a `grant` on the client's channel.
    pub(super) async fn await_earlier_commands(&mut self) {
        let Some(upstream) = self.upstream.as_deref_mut() else { return };
        let status = upstream.status();
        if status.owes_reply || status.owes_view {
            let deadline = Deadline::of_command(&self.client.rooms.config(), Instant::now());
            let reply = ask(&self.client, upstream, Command::Life(RoomRef::default()), deadline).await;
            // Any answer shows that they are done.
            drop(self.reply(reply).await);
        }
    }
}

/// Whether later commands wait for this one's reply. If it had to go to the next owner, they would otherwise overtake it.
fn is_barrier(command: &Command) -> bool {
    match command {
        Command::Signal(_) => false,
        Command::Commit(commit) => commit.reset,
        _ => command.properties().effect != Effect::Read,
    }
}

/// Sends a command in the client's name, and returns where its reply arrives.
async fn ask(
    client: &Arc<Client>,
    upstream: &mut dyn Upstream,
    command: Command,
    deadline: Deadline,
) -> oneshot::Receiver<Result<Reply, Error>> {
    let (sender, reply) = oneshot::channel();
    let responder = Responder::internal(client.clone(), move |reply| drop(sender.send(reply)));
    if let Some(unanswered) = upstream.execute(command, responder, deadline).await {
        unanswered.answer(Err(errors::no_owner()));
    }
    reply
}
