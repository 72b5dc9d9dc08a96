//! A leader's stream of appends to one follower.
//!
//! New entries are sent at once. A backlog of committed entries is cut into pieces, which wait for the node's
//! [send window](crate::peer::SendWindow). openraft sees one answer for each of its requests.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::{mpsc, watch};

use crate::GroupId;
use crate::network::{Target, unexpected, unreachable};
use crate::peer::{PIECE_BYTES_MIN, PeerError, Reservation};
use crate::raft_types::Types;
use crate::wire::{self, Body, pb};

/// Long enough for the largest entry on a slow link, where sending it again would only add load. The link notices a dead peer
/// within seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of unanswered pieces of one stream.
const PIECES_IN_FLIGHT: usize = 64;

type Answer = Result<AppendResult<Types>, RPCError<Types>>;

/// Sends `requests`, and returns their answers in order. Ends after the first answer that is not an ack.
pub(crate) fn stream(
    target: Target,
    requests: impl Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
) -> impl Stream<Item = Answer> {
    let (answers, received) = mpsc::channel(PIECES_IN_FLIGHT);
    let (handled, progress) = watch::channel(0);
    let unanswered = Unanswered::default();
    let sender = Sender {
        stream: target.link.next_call(),
        target,
        connection: None,
        answers,
        unanswered: unanswered.clone(),
        handled: progress,
    };
    tokio::spawn(sender.run(requests));
    let receiver = Receiver { received, unanswered, answered: 0, handled };
    futures::stream::unfold(Some(receiver), |receiver| async move {
        let mut receiver = receiver?;
        let answer = receiver.next().await?;
        let next = matches!(answer, Ok(Ok(_))).then_some(receiver);
        Some((answer, next))
    })
}

/// The pieces in flight, oldest first.
type Unanswered = Arc<Mutex<VecDeque<Piece>>>;

struct Piece {
    ends_request: bool,
    reservation: Option<Reservation>,
}

struct Sender {
    target: Target,
    stream: u64,
    /// The connection that the stream is bound to, from its first request on.
    connection: Option<u64>,
    answers: mpsc::Sender<Result<Body, PeerError>>,
    unanswered: Unanswered,
    handled: watch::Receiver<u64>,
}

impl Sender {
    async fn run(mut self, requests: impl Stream<Item = AppendEntriesRequest<Types>> + Unpin) {
        let answers = self.answers.clone();
        let sent = tokio::select! {
            biased;
            () = answers.closed() => Ok(()),
            sent = self.send_all(requests) => sent,
        };
        if let Err(error) = sent {
            // Fails only if openraft has ended the stream.
            drop(answers.send(Err(error)).await);
        }
        if self.connection.is_some() {
            let end = self.envelope(0, Body::AppendEnd(pb::AppendEnd { stream: self.stream }));
            if let Err(error) = self.target.link.send(self.connection, end, None).await {
                tracing::trace!(%error, "append stream ended with its connection");
            }
        }
    }

    /// Takes the next request only during a backlog, or when openraft has handled all answers. The entries for a slow follower so
    /// collect into a backlog, which waits for the send window. It also keeps an ack from being credited to a later request.
    async fn send_all(
        &mut self,
        mut requests: impl Stream<Item = AppendEntriesRequest<Types>> + Unpin,
    ) -> Result<(), PeerError> {
        let mut sent = 0;
        while let Some(request) = requests.next().await {
            // Without entries it only says what is committed: so do the next entries, and heartbeats. Only meta's followers are told at
            // once, because nodes act on what they apply of it.
            if request.entries.is_empty() && self.connection.is_some() && self.target.group != GroupId::Meta {
                continue;
            }
            self.send_request(&request).await?;
            sent += 1;
            let has_more =
                request.entries.last().is_some_and(|last| request.leader_commit > Some(last.log_id));
            if !has_more && self.handled.wait_for(|handled| *handled >= sent).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    async fn send_request(&mut self, request: &AppendEntriesRequest<Types>) -> Result<(), PeerError> {
        let refused = |why: String| PeerError::Refused("the local log".to_owned(), why);
        let append = wire::append_out(request, self.stream).map_err(|error| refused(error.to_string()))?;
        let append = pb::Append { replicated: self.target.followers.lock().replicated, ..append };
        let is_backlog =
            request.entries.first().is_some_and(|first| request.leader_commit >= Some(first.log_id));
        if !is_backlog || append.encoded_len() <= PIECE_BYTES_MIN {
            return self.send_piece(append, Piece { ends_request: true, reservation: None }).await;
        }
        // openraft purges no entry that an open stream needs, so a follower that is too slow would fill the disk.
        if !self.target.followers.lock().keeps_entries_after(request.prev_log_id.map(|prev| prev.index)) {
            return Err(refused("the disk has no space for the follower's backlog".to_owned()));
        }
        let mut rest = Some(append);
        while let Some(mut append) = rest {
            let window = &self.target.budget.window;
            rest = split_off(&mut append, window.piece_bytes());
            let reservation = Some(window.reserve(append.encoded_len()).await);
            self.send_piece(append, Piece { ends_request: rest.is_none(), reservation }).await?;
        }
        Ok(())
    }

    async fn send_piece(&mut self, append: pb::Append, piece: Piece) -> Result<(), PeerError> {
        let ended = |_| PeerError::Refused("the local replica".to_owned(), "the stream has ended".to_owned());
        let place = self.answers.clone().reserve_owned().await.map_err(ended)?;
        self.unanswered.lock().push_back(piece);
        let envelope = self.envelope(self.target.link.next_call(), Body::Append(append));
        self.connection = Some(self.target.link.send(self.connection, envelope, Some(place)).await?);
        Ok(())
    }

    fn envelope(&self, call: u64, body: Body) -> pb::Envelope {
        let group = wire::group_number(self.target.group);
        pb::Envelope { call, group, to: self.target.member.replica.0, body: Some(body) }
    }
}

/// Leaves entries of at most `bytes_max` in `append`, but at least one. Returns a request for the others, if there are any.
fn split_off(append: &mut pb::Append, bytes_max: usize) -> Option<pb::Append> {
    let mut bytes = 0;
    let is_beyond = |entry: &pb::Entry| {
        bytes += entry.encoded_len();
        bytes > bytes_max
    };
    let kept = append.entries.iter().position(is_beyond)?.max(1);
    let entries = append.entries.split_off(kept);
    let prev = append.entries.last().map(|last| pb::LogId { term: last.term, index: last.index });
    (!entries.is_empty()).then_some(pb::Append { prev, entries, ..*append })
}

struct Receiver {
    received: mpsc::Receiver<Result<Body, PeerError>>,
    unanswered: Unanswered,
    /// Requests answered so far.
    answered: u64,
    /// Answers that openraft is done with: it has asked for the next one.
    handled: watch::Sender<u64>,
}

impl Receiver {
    /// The answer to the next request, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<Answer> {
        self.handled.send_replace(self.answered);
        loop {
            let is_waiting = !self.unanswered.lock().is_empty();
            let appended = match tokio::time::timeout(ANSWER_TIMEOUT, self.received.recv()).await {
                Ok(None) => return None,
                Ok(Some(Ok(Body::Appended(appended)))) => appended,
                Ok(Some(Ok(_))) => return Some(Err(unexpected())),
                Ok(Some(Err(error))) => return Some(Err(unreachable(&error))),
                Err(elapsed) if is_waiting => return Some(Err(unreachable(&elapsed))),
                Err(_) => continue,
            };
            let piece =
                self.unanswered.lock().pop_front().expect("the link answers only pieces that were sent");
            if let Some(reservation) = piece.reservation {
                reservation.acknowledge();
            }
            let answer = wire::appended_in(appended).map_err(|error| unreachable(&error));
            if piece.ends_request || !matches!(answer, Ok(Ok(_))) {
                self.answered += 1;
                return Some(answer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_piece_continues_the_one_before_it() {
        let entry = |(index, bytes)| pb::Entry { term: 2, index, kind: 1, payload: vec![0; bytes].into() };
        let entries = (5..).zip([400, 400, 3_000, 400, 3_000]).map(entry).collect();
        let prev = Some(pb::LogId { term: 1, index: 4 });
        let mut rest = Some(pb::Append { prev, entries, ..Default::default() });
        let mut pieces = Vec::new();
        while let Some(mut append) = rest {
            rest = split_off(&mut append, 1_000);
            let prev = append.prev.unwrap();
            pieces.push((prev.term, prev.index, append.entries.len()));
        }
        assert_eq!(pieces, [(1, 4, 2), (2, 6, 1), (2, 7, 1), (2, 8, 1)]);
    }
}
