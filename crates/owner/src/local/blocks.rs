//! Reads and changes a user's block list at the owner of its room, and applies the shard's copies to invitations.

use std::time::Duration;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Command, Create, Error, ErrorCode, Publish, SizeLimit, validate};
use roomkeeper_room::read::StoredList;
use roomkeeper_room::{Act, read};
use roomkeeper_types::{Attributes, MessageId, UserId};
use tokio::time::{Instant, sleep};

use super::{LocalRoom, publish_of};

/// How long a change of a list waits for all shards to have it.
const COPY_TIMEOUT: Duration = Duration::from_secs(2);
const COPY_POLL: Duration = Duration::from_millis(5);

impl LocalRoom {
    /// The list in this room, the oldest block first.
    ///
    /// # Errors
    /// `unavailable`, …
    pub async fn blocked(&self) -> Result<Vec<UserId>, Error> {
        Ok(self.block_list().await?.map(|list| list.users).unwrap_or_default())
    }

    /// Adds `other` to the list of `user`, whose room this is, or removes them. Returns whether every shard applies that already.
    /// It may be repeated.
    ///
    /// # Errors
    /// `too_large`: the list is full; `rate_limited`, `unavailable`, …
    pub async fn set_blocked(
        &self,
        user: &UserId,
        other: &UserId,
        is_blocked: bool,
        deadline: Instant,
    ) -> Result<bool, Error> {
        // The user may be locked out, so the node acts in their name.
        let identity = Identity::new(user.clone(), Vec::new(), None);
        loop {
            let Some(mut list) = self.block_list().await? else {
                self.create(&identity, Create { if_missing: true, ..Create::default() }).await?;
                continue;
            };
            // Even an empty list is written once: its copies end the marks of release 0.7.
            let is_written = list.next.get() > 1;
            if is_written && list.users.contains(other) == is_blocked {
                break;
            }
            if is_blocked && list.is_full() {
                return Err(list_is_full(user));
            }
            list.users.retain(|blocked| blocked != other);
            list.users.extend(is_blocked.then(|| other.clone()));
            let publish = replacement(&list);
            validate(&Command::Publish(publish.clone()), &self.rooms.config().limits)
                .map_err(|_| list_is_full(user))?;
            match self.publish(&identity, publish, deadline).await.map_err(|failure| failure.error) {
                // Another change was first.
                Err(Error { code: ErrorCode::Conflict | ErrorCode::Recreated, .. }) => {}
                Err(error) => return Err(error),
                Ok(_) => break,
            }
        }
        self.wait_for_copies().await
    }

    async fn block_list(&self) -> Result<Option<StoredList>, Error> {
        let view = self.current_view().await?;
        // Notices a name that was placed in another shard.
        self.find_in(&view, None).await?;
        let room = self.name.clone();
        self.read(&view, move |view| StoredList::read(view, &room)).await
    }

    /// Returns whether the shard's changes so far have been delivered in time.
    async fn wait_for_copies(&self) -> Result<bool, Error> {
        let newest = self.read(&self.owned.view(), read::newest_block_change).await?;
        let end = Instant::now() + COPY_TIMEOUT;
        // Without any change, the list is older than format 8 and has yet to be migrated.
        while newest > 0 && Instant::now() < end {
            let pending = self.read(&self.owned.view(), |view| read::block_changes(view, 0, 1)).await?;
            if pending.first().is_none_or(|oldest| oldest.version > newest) {
                return Ok(true);
            }
            sleep(COPY_POLL).await;
        }
        Ok(false)
    }

    /// Refuses to add users to this room who have blocked the sender, or `by`, in whose name the sender acts.
    ///
    /// # Errors
    /// `forbidden`, in words that do not name the block.
    pub(super) async fn check_invitation(
        &self,
        identity: &Identity,
        by: Option<UserId>,
        invitation: Invitation,
    ) -> Result<(), Error> {
        // Otherwise anybody could probe the blocks between two other users.
        if by.is_some() && !identity.allows(roomkeeper_types::Action::Manage, &self.name) {
            return Err(Error::new(
                ErrorCode::Forbidden,
                "by: only a token that allows manage may invite for another user",
            ));
        }
        let inviters: Vec<UserId> = by.into_iter().chain([identity.user().clone()]).collect();
        let name = self.name.clone();
        let is_grant = matches!(invitation, Invitation::Grant(_));
        let find_blocker = move |view: &roomkeeper_host::View| {
            let room = read::room(view, &name)?;
            let users = match (&invitation, &room) {
                (Invitation::Members(users), None) => users.as_slice(),
                (Invitation::Grant(user), Some(room)) if read::grant(view, room.life, user)?.is_none() => {
                    std::slice::from_ref(user)
                }
                // The command adds nobody.
                _ => &[],
            };
            for user in users {
                let blocked = read::blocked(view, user)?;
                if inviters.iter().any(|inviter| inviter != user && blocked.contains(inviter)) {
                    return Ok(Some(user.clone()));
                }
            }
            Ok(None)
        };
        let Some(blocker) = self.read(&self.owned.view(), find_blocker).await? else { return Ok(()) };
        if is_grant {
            // A stranger must not learn that the user is no member.
            self.check_rights(identity, Act::Manage, None).await?;
        }
        Err(Error::new(ErrorCode::Forbidden, format!("you may not contact {blocker}")))
    }
}

/// The users whom a command would add to a room.
pub(super) enum Invitation {
    /// The first members, unless the room exists.
    Members(Vec<UserId>),
    /// This user, unless they have a grant.
    Grant(UserId),
}

/// The publish that stores this list, unless another one was stored since it was read.
fn replacement(list: &StoredList) -> Publish {
    let mut publish = publish_of([(MessageId::from_random(rand::random()), list.encode())], Some(list.life));
    publish.messages[0].attributes = Some(Box::new(Attributes::of_message(None, true)));
    Publish { expect: Some(list.next), ..publish }
}

fn list_is_full(user: &UserId) -> Error {
    Error::too_large(
        SizeLimit::Message,
        format!("{user} has blocked as many users as one message holds: unblock some first"),
    )
}
