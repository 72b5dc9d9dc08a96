//! What the backlog does for a notifying webhook: each room waits for its next round.
//!
//! Only a part of the backlog may wait, so that rooms that are due always find a place. Further rooms leave it, and a scan of their
//! shard finds them again. Their rows tell when their round is due.

use std::time::Duration;

use roomkeeper_types::{ShardId, Timestamp};
use tokio::time::Instant;

use super::{Backlog, LINGER, Phase, Ticket, find};
use crate::jobs::{Posted, Step};
use crate::notify::Next;

/// A shard is scanned for its waiting rooms at most this often in each delay.
const REVISITS_PER_DELAY: u32 = 10;

/// When a round is due whose delay began at `from`, if it is `now` by the same clock.
pub(super) fn due_after(delay: Duration, from: Timestamp, now: Timestamp) -> Instant {
    let waited = Duration::from_millis(now.millis().saturating_sub(from.millis()));
    Instant::now() + delay.saturating_sub(waited)
}

impl Backlog {
    /// The shards that have rooms outside the backlog whose round is due.
    pub(crate) fn take_revisits(&mut self, now: Instant) -> Vec<ShardId> {
        self.revisits.extract_if(.., |_, due| *due <= now).map(|(shard, _)| shard).collect()
    }

    /// Lets a room that is in no queue and no job wait for its round.
    pub(super) fn wait(&mut self, ticket: Ticket, due: Instant) {
        let Some(room) = find(&mut self.rooms, ticket) else { return };
        if self.delayed.len() < self.waiting_max {
            room.phase = Phase::Active;
            self.delayed.insert((due, ticket));
            return;
        }
        room.phase = Phase::Idle;
        let due = due.max(Instant::now() + self.round_delay.unwrap_or_default() / REVISITS_PER_DELAY);
        let earliest = self.revisits.entry(ticket.shard).or_insert(due);
        *earliest = due.min(*earliest);
    }

    pub(super) fn stepped(&mut self, ticket: Ticket, step: Step, time: Timestamp) {
        let Step { next, room_end, now, posted } = step;
        let Some(room) = find(&mut self.rooms, ticket) else { return };
        room.end = room.end.max(room_end);
        room.blocker = None;
        match posted {
            Some(Posted { users, offset, response: Err(failure) }) => {
                room.batch_size.failed(users);
                if users > 1 {
                    // The next request is another one, so the delay does not grow yet.
                    room.failures = 0;
                } else {
                    room.blocker = Some(offset);
                }
                return self.fail(ticket, &failure, time);
            }
            Some(Posted { users, response: Ok(()), .. }) => {
                room.batch_size.succeeded(users);
                self.progress.delivered += users as u64;
            }
            None => {}
        }
        room.failures = 0;
        match next {
            Next::Users(rest) => {
                room.rest = Some(Box::new(rest));
                self.advance(ticket);
            }
            Next::Round { start, wait_from } => {
                room.rest = None;
                room.next = start;
                room.oldest = wait_from;
                room.due = self.round_delay.map(|delay| due_after(delay, wait_from, now));
                self.delay(ticket, LINGER);
            }
        }
        self.settle(ticket);
    }
}
