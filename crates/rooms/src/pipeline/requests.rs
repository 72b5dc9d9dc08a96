//! The commands of a pipeline other than `publish`. Each is answered before the pipeline takes the next one, or is queued in order
//! at the relay.

use std::sync::Arc;

use roomkeeper_identity::is_of_another;
use roomkeeper_protocol::{Command, Credit, Effect, Error, Join, Reply};
use tokio::time::Instant;

use super::Pipeline;
use super::client::Outgoing;
use super::resume::Resumable;
use super::resumption::Ask;
use super::upstream::{Start, Upstream};
use super::window::Responder;
use crate::app_runtime::ViewId;
use crate::call::Deadline;
use crate::errors;
use crate::subscription::{DeliveredFrom, Grant};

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
            room.life = room.life.or(self.life);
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
        if matches!(command, Command::Join(_) | Command::Watch(_)) {
            self.exemption.note_token(&self.client, &self.room);
        }
        // A client that joins again without having been sent away starts afresh.
        let past = self.handed.filter(|_| !self.joined);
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
                Command::Join(join) => self.join(join, past, responder).await,
                Command::Watch(watch) => {
                    self.forget(&Ask::Watch(ViewId::new(&self.room, &watch)));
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

    async fn join(&mut self, join: Join, past: Option<DeliveredFrom>, responder: Responder) -> Unanswered {
        let has_credit = join.credit.is_some();
        let alive = Arc::new(());
        let resumable = Resumable::of(&join, &alive);
        let joined = self.join_upstream(join, Start::New { past, alive }, responder).await;
        let DeliveredFrom { life, from } = match joined {
            Ok(joined) => joined?,
            Err(unanswered) => return Some(unanswered),
        };
        let past = past.filter(|past| past.life == life);
        self.handed = Some(DeliveredFrom { life, from: past.map_or(from, |past| past.from.min(from)) });
        (self.joined, self.life, self.has_credit) = (true, Some(life), has_credit);
        self.resumable = resumable;
        self.forget(&Ask::Join);
        self.window.reopen();
        self.fence_told = false;
        None
    }

    /// As [`LocalUpstream::join`](super::upstream::LocalUpstream::join).
    pub(super) async fn join_upstream(
        &mut self,
        join: Join,
        start: Start,
        responder: Responder,
    ) -> Result<Option<DeliveredFrom>, Responder> {
        match &mut self.upstream {
            Some(Upstream::Local(upstream)) => upstream.join(&self.client, join, start, responder).await,
            Some(Upstream::Remote(upstream)) => upstream.join(join, start, responder).await,
            None => Err(responder),
        }
    }

    /// Runs a command that this node makes in the client's name.
    pub(super) async fn call(&mut self, command: Command, deadline: Deadline) -> Result<Reply, Error> {
        match &mut self.upstream {
            Some(Upstream::Local(upstream)) => upstream.execute(&self.client, command, deadline).await,
            Some(Upstream::Remote(upstream)) => upstream.call(command).await,
            None => Err(errors::no_owner()),
        }
    }

    async fn execute(&mut self, command: Command, responder: Responder, deadline: Deadline) -> Unanswered {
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
        let mut reply = upstream.execute(&self.client, command, deadline).await;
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

    async fn leave(&mut self, responder: Responder) {
        let joined = std::mem::take(&mut self.joined);
        self.forget(&Ask::Join);
        // A client that had not joined has only one reason to leave: it starts afresh, as others do with a join.
        let starts_afresh =
            self.life.is_none() && !self.client.is_bound && !self.window.is_fenced_since(responder.taken());
        (self.life, self.handed) = (None, None);
        // A relaying node keeps its client's order itself.
        if starts_afresh || self.client.is_relay {
            self.window.reopen();
            self.fence_told = false;
        }
        match &mut self.upstream {
            Some(Upstream::Remote(upstream)) if joined => upstream.leave(responder).await,
            _ => {
                self.client.send(Outgoing::Unsubscribe(self.room.clone()));
                responder.answer(Ok(Reply::Leave));
            }
        }
    }

    /// Adds credit where the client's messages come from: at this node, unless the owner sends them to this client
    /// alone.
    async fn credit(&mut self, credit: Credit, responder: Responder) {
        if !self.joined && self.life.is_some() {
            // The command crossed `moved` in transit, which is not the client's mistake. The next join has its own credit.
            return responder.answer(Ok(Reply::Credit));
        }
        let refusal = match (credit.room.life, self.life) {
            _ if !self.joined => Some(Error::bad_request("credit: join the room first")),
            (Some(meant), Some(joined)) if meant != joined => Some(errors::recreated(joined)),
            _ if !self.has_credit => Some(Error::bad_request("credit: the room was joined without credit")),
            _ => None,
        };
        if let Some(refusal) = refusal {
            return responder.answer(Err(refusal));
        }
        if let Some(Upstream::Remote(upstream)) = &mut self.upstream
            && upstream.is_served_whole()
        {
            return upstream.ask(Command::Credit(credit), responder).await;
        }
        responder.answer(Ok(Reply::Credit));
        self.client.send(Outgoing::Grant(self.room.clone(), Grant::More(credit.more)));
    }
}
