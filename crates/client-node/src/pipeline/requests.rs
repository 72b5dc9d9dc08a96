//! The commands of a pipeline other than `publish`. Each is answered before the pipeline takes the next one, or is queued in order
//! at the relay. A slow search continues in its own task.

use std::borrow::Cow;
use std::time::Duration;

use roomkeeper_identity::is_of_another;
use roomkeeper_protocol::{Command, Effect, Error, Links, Reply};
use roomkeeper_rooms::{Deadline, ViewId, errors};
use tokio::time::{Instant, timeout};

use super::Pipeline;
use super::upstream::Upstream;
use crate::client::Responder;

/// How long a search may hold up the commands behind it. After that it no longer follows its room to the next owner.
const SEARCH_HOLD_UP_MAX: Duration = Duration::from_millis(5);

/// The responder of a command that the upstream could not serve, and that goes to the room's next owner.
pub(super) type Unanswered = Option<Responder>;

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
            // The client sent this before it knew that a publish is unknown, and may have sent more behind it.
            Command::Join(_) if !self.client.is_relay && self.window.is_fenced_since(responder.taken()) => {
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
            && self.is_mirrored(join)
            && !self.client.is_bound
        {
            return self.join_anywhere(join, responder, deadline).await;
        }
        if matches!(command, Command::Join(_) | Command::Watch(_)) {
            self.exemption.note_token(&self.client, &self.room);
        }
        let mut stale = None;
        loop {
            if self.leaving.is_some() && matches!(command, Command::Join(_) | Command::Watch(_)) {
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
            (responder, stale) = (unanswered, self.upstream.as_ref().map(Upstream::tenure));
            Box::pin(self.lose()).await;
        }
    }

    /// Makes links in a task. They take their own way to the owner, so the pipeline needs no upstream for them.
    fn links(&self, links: Links, responder: Responder) {
        let rooms = self.client.rooms.clone();
        let room = self.room.clone();
        let identity = self.client.principal().current_in(Some(&room), &rooms.access).map(Cow::into_owned);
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
        match &mut self.upstream {
            Some(Upstream::Local(upstream)) => upstream.execute(&self.client, command, deadline).await,
            Some(Upstream::Remote(upstream)) => upstream.call(command).await,
            None => Err(errors::no_owner()),
        }
    }

    async fn execute(
        &mut self,
        command: Command,
        mut responder: Responder,
        deadline: Deadline,
    ) -> Unanswered {
        let properties = command.properties();
        if properties.messages > 0
            && let Err(exceeded) = self.admit(properties.messages, Instant::now())
        {
            responder.answer(Err(exceeded.into()));
            return None;
        }
        let upstream = match &mut self.upstream {
            Some(Upstream::Local(upstream)) => upstream,
            Some(Upstream::Remote(upstream)) => {
                upstream.ask(command, responder).await;
                return None;
            }
            None => return Some(responder),
        };
        let command = match command {
            Command::Commit(commit) if commit.lazy => {
                let answer = move |ok: Result<_, Error>| responder.answer(ok.map(Reply::Commit));
                upstream.room.clone().commit_lazily(&self.client.identity(), commit, answer).await;
                return None;
            }
            command => command,
        };
        let is_repeatable = properties.is_repeatable() && !self.client.is_relay;
        let mut reply = if matches!(command, Command::Search(_)) {
            let mut search = upstream.read_detached(&self.client, command, deadline);
            let Ok(reply) = timeout(SEARCH_HOLD_UP_MAX, &mut search).await else {
                // Searches have their own queue, and must not keep other reads out while they wait in it.
                responder.slot = None;
                self.client.rooms.spawn_for_client(async move { responder.answer(search.await) });
                return None;
            };
            reply
        } else {
            upstream.execute(&self.client, command, deadline).await
        };
        if properties.effect == Effect::Read && reply.is_ok() && !upstream.is_current() {
            // This node may have been paused since it read.
            reply = Err(errors::no_owner());
        }
        if let Err(error) = &reply
            && deadline.allows_retry()
            && upstream.has_moved(error, is_repeatable).await
        {
            return Some(responder);
        }
        responder.answer(reply);
        None
    }

    /// A mirror and a line take other ways to the owner, and must not overtake a `create` or a `grant` on the client's channel.
    pub(super) async fn await_earlier_commands(&mut self) {
        if let Some(Upstream::Remote(upstream)) = &mut self.upstream {
            upstream.await_replies().await;
        }
    }
}
