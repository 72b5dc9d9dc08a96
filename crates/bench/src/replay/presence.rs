//! Checks presence during a replay. Every nick joins when it first speaks and stays, so at the end the members must be exactly the
//! log's speakers, and shortly afterwards none of them.
//!
//! Both sources are checked: the owner's member list, and the updates that a subscriber received (only a count, in large rooms).

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_client::protocol::From;
use roomkeeper_client::types::{RoomName, UserId};
use roomkeeper_client::{Client, Error, Event, Presence, Room, SubscribeOptions, Subscription};
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

use super::play::Nicks;

/// Between two questions who is there.
const RETRY: Duration = Duration::from_millis(100);
/// A room's new owner does not report members for 8 s, because earlier members may still be reconnecting.
const SETTLING_MAX: Duration = Duration::from_secs(15);
/// A room with more members names nobody in its pushes.
const NAMED_MAX: usize = 100;

/// A subscriber that receives presence updates.
pub(super) struct PresenceCheck {
    room: Room,
    told: watch::Receiver<Option<Presence>>,
    task: JoinHandle<Result<(), Error>>,
}

/// How a room's members compare with who should be there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Members {
    /// Expected number of members during the replay: everyone who speaks in the log, and the reader.
    pub(super) expected: usize,
    /// Of those, the ones that the room's owner names.
    pub(super) present: usize,
    /// Others that it names.
    pub(super) strangers: usize,
    /// How many a subscriber was told of that are there.
    pub(super) told: u64,
    /// Nicks that are named still when all have left.
    pub(super) lingering: usize,
    /// What is wrong first, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first: Option<String>,
}

impl Members {
    /// Those that should be there are, and no others; and they were told of, and left.
    pub(super) fn is_fine(&self) -> bool {
        self.first.is_none()
    }
}

impl PresenceCheck {
    /// Joins a room, and is told of its members from then on.
    ///
    /// # Errors
    /// The room cannot be joined.
    pub(super) async fn join(client: &Client, room: RoomName) -> Result<Self, Error> {
        let room = client.room(room);
        let options = SubscribeOptions { presence: Some(true), ..From::Latest.into() };
        let subscription = room.subscribe(options).await?;
        let (tell, told) = watch::channel(None);
        Ok(Self { room, told, task: tokio::spawn(listen(subscription, tell)) })
    }

    /// Compares the members with who should be there besides the checker's own user, then lets the nicks leave.
    ///
    /// # Errors
    /// Nobody says who is there.
    pub(super) async fn compare(
        mut self,
        speakers: BTreeSet<UserId>,
        nicks: Nicks<'_>,
        timeout: Duration,
    ) -> Result<Members, Error> {
        let reader = BTreeSet::from([self.user().await?]);
        let expected: BTreeSet<UserId> = speakers.union(&reader).cloned().collect();
        let present = self.wait_for_members(&expected, timeout).await?;
        let (told, told_well) = self.is_told_of(&expected, Instant::now() + timeout).await;
        drop(nicks);
        let left = self.wait_for_members(&reader, timeout).await?;
        self.task.abort();
        let mut members = compared(&expected, &present);
        members.told = told;
        members.lingering = left.difference(&reader).count();
        let lingering = left.difference(&reader).next();
        members.first = members
            .first
            .or_else(|| (!told_well).then(|| format!("a subscriber was told of {told} members")))
            .or_else(|| lingering.map(|nick| format!("{nick} is there still, and has left")));
        Ok(members)
    }

    /// The checker's user according to the server: the token's subject, or the client's name.
    async fn user(&self) -> Result<UserId, Error> {
        Ok(self.room.connect().await?.user)
    }

    /// Who is there, once that is `expected`, or `timeout` after the first answer.
    async fn wait_for_members(
        &self,
        expected: &BTreeSet<UserId>,
        timeout: Duration,
    ) -> Result<BTreeSet<UserId>, Error> {
        let settled = Instant::now() + SETTLING_MAX;
        let mut end = None;
        loop {
            match self.room.presence().await {
                Ok(members) => {
                    let present: BTreeSet<UserId> = members.into_iter().map(|member| member.user).collect();
                    let end = *end.get_or_insert_with(|| Instant::now() + timeout);
                    if present == *expected || Instant::now() >= end {
                        return Ok(present);
                    }
                }
                Err(error) if error.is_retryable() && Instant::now() < settled => {}
                Err(error) => return Err(error),
            }
            sleep(RETRY).await;
        }
    }

    /// Of how many the subscriber was told, and whether they are these, as far as the room names them.
    async fn is_told_of(&mut self, expected: &BTreeSet<UserId>, end: Instant) -> (u64, bool) {
        let is_well = |told: &Option<Presence>| {
            told.as_ref().is_some_and(|told| {
                let users: BTreeSet<&UserId> = told.members.iter().map(|member| &member.user).collect();
                let named = expected.len() > NAMED_MAX || expected.iter().eq(users);
                told.settled && told.count == expected.len() as u64 && named
            })
        };
        let well = timeout_at(end, self.told.wait_for(is_well)).await.is_ok_and(|told| told.is_ok());
        let told = self.told.borrow().as_ref().map_or(0, |told| told.count);
        (told, well)
    }
}

async fn listen(mut subscription: Subscription, tell: watch::Sender<Option<Presence>>) -> Result<(), Error> {
    while let Some(event) = subscription.next().await.transpose()? {
        if let Event::Presence(presence) = event {
            tell.send_replace(Some(presence));
        }
    }
    Ok(())
}

fn compared(expected: &BTreeSet<UserId>, present: &BTreeSet<UserId>) -> Members {
    let missing = expected.difference(present).next();
    let stranger = present.difference(expected).next();
    Members {
        expected: expected.len(),
        present: expected.intersection(present).count(),
        strangers: present.difference(expected).count(),
        told: 0,
        lingering: 0,
        first: missing
            .map(|nick| format!("{nick} has joined and is not named"))
            .or_else(|| stranger.map(|nick| format!("{nick} is named and has not joined"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users(names: &str) -> BTreeSet<UserId> {
        names.split_whitespace().map(|name| name.parse().unwrap()).collect()
    }

    #[test]
    fn members_that_are_missing_or_strange_are_named() {
        let of = |present| {
            let members = compared(&users("ann bob cid"), &users(present));
            (members.present, members.strangers, members.first)
        };
        assert_eq!(of("bob cid ann"), (3, 0, None));
        assert_eq!(of("ann cid"), (2, 0, Some("bob has joined and is not named".into())));
        assert_eq!(of("ann bob cid eve"), (3, 1, Some("eve is named and has not joined".into())));
        assert!(compared(&users("ann"), &users("ann")).is_fine());
    }
}
