//! A leader's stream of appends to one follower.
//!
//! New entries are sent at once. A backlog of committed entries is cut into pieces, which wait for the node's
//! [send window](crate::peer::SendWindow). openraft sees one answer for each of its requests.
//!
//! It all runs in openraft's task for that follower.

use std::collections::VecDeque;
use std::time::Duration;

use futures::stream::{BoxStream, unfold};
use futures::{Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use prost::Message;
use tokio::time::{Instant, timeout_at};

use crate::GroupId;
use crate::network::{Target, unexpected, unreachable};
use crate::peer::{Call, PIECE_BYTES_MIN, PeerError, Reservation};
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
    let sender = Sender { stream: target.link.next_call(), target, requests, has_sent: false, rest: None };
    let pieces = unfold(Some(Box::new(sender)), |sender| async move {
        let mut sender = sender?;
        let piece = sender.send_next().await.transpose()?;
        let next = piece.is_ok().then_some(sender);
        Some((piece, next))
    });
    let pipeline =
        Pipeline { pieces: Some(pieces.boxed()), in_flight: VecDeque::new(), waiting_since: Instant::now() };
    unfold(Some(pipeline), |pipeline| async move {
        let mut pipeline = pipeline?;
        let answer = pipeline.next_answer().await?;
        let next = matches!(answer, Ok(Ok(_))).then_some(pipeline);
        Some((answer, next))
    })
}

/// A request, or a part of one, that was sent.
struct Piece {
    call: Call,
    ends_request: bool,
    /// Whether more of a backlog follows, which need not wait for this piece's answer.
    has_more: bool,
    reservation: Option<Reservation>,
}

/// The pieces of one stream, from sending to their answers.
struct Pipeline {
    /// Polling it sends the next piece. `None` after the last one.
    pieces: Option<BoxStream<'static, Result<Piece, PeerError>>>,
    /// Oldest first.
    in_flight: VecDeque<Piece>,
    /// When the oldest piece in flight became the oldest.
    waiting_since: Instant,
}

impl Pipeline {
    /// The answer to the next request, or `None` at the end of the stream.
    ///
    /// Takes a further request only during a backlog, or when openraft has handled all answers. The entries for a slow follower so
    /// collect into a backlog, which waits for the send window. It also keeps an ack from being credited to a later request.
    async fn next_answer(&mut self) -> Option<Answer> {
        loop {
            let may_send = self.in_flight.len() < PIECES_IN_FLIGHT
                && self.in_flight.back().is_none_or(|newest| newest.has_more);
            let deadline = self.waiting_since + ANSWER_TIMEOUT;
            let oldest = self.in_flight.front_mut();
            let pieces = self.pieces.as_mut().filter(|_| may_send);
            tokio::select! {
                biased;
                Some(answered) = async { Some(timeout_at(deadline, oldest?.call.answer()).await) } => {
                    let appended = match answered {
                        Ok(Ok(Body::Appended(appended))) => appended,
                        Ok(Ok(_)) => return Some(Err(unexpected())),
                        Ok(Err(error)) => return Some(Err(unreachable(&error))),
                        Err(elapsed) => return Some(Err(unreachable(&elapsed))),
                    };
                    if let Some(answer) = self.finish_oldest(appended) {
                        return Some(answer);
                    }
                }
                Some(sent) = async { Some(pieces?.next().await) } => match sent {
                    Some(Ok(piece)) => self.push(piece),
                    Some(Err(error)) => return Some(Err(unreachable(&error))),
                    None => self.pieces = None,
                },
                else => return None,
            }
        }
    }

    fn push(&mut self, piece: Piece) {
        if self.in_flight.is_empty() {
            self.waiting_since = Instant::now();
        }
        self.in_flight.push_back(piece);
    }

    /// Returns the answer to the oldest piece if that decides its request.
    fn finish_oldest(&mut self, appended: pb::Appended) -> Option<Answer> {
        let piece = self.in_flight.pop_front().expect("only a piece in flight is answered");
        self.waiting_since = Instant::now();
        if let Some(reservation) = piece.reservation {
            reservation.acknowledge();
        }
        let answer = wire::appended_in(appended).map_err(|error| unreachable(&error));
        (piece.ends_request || !matches!(answer, Ok(Ok(_)))).then_some(answer)
    }
}

/// Turns requests into pieces, and sends them.
struct Sender<R> {
    target: Target,
    stream: u64,
    requests: R,
    has_sent: bool,
    /// What is left of a request that was cut.
    rest: Option<Unsent>,
}

struct Unsent {
    append: pb::Append,
    needs_window: bool,
    /// Whether committed entries follow the request.
    has_more: bool,
}

impl<R: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Sender<R> {
    /// Sends the next piece. `None`: openraft has no further request.
    async fn send_next(&mut self) -> Result<Option<Piece>, PeerError> {
        let mut unsent = match self.rest.take() {
            Some(rest) => rest,
            None => match self.next_request().await {
                Some(request) => self.prepare(&request)?,
                None => return Ok(None),
            },
        };
        let mut reservation = None;
        if unsent.needs_window {
            let window = &self.target.budget.window;
            let rest = split_off(&mut unsent.append, window.piece_bytes());
            self.rest = rest.map(|append| Unsent { append, ..unsent });
            reservation = Some(window.reserve(unsent.append.encoded_len()).await);
        }
        let Target { link, group, member, .. } = &self.target;
        let call = link.call(*group, member.replica.0, Body::Append(unsent.append)).await?;
        self.has_sent = true;
        let ends_request = self.rest.is_none();
        Ok(Some(Piece { call, ends_request, has_more: unsent.has_more || !ends_request, reservation }))
    }

    /// Skips requests without entries. They only say what is committed, as the next entries and heartbeats do. Only meta's
    /// followers are told at once, because nodes act on what they apply of it.
    async fn next_request(&mut self) -> Option<AppendEntriesRequest<Types>> {
        loop {
            let request = self.requests.next().await?;
            if !request.entries.is_empty() || !self.has_sent || self.target.group == GroupId::Meta {
                return Some(request);
            }
        }
    }

    fn prepare(&self, request: &AppendEntriesRequest<Types>) -> Result<Unsent, PeerError> {
        let refused = |why: String| PeerError::Refused("the local log".to_owned(), why);
        let append = wire::append_out(request, self.stream).map_err(|error| refused(error.to_string()))?;
        let followers = self.target.followers.lock();
        let append = pb::Append { replicated: followers.replicated, ..append };
        let is_backlog =
            request.entries.first().is_some_and(|first| request.leader_commit >= Some(first.log_id));
        let needs_window = is_backlog && append.encoded_len() > PIECE_BYTES_MIN;
        // openraft purges no entry that an open stream needs, so a follower that is too slow would fill the disk.
        if needs_window && !followers.keeps_entries_after(request.prev_log_id.map(|prev| prev.index)) {
            return Err(refused("the disk has no space for the follower's backlog".to_owned()));
        }
        let has_more = request.entries.last().is_some_and(|last| request.leader_commit > Some(last.log_id));
        Ok(Unsent { append, needs_window, has_more })
    }
}

impl<R> Drop for Sender<R> {
    /// A follower of format 7 keeps a task for each stream until it hears this, or the connection ends.
    fn drop(&mut self) {
        if self.has_sent {
            self.target.link.tell(self.target.group, Body::AppendEnd(pb::AppendEnd { stream: self.stream }));
        }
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
