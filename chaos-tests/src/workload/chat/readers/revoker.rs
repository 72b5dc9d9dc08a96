//! Revokes a member after each change of owner that one of its subscriptions has outlived.
//!
//! The other members lose their grants so often that few of their subscriptions last through a change of owner.

use std::time::Duration;

use roomkeeper_client::NewGrant;
use roomkeeper_types::{Since, UserId};
use tokio::sync::watch;
use tokio::time::sleep;

use super::RETRY_PAUSE;
use crate::history::chat::ChatEvent;
use crate::workload::chat::users::User;

/// Lets the member's subscriptions at the other nodes resume too.
const REVOKE_AFTER: Duration = Duration::from_millis(300);
/// Long enough for several messages that the member must not receive.
const REVOKED_FOR: Duration = Duration::from_millis(700);

/// The member has a grant at first. `resumed` changes with each `resumed` push to one of its subscribers.
pub(super) async fn revoke_after_resumptions(
    author: User,
    member: UserId,
    since: Since,
    mut resumed: watch::Receiver<()>,
) {
    while resumed.changed().await.is_ok() {
        sleep(REVOKE_AFTER).await;
        let offset = loop {
            match author.note(author.client.revoke(&author.room, Some(member.clone())).await) {
                Some(offset) => break offset,
                None => sleep(RETRY_PAUSE).await,
            }
        };
        author.record(ChatEvent::Revoked { user: member.clone(), offset });
        sleep(REVOKED_FOR).await;
        resumed.mark_unchanged();
        let grant = || NewGrant::to(member.clone()).since(since);
        while author.note(author.client.grant(&author.room, grant()).await).is_none() {
            sleep(RETRY_PAUSE).await;
        }
    }
}
