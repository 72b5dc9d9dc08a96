//! Decides whether a `forbidden` on a shared socket is final. The user may have gained the room since the socket got its token.
//!
//! The room withholds such refusals from its session, stops sending, awaits its other replies, and asks the token source. If the source's
//! token may allow more, the room repeats the refused commands on a newer socket. The old socket keeps its token, because a new token in
//! the midst of a room's publishes would let the later ones overtake the refused ones.

use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use roomkeeper_protocol::{CommandKind, ErrorCode, ServerFrame};
use roomkeeper_types::Token;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::{SharedSocket, Slot};
use crate::token::may_differ_in_scope;
use crate::{Client, Error, TokenSource};

/// The shortest time between two calls to the source that refusals cause.
const PAUSE: Duration = Duration::from_millis(250);

/// The source's last answer, and when it was asked. The rooms of a client share it.
#[derive(Debug, Default)]
pub(super) struct LatestToken(Mutex<Option<(Instant, Result<Token, Error>)>>);

impl LatestToken {
    /// The answer to a call that began after `since`.
    async fn get(&self, source: &TokenSource, since: Instant) -> Result<Token, Error> {
        let mut latest = self.0.lock().await;
        match &*latest {
            Some((asked, answer)) if *asked > since => return answer.clone(),
            Some((asked, _)) => sleep_until(*asked + PAUSE).await,
            None => {}
        }
        let asked = Instant::now();
        let answer = source.get().await.map(Token::from);
        *latest = Some((asked, answer.clone()));
        answer
    }
}

/// What becomes of the withheld refusals.
pub(crate) enum Verdict {
    Final,
    /// The socket is retired, and a newer one may allow the commands.
    Outdated,
    /// The source has failed.
    Unknown(Error),
}

/// One room's refusals that may be due to an outdated token.
#[derive(Default)]
pub(crate) struct Recheck {
    /// Bounded by the room's commands in flight.
    withheld: Vec<(CommandKind, ServerFrame)>,
    verdict: Option<BoxFuture<'static, Verdict>>,
    /// The first refusal since a command of that kind has succeeded or was refused for good. It outlasts the channel.
    first: Option<(CommandKind, Instant)>,
}

impl Recheck {
    /// Whether refusals await their verdict. The room sends nothing meanwhile.
    pub(crate) fn is_pending(&self) -> bool {
        self.verdict.is_some()
    }

    /// Takes the reply to a command of this kind, and returns it unless it is withheld.
    pub(crate) fn filter(
        &mut self,
        kind: CommandKind,
        reply: ServerFrame,
        client: &Client,
        slot: &Slot,
    ) -> Option<ServerFrame> {
        match &reply {
            ServerFrame::Reply(_, Err(error))
                if error.code == ErrorCode::Forbidden && error.cause.is_none() =>
            {
                if self.verdict.is_none() {
                    let (_, since) = *self.first.get_or_insert_with(|| (kind, Instant::now()));
                    self.verdict = judge(client, &slot.socket, since);
                }
                if self.is_pending() {
                    self.withheld.push((kind, reply));
                    return None;
                }
                self.first = None;
            }
            // Repeating a refused command would put it behind this one.
            ServerFrame::Reply(_, Ok(_)) if self.withheld.iter().any(|(refused, _)| *refused == kind) => {
                self.verdict = Some(ready(Verdict::Final).boxed());
            }
            ServerFrame::Reply(_, Ok(_)) if !self.is_pending() => {
                self.first.take_if(|(refused, _)| *refused == kind);
            }
            _ => {}
        }
        Some(reply)
    }

    /// Waits for the verdict, which [`Recheck::release`] or [`Recheck::abandon`] must follow. Cancel-safe.
    pub(crate) async fn verdict(&mut self) -> Verdict {
        match &mut self.verdict {
            Some(verdict) => verdict.await,
            None => pending().await,
        }
    }

    /// Returns the refusals, which are final.
    pub(crate) fn release(&mut self) -> impl Iterator<Item = ServerFrame> + use<> {
        std::mem::take(self).withheld.into_iter().map(|(_, reply)| reply)
    }

    /// Forgets the refusals of a channel that has ended. The session repeats their commands.
    pub(crate) fn abandon(&mut self) {
        self.withheld.clear();
        self.verdict = None;
    }
}

/// Compares the socket's token with the source's, and retires the socket if it is outdated. `None` if the socket has no fresh token.
pub(super) fn judge(
    client: &Client,
    socket: &Arc<SharedSocket>,
    first_refusal: Instant,
) -> Option<BoxFuture<'static, Verdict>> {
    let old = socket.token.lock().clone()?;
    // A source whose tokens all differ must not send the room from socket to socket.
    if socket.started > first_refusal {
        return Some(ready(Verdict::Final).boxed());
    }
    let source = client.config().token.clone()?;
    let pool = client.sockets.clone();
    let socket = socket.clone();
    let now = Instant::now();
    let latest = Arc::clone(&pool.lock().latest_token);
    // A task, because the other rooms wait for its lock while this room awaits its replies.
    let fetching = tokio::spawn(async move { latest.get(&source, now).await });
    let judging = async move {
        match fetching.await.unwrap_or(Err(Error::Stopped)) {
            Ok(new) if may_differ_in_scope(old.secret(), new.secret()) => {
                pool.lock().retire(&socket);
                Verdict::Outdated
            }
            Ok(_) => Verdict::Final,
            Err(error) => Verdict::Unknown(error),
        }
    };
    Some(judging.boxed())
}
