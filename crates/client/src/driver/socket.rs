//! A connection that is a socket: it is dialed, has a token, and is given up if its node is silent.

use roomkeeper_protocol::{
    CloseCode, CommandId, DecodeError, ErrorCode, Push, Request, SUMMARY_VIEW, ServerFrame,
};
use tokio::time::Instant;

use super::shared::Delivery;
use super::{BATCH, Driver, Outcome};
use crate::dial::Dialer;
use crate::link::{Io, Link};
use crate::retry::hedge;
use crate::silence::Verdict;
use crate::token::blame_source;
use crate::{ConnectionState, Error, Route};

impl Driver {
    /// Opens a socket to the next node, and serves it. An error is why it could not be opened.
    pub(super) async fn run_socket(&mut self) -> Result<Outcome, Error> {
        self.slot = None;
        let base = self.targets.next().ok_or(Error::NoUrl)?;
        let other = self.targets.peek(&base);
        let route = match self.client.config().route {
            // The owner that was named first did not serve the room: its URL may be of no use here.
            Route::Frame if self.hints > 1 => Route::Proxy,
            route => route,
        };
        let (config, metrics, room) =
            (self.client.config.clone(), self.client.metrics.clone(), self.room.clone());
        let dialer = Dialer { config, metrics, seeds: self.targets.seeds().to_vec(), room, route };
        let dialing = async move {
            let token = match &dialer.config.token {
                Some(source) => Some(source.get().await?),
                None => None,
            };
            let first = dialer.dial(&base);
            let link = match &other {
                Some(other) => hedge(first, dialer.dial(other)).await?,
                None => first.await?,
            };
            Ok((link, token))
        };
        let Some((link, token)) = self.connect(dialing).await? else { return Ok(Outcome::Unneeded) };
        Ok(self.serve(link, token).await)
    }

    /// Serves one socket until it ends.
    async fn serve(&mut self, mut link: Link, token: Option<String>) -> Outcome {
        self.client.metrics().connected(self.sockets > 0);
        self.sockets += 1;
        self.connected(token);
        self.silence.connected(link.url(), Instant::now());
        let mut greeted = false;
        loop {
            if let Err(error) = self.transmit(&mut link) {
                return Outcome::Reconnect(error, None);
            }
            if let Some(outcome) = self.perform() {
                return outcome;
            }
            if !greeted && self.session.is_greeted() {
                greeted = true;
                self.refusals.reset();
                self.show(ConnectionState::Online);
            }
            if self.closing && !self.session.has_work() {
                link.close().await;
                return Outcome::Finished;
            }
            let are_channels_full = self.channels.is_full();
            let read = !self.outlet.is_full() && !are_channels_full;
            if let Some(now) = self.looks.set_busy(self.session.is_busy() || self.channels.awaits_answer()) {
                self.silence.settle(now);
            }
            // In this order, so that a busy socket starves neither the deadlines nor the subscriber; calls
            // get their turn because a read is bounded.
            tokio::select! {
                biased;
                now = self.looks.next(self.session.next_beat()) => {
                    self.session.tick(now);
                    self.channels.tick();
                    let awaits = self.session.awaits_answer() || self.channels.awaits_answer();
                    // A frame may take longer than a server may be silent, either way. A socket that is not read says
                    // nothing about its server.
                    if link.has_moved(awaits) || !read {
                        self.silence.heard(now);
                    }
                    let verdict = self.silence.look(now, awaits, self.session.next_beat());
                    if let Err(error) = self.act_on(verdict, &mut link, now) {
                        return Outcome::Reconnect(error, None);
                    }
                }
                reader = self.outlet.changed() => self.read_by(reader),
                () = self.resend.ready(), if self.resend.is_waiting() => self.session.resume(),
                token = self.renewal.next() => self.session.renew(token),
                () = self.channels.changed(are_channels_full) => {}
                io = link.io(read) => {
                    let now = Instant::now();
                    if !matches!(io, Ok(Io::Writable)) {
                        self.silence.heard(now);
                    }
                    if let Some(outcome) = self.arrived(&mut link, io, now) {
                        return outcome;
                    }
                    self.take_ready();
                }
                taken = self.ops.recv_many(&mut self.taken, BATCH), if !self.closing => self.take(taken),
            }
        }
    }

    /// Does what a server's silence asks for.
    fn act_on(&mut self, verdict: Verdict, link: &mut Link, now: Instant) -> Result<(), Error> {
        match verdict {
            Verdict::Fine => Ok(()),
            Verdict::Ping => link.ping(),
            Verdict::Gone(silence) => {
                self.silence.gave_up(link.url(), now);
                Err(Error::disconnected(link.url(), format!("the server was silent for {silence:?}")))
            }
        }
    }

    /// Hands the requests of the session and of the channels to the socket, as many as it takes.
    fn transmit(&mut self, link: &mut Link) -> Result<(), Error> {
        let now = Instant::now();
        self.channels.open_channels(|| self.session.greeting(now));
        while link.is_writable()? {
            let encode = |request: &Request| (request.id, link.encode(request));
            let own = self.session.transmit(now).map(encode);
            let next = own.or_else(|| self.channels.transmit(|| self.session.take_id()).as_ref().map(encode));
            let Some((id, message)) = next else { break };
            match message.and_then(|message| self.session.check_size(message.len()).map(|()| message)) {
                Ok(message) => link.write(message)?,
                Err(error) => self.refuse(id, error),
            }
        }
        Ok(())
    }

    /// Fails one command of a room's channel, or of the socket's own session.
    fn refuse(&mut self, id: CommandId, error: Error) {
        match self.channels.kind_of(id) {
            Some(_) => self.channels.answered(id, |id| Delivery::Refused(id, error)),
            None => self.session.refuse(id, error),
        }
    }

    /// Passes a frame to the session, or to the channel that it is for.
    fn received(&mut self, frame: ServerFrame, now: Instant) {
        match frame {
            ServerFrame::Reply(id, result) if self.channels.kind_of(id).is_some() => {
                if result.is_ok() {
                    self.session.note_success();
                }
                self.channels.answered(id, |id| Delivery::Frame(ServerFrame::Reply(id, result)));
            }
            ServerFrame::Push(push) if self.room.is_none() => {
                let is_summary = matches!(&push, Push::View(view) if view.view == SUMMARY_VIEW);
                // These may concern the inbox too.
                if is_summary || matches!(push, Push::Moved(_)) {
                    self.session.received(ServerFrame::Push(push.clone()), now);
                }
                self.channels.pushed(push);
            }
            frame => self.session.received(frame, now),
        }
    }

    /// Takes in what arrived, and what else has arrived by now; `Some` if that ends the connection.
    fn arrived(&mut self, link: &mut Link, first: Result<Io, Error>, now: Instant) -> Option<Outcome> {
        let mut next = Some(first);
        let mut left = BATCH;
        while let Some(io) = next {
            match io {
                Ok(Io::Frame(frame)) => {
                    let kind_of = |id| self.session.kind_of(id).or_else(|| self.channels.kind_of(id));
                    match link.codec().decode_server(&frame, kind_of) {
                        // The commands behind it are refused too. All are sent again with the next token.
                        Ok(Some(ServerFrame::Reply(_, Err(error))))
                            if error.code == ErrorCode::Unauthorized && self.renewal.is_possible() =>
                        {
                            return Some(self.perform().unwrap_or_else(|| self.token_refused(error.into())));
                        }
                        Ok(Some(frame)) => self.received(frame, now),
                        Ok(None) => {}
                        Err(error) => self.unreadable(link, error),
                    }
                }
                Ok(Io::Alive | Io::Writable) => {}
                Ok(Io::Closed { code, reason }) => return Some(self.closed(link, code, reason)),
                // What came before the end counts, a hint of the new owner above all.
                Err(error) => return Some(self.perform().unwrap_or(Outcome::Reconnect(error, None))),
            }
            left -= 1;
            // Whatever is taken from the link must be handled, so it is not asked for more than that.
            next = if left > 0 { link.next_ready() } else { None };
        }
        None
    }

    /// A frame that makes no sense: its command fails, or everything where it has none.
    fn unreadable(&mut self, link: &Link, DecodeError { id, error }: DecodeError) {
        let error = Error::Unreadable { url: link.url().to_owned(), reason: error.message };
        if id == 0 {
            self.session.fail(error);
        } else {
            self.refuse(id, error);
        }
    }

    /// The server closed the socket: the code's range says what to do.
    fn closed(&mut self, link: &Link, code: u16, reason: String) -> Outcome {
        if code == CloseCode::Draining.number() && reason.ends_with(CloseCode::ALL_ANSWERED) {
            self.session.note_not_run();
            self.channels.broadcast(&Delivery::NotRun);
        }
        if let Some(outcome) = self.perform() {
            return outcome;
        }
        // A token that ran out, or was taken back, and there may be another one.
        let was_token = code == CloseCode::Unauthorized.number() && self.renewal.is_possible();
        if was_token && !self.session.is_healthy() {
            return self.token_refused(Error::Closed { code, reason });
        }
        if CloseCode::should_reconnect(code) || was_token {
            let error = Error::disconnected(link.url(), format!("closed with {code} {reason}"));
            return Outcome::Reconnect(error, None);
        }
        self.session.fail(Error::Closed { code, reason });
        Outcome::Failed
    }

    /// The server has refused a token of the source.
    fn token_refused(&mut self, error: Error) -> Outcome {
        if let Some(failure) =
            self.session.token().and_then(|token| blame_source(self.client.config(), token))
        {
            return Outcome::Reconnect(failure, None);
        }
        if self.refusals.may_pass() {
            return Outcome::Reconnect(
                Error::Token { reason: format!("the server refused the last one: {error}") },
                None,
            );
        }
        self.session.fail(error);
        Outcome::Failed
    }
}
