//! Takes a socket's commands, one at a time, and also while a slow client holds up a write.

use std::future::pending;
use std::pin::{Pin, pin};

use bytes::Bytes;
use futures::stream::{BoxStream, SplitStream};
use futures::{StreamExt, stream};
use roomkeeper_centrifuge::codes::Disconnect;
use roomkeeper_client_node::Refusal;
use roomkeeper_fair::with_own_waker;
use roomkeeper_protocol::Frame;
use tokio::task::coop::consume_budget;

use super::session::Session;
use crate::socket::{Conn, Socket, WriteError, frames};

pub(super) struct Input<'s> {
    incoming: BoxStream<'s, Result<Frame, Refusal>>,
    /// The commands of the last frame that the session has not taken yet.
    unread: Bytes,
}

/// What a client has done.
pub(super) enum Arrival {
    Command,
    BadFrame(Box<Refusal>),
}

impl<'s> Input<'s> {
    pub(super) fn new(socket: &'s mut SplitStream<Socket>, conn: &'s Conn) -> Self {
        // With its own waker, or each delivery would cost attempts to read the socket.
        let incoming = stream::unfold(frames(socket, conn), |mut frames| async {
            let frame = with_own_waker(pin!(frames.next())).await?;
            Some((frame, frames))
        });
        Self { incoming: incoming.boxed(), unread: Bytes::new() }
    }

    /// Waits for something to pass to [`Input::take`]. `None`: the client is gone. Cancel-safe.
    pub(super) async fn next(&mut self, takes_commands: bool) -> Option<Arrival> {
        while self.unread.is_empty() {
            match self.incoming.next().await? {
                Ok(frame) => self.unread = frame.into_bytes(),
                Err(refusal) => return Some(Arrival::BadFrame(refusal.into())),
            }
        }
        if !takes_commands {
            return pending().await;
        }
        consume_budget().await;
        Some(Arrival::Command)
    }

    pub(super) async fn take(&mut self, arrival: Arrival, session: &mut Session) {
        match arrival {
            Arrival::Command => Box::pin(self.take_command(session)).await,
            Arrival::BadFrame(refusal) => session.close(refusal.code.into(), refusal.reason),
        }
    }

    /// Takes commands until a write is done. `None`: the client is gone.
    pub(super) async fn serve_during(
        &mut self,
        mut writing: Pin<&mut impl Future<Output = Result<(), WriteError>>>,
        session: &mut Session,
    ) -> Result<Option<()>, WriteError> {
        loop {
            let arrival = tokio::select! {
                biased;
                written = &mut writing => return written.map(Some),
                arrival = self.next(session.takes_commands()), if session.closing.is_none() => arrival,
            };
            let Some(arrival) = arrival else { return Ok(None) };
            self.take(arrival, session).await;
        }
    }

    async fn take_command(&mut self, session: &mut Session) {
        let before = self.unread.len();
        let command = match session.encoding.decode(&mut self.unread) {
            Ok(command) => command,
            Err(why) => return session.close(Disconnect::BadRequest, format!("bad frame: {why}")),
        };
        if self.unread.is_empty() {
            // Releases the socket's buffer.
            self.unread = Bytes::new();
        }
        let token =
            command.connect.as_ref().map(|it| &*it.token).or(command.refresh.as_ref().map(|it| &*it.token));
        session.access().find_key(token).await;
        let is_connect = command.connect.is_some();
        session.on_command(command, before - self.unread.len());
        if is_connect {
            session.earlier_subscribes().await;
        }
    }
}
