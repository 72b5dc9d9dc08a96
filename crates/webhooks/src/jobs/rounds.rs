//! The jobs of a notifying webhook: one request of a round, and one check for cleared notifications.

use std::sync::Arc;

use roomkeeper_host::Owned;
use roomkeeper_types::{Offset, Timestamp};

use super::{Attempt, Attempted, Jobs, unencodable, unreadable};
use crate::notify::check::{Check, Checked};
use crate::notify::{Next, Query, decide, events};
use crate::transport::Failure;

/// One step of a round.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) next: Next,
    pub(crate) room_end: Offset,
    /// The shard's time of the decision.
    pub(crate) now: Timestamp,
    /// `None`: the step had nobody to notify.
    pub(crate) posted: Option<Posted>,
}

#[derive(Debug)]
pub(crate) struct Posted {
    pub(crate) users: usize,
    /// The message of the first user.
    pub(crate) offset: Offset,
    pub(crate) response: Result<(), Failure>,
}

impl Jobs {
    pub(super) async fn notify(self: Arc<Self>, owned: Owned, attempt: Attempt) -> Attempted {
        let Attempt { room, life, next: start, rest, items_max: users_max, .. } = attempt;
        let jobs = self.clone();
        let name = room.clone();
        let view = owned.view();
        let now = owned.now();
        let revocations = self.revocations.borrow().clone();
        // A decision reads thousands of rows in a busy room, which is too much for a runtime thread.
        let deciding = self.reads.wait(move || {
            decide(
                &view,
                Query {
                    webhook: &jobs.webhook,
                    revocations: &revocations,
                    life,
                    start,
                    rest: rest.as_deref(),
                    users_max,
                    now,
                },
                |user| jobs.notified.lock().covered((&name, life), user),
            )
        });
        let decision = match deciding.await {
            // A former owner may not have heard of a revocation or redaction.
            _ if !owned.is_current() => return Attempted::Postponed,
            Ok(Some(decision)) => decision,
            Ok(None) => return Attempted::Gone,
            Err(error) => return Attempted::Unreadable(unreadable(error)),
        };
        let mut posted = None;
        if let Some(first) = decision.recipients.first() {
            let request = match events::unread(&self.webhook, (&room, life), &decision, owned.now()) {
                Ok(request) => request,
                Err(error) => return Attempted::Unreadable(unencodable(&error)),
            };
            let Some(response) = self.post(&owned, request).await else { return Attempted::Postponed };
            if response.is_ok() {
                self.notified.lock().remember(owned.shard(), (&room, life), &decision);
            }
            posted = Some(Posted { users: decision.recipients.len(), offset: first.offset, response });
        }
        Attempted::Stepped(Step { next: decision.next, room_end: decision.room_end, now, posted })
    }

    /// Posts `room.cleared` if the check finds any, and then their replacements. A failure is not retried.
    pub(crate) async fn clear(self: Arc<Self>, owned: Owned, check: Check) -> Result<(), Failure> {
        let room = check.room.clone();
        let life = check.life;
        let view = owned.view();
        let now = owned.now();
        let jobs = self.clone();
        let revocations = self.revocations.borrow().clone();
        let checking = self.reads.wait(move || check.run(&view, &jobs.webhook, &revocations, now));
        let Checked { mut cleared, replacements } = checking.await.map_err(unreadable)?;
        self.notified.lock().clear(&room, &mut cleared);
        if cleared.is_empty() {
            return Ok(());
        }
        let request = events::cleared(&self.webhook, (&room, life), &cleared, owned.now());
        let request = request.map_err(|error| unencodable(&error))?;
        self.post(&owned, request).await.unwrap_or(Ok(()))?;
        for mut decision in replacements {
            // Another check or a newer notification may have come first.
            decision.recipients.retain(|recipient| {
                cleared.iter().any(|it| it.user == recipient.user)
                    && !self.notified.lock().is_shown(&room, &recipient.user)
            });
            decision.messages.retain(|offset, _| decision.recipients.iter().any(|it| it.offset == *offset));
            if decision.recipients.is_empty() || !owned.is_current() {
                continue;
            }
            let request = events::unread(&self.webhook, (&room, life), &decision, owned.now());
            let request = request.map_err(|error| unencodable(&error))?;
            self.post(&owned, request).await.unwrap_or(Ok(()))?;
            self.notified.lock().remember(owned.shard(), (&room, life), &decision);
        }
        Ok(())
    }
}
