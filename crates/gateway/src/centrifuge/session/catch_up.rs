//! Pushes missed messages with their latest data, where the subscriber gets no edits and the backlog did not fit its reply.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_centrifuge::backlog;
use roomkeeper_centrifuge::codes::unrecoverable;
use roomkeeper_host::errors;
use roomkeeper_protocol::{Error, ErrorCode, Item, RoomRef};
use tokio::time::timeout;

use super::Session;
use crate::centrifuge::api::{connect, unless_closed};
use crate::centrifuge::subscription::Change;
use crate::edge::Edge;

/// Longest time for which each step of a lookup holds up the socket's commands.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The identities under which a lookup reads pages.
struct Readers {
    own: Identity,
    /// For a user whose grant lacks `history`.
    exempt: Identity,
}

impl Session {
    /// Whether [`Session::push_unchecked`] has to run before the next delivery. That keeps the order, and bounds what waits.
    pub(in crate::centrifuge) fn has_unchecked(&self) -> bool {
        self.is_connected() && !self.unchecked.is_empty()
    }

    /// Pushes some of the messages that wait for their edits, or ends their subscription, which the client then recovers.
    pub(in crate::centrifuge) async fn push_unchecked(&mut self) {
        let Some(room) = self.unchecked.first().cloned() else { return };
        let named = self.subscriptions[&room].joined();
        let messages = self.subscriptions[&room].unchecked.clone();
        let edge = self.shared.edge.clone();
        let readers =
            Readers { own: self.rights.reader_of(&room), exempt: self.rights.exempt_reader_of(&room) };
        // Boxed, or the type of the socket's task is too deep for the compiler.
        let current = look_up(edge, readers, named, messages).boxed().await;
        // An order may have ended the subscription meanwhile.
        self.take_tasks();
        if !self.unchecked.remove(&room) || self.closing.is_some() {
            return;
        }
        match current {
            Ok(current) => {
                let subscription = self.subscriptions.get_mut(&room).expect("it has unchecked messages");
                self.output.push(subscription.on_checked(&current));
                if !subscription.unchecked.is_empty() {
                    self.unchecked.insert(room);
                }
            }
            Err(error) => self.update(&room, |_, _| Some(Change::Ended(error))),
        }
    }
}

/// The first of these messages, at least one, with their latest data.
async fn look_up(
    edge: Arc<Edge>,
    readers: Readers,
    room: RoomRef,
    messages: Vec<Item>,
) -> Result<Vec<Item>, Error> {
    let result = match read_pages(&edge, readers.own, room.clone(), &messages).boxed().await {
        Err(error) if error.code == ErrorCode::Forbidden => {
            read_as_subscriber(&edge, readers.exempt, room, &messages).boxed().await
        }
        result => result,
    };
    result.map_err(|error| match error.code {
        ErrorCode::Forbidden | ErrorCode::NotFound => error,
        _ => Error::new(ErrorCode::Unavailable, format!("the recovery was interrupted: {error}")),
    })
}

/// Does the lookup for a grant that allows no pages. Its `subscribe` lets the user receive the edits of these messages, so their
/// latest data reveals nothing more. The grant is checked after the read, so that no edit from after a revocation gets through.
async fn read_as_subscriber(
    edge: &Edge,
    exempt: Identity,
    room: RoomRef,
    messages: &[Item],
) -> Result<Vec<Item>, Error> {
    let user = exempt.user().clone();
    let current = read_pages(edge, exempt.clone(), room.clone(), messages).await?;
    let (commands, serving) = connect(edge, exempt);
    let asking = unless_closed(serving, backlog::look_up_grant(&*commands, room, &user));
    let grant = timeout(LOOKUP_TIMEOUT, asking).await.unwrap_or_else(|_| Err(errors::timed_out()))?;
    let Some(grant) = grant.filter(|grant| grant.actions.has(Action::Subscribe)) else {
        return Err(errors::no_grant(Action::Subscribe));
    };
    if current.iter().any(|message| message.offset < grant.since) {
        return Err(unrecoverable());
    }
    Ok(current)
}

/// Reads the latest data of at least the first message. It uses a separate connection, as the socket's replies wait behind its pushes.
async fn read_pages(
    edge: &Edge,
    identity: Identity,
    room: RoomRef,
    messages: &[Item],
) -> Result<Vec<Item>, Error> {
    let (commands, serving) = connect(edge, identity);
    let mut current = Vec::new();
    let reading = unless_closed(serving, backlog::look_up_edits(&*commands, room, messages, &mut current));
    let result = timeout(LOOKUP_TIMEOUT, reading).await.unwrap_or_else(|_| Err(errors::timed_out()));
    match result {
        Err(error) if current.is_empty() => Err(error),
        // The next lookup begins at the message that has failed.
        Ok(()) | Err(_) => Ok(current),
    }
}
