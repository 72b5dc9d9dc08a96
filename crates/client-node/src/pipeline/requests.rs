//! The commands of a pipeline other than `publish`. Each is answered before the pipeline takes the next one, or is queued in order
//! at the relay. A slow search continues in its own task.

use std::borrow::Cow;
use std::sync::Arc;

use roomkeeper_identity::is_of_another;
use roomkeeper_owner::{Deadline, ViewId, errors};
use roomkeeper_protocol::{Command, Effect, Error, Links, Reply, RoomRef};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Pipeline;
use super::machine::JoinRoute;
use super::upstream::{Unanswered, Upstream};
use crate::client::{Client, Responder};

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
            Command::Credit(credit) => return self.credit(credit, responder).await,
            Command::Unwatch(watch) => return self.end_view(&watch, responder),
            Command::Join(_) if self.machine.predates_fence(self.window.status(), responder.taken()) => {
                return responder.answer(Err(errors::fenced()));
            }
            Command::Create(create) => match self.place(create, responder, deadline).await {
                Some((create, responder)) => (Command::Create(create), responder),
                None => return,
            },
            command => (command, responder),
        };
        // A command means the life that the client joined, unless it names one.
        if !matches!(command, Command::Join(_))
            && let Some(room) = command.room_mut()
        {
            room.life = room.life.or(self.life());
        }
        if let Command::Links(links) = command {
            return self.links(links, responder);
        }
        if let Command::Commit(commit) = &command
            && !is_of_another(commit, &self.client.user())
        {
            responder.note_commit(self.room.clone(), commit);
        }
        if let Command::Watch(watch) = &command
            && self.is_line(&ViewId::new(&self.room, watch))
        {
            return self.begin_line(watch, responder, deadline).await;
        }
        if let Command::Join(join) = &command
            && self.machine.route(join) == JoinRoute::Mirror
        {
            return self.join_anywhere(join, responder, deadline).await;
        }
        if matches!(command, Command::Join(_) | Command::Watch(_)) {
            self.exemption.note_token(&self.client, &self.room);
        }
        if let Err(exceeded) = self.charge_sender(command.properties().messages) {
            return responder.answer(Err(exceeded.into()));
        }
        let mut stale = None;
        loop {
            if self.machine.leaving().is_some() && matches!(command, Command::Join(_) | Command::Watch(_)) {
                // The client was told where to go.
                return responder.answer(Err(errors::no_owner()));
            }
            if let Err(error) = self.ensure_upstream(stale, deadline).await {
                return responder.answer(Err(error));
            }
            let unanswered = match command.clone() {
                Command::Join(join) => self.join(&join, responder, deadline).await,
                Command::Watch(watch) => {
                    self.forget(&ViewId::new(&self.room, &watch));
                    self.begin_view(watch, responder).await
                }
                other => self.execute(other, responder, deadline).await,
            };
            let Some(unanswered) = unanswered else { return };
            if !deadline.allows_retry() {
                return unanswered.answer(Err(errors::no_owner()));
            }
            responder = unanswered;
            stale = self.upstream.as_ref().map(|upstream| upstream.status().tenure);
            Box::pin(self.lose()).await;
        }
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

    async fn execute(&mut self, command: Command, responder: Responder, deadline: Deadline) -> Unanswered {
        match &mut self.upstream {
            Some(upstream) => upstream.execute(command, responder, deadline).await,
            None => Some(responder),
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

/// Sends a command in the client's name, and returns where its reply arrives.
pub(super) async fn ask(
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
