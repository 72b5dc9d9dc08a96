//! Reads back an idle room: its log through the owner, and the copy on each replica.

use std::time::Duration;

use futures::future::join_all;
use roomkeeper_client::protocol::From;
use roomkeeper_client::types::{NodeId, Offset, RoomName};
use roomkeeper_client::{Client, Error, LocalCopy, LogItem, Room};
use serde::Serialize;
use tokio::time::{Instant, sleep};

/// Messages that are asked for at once.
const PAGE: u32 = 1_000;
/// Between two looks at replicas that are not equal yet.
const RETRY: Duration = Duration::from_millis(100);

/// Reads a room's log through its owner, from the first message kept to the last, and returns the offset behind it.
///
/// # Errors
/// The room cannot be read.
pub async fn read_log(room: &Room, mut take: impl FnMut(&[LogItem])) -> Result<Offset, Error> {
    let mut from = From::Beginning;
    loop {
        let page = room.history(from, PAGE).await?;
        let Some(last) = page.items.last() else { return Ok(page.next) };
        if page.next <= last.offset {
            let reason = format!("a page of history that ends with {} goes on at {}", last.offset, page.next);
            return Err(Error::Unreadable { url: room.name().to_string(), reason });
        }
        if let From::Offset(asked) = from
            && last.offset < asked
        {
            let reason = format!("a page of history from {asked} ends with {}", last.offset);
            return Err(Error::Unreadable { url: room.name().to_string(), reason });
        }
        take(&page.items);
        from = From::Offset(page.next);
    }
}

/// What a node says of its own copy of a room: `None` if it has no copy; or why it does not answer.
pub type Copy = (NodeId, Result<Option<LocalCopy>, String>);

/// The copies of a room as soon as all have reached `next` with one hash, or as they are at `end`: a replica that was down
/// catches up.
///
/// # Errors
/// Nobody says at `end` which nodes are the room's replicas.
pub async fn copies(
    client: &Client,
    room: &RoomName,
    next: Offset,
    end: Instant,
) -> Result<Vec<Copy>, Error> {
    loop {
        let copies = ask_replicas(client, room).await;
        let is_equal = copies.as_ref().is_ok_and(|copies| Replicas::of(next, copies).is_equal());
        if is_equal || Instant::now() >= end {
            return copies;
        }
        sleep(RETRY).await;
    }
}

async fn ask_replicas(client: &Client, room: &RoomName) -> Result<Vec<Copy>, Error> {
    let (info, map) = (client.room_info(room).await?, client.cluster_map().await?);
    let nodes = &map.nodes;
    let asked = info.replicas.iter().map(|replica| async move {
        let copy = match nodes.iter().find(|entry| entry.node == replica.node) {
            Some(entry) => client.copy_at(entry, room).await.map_err(|error| error.to_string()),
            None => Err("the cluster does not name its URL".to_owned()),
        };
        (replica.node, copy)
    });
    Ok(join_all(asked).await)
}

/// How a room's copies compare.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Replicas {
    /// Copies that there have to be.
    pub expected: usize,
    /// Copies that have every message and the same hash.
    pub equal: usize,
    /// What is wrong with the first copy that is not, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first: Option<String>,
}

impl Replicas {
    /// Counts the copies that reach `next` and have the hash that most of those have.
    #[must_use]
    pub fn of(next: Offset, copies: &[Copy]) -> Self {
        let whole: Vec<&LocalCopy> = copies
            .iter()
            .filter_map(|(_, copy)| copy.as_ref().ok()?.as_ref())
            .filter(|copy| copy.next == next)
            .collect();
        let votes = |hash: &str| whole.iter().filter(|copy| copy.hash == hash).count();
        let hash = whole.iter().map(|copy| copy.hash.as_str()).max_by_key(|hash| votes(hash));
        let first = copies.iter().find_map(|(node, copy)| match copy {
            Err(error) => Some(format!("{node}: {error}")),
            Ok(None) => Some(format!("{node} has no copy")),
            Ok(Some(copy)) if copy.next != next => Some(format!("{node} is at {}, not {next}", copy.next)),
            Ok(Some(copy)) if Some(copy.hash.as_str()) != hash => {
                Some(format!("{node} has another hash: {}", copy.hash))
            }
            Ok(Some(_)) => None,
        });
        Self { expected: copies.len(), equal: hash.map_or(0, votes), first }
    }

    /// Every copy is equal, and there is one.
    #[must_use]
    pub fn is_equal(&self) -> bool {
        self.equal == self.expected && self.expected > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(node: u32, next: u64, hash: &str) -> Copy {
        let node = NodeId(node);
        (node, Ok(Some(LocalCopy { node, next: Offset(next), hash: hash.into() })))
    }

    fn judged(copies: &[Copy]) -> (usize, usize, Option<String>) {
        let Replicas { expected, equal, first } = Replicas::of(Offset(5), copies);
        (expected, equal, first)
    }

    #[test]
    fn copies_with_one_hash_are_equal() {
        let copies = [copy(1, 5, "aa"), copy(2, 5, "aa"), copy(3, 5, "aa")];
        assert_eq!(judged(&copies), (3, 3, None));
        assert!(Replicas::of(Offset(5), &copies).is_equal());
        assert!(!Replicas::of(Offset(5), &[]).is_equal(), "no copies prove nothing");
    }

    #[test]
    fn copy_behind_silent_or_missing_is_named() {
        let two = [copy(1, 5, "aa"), copy(2, 5, "aa")];
        let with = |third: Copy| judged(&[two[0].clone(), two[1].clone(), third]);
        assert_eq!(with(copy(3, 4, "bb")), (3, 2, Some("n3 is at o4, not o5".into())));
        assert_eq!(with((NodeId(3), Err("refused".into()))), (3, 2, Some("n3: refused".into())));
        assert_eq!(with((NodeId(3), Ok(None))), (3, 2, Some("n3 has no copy".into())));
    }

    #[test]
    fn copy_with_another_hash_is_named() {
        let copies = [copy(1, 5, "aa"), copy(2, 5, "bb"), copy(3, 5, "aa")];
        assert_eq!(judged(&copies), (3, 2, Some("n2 has another hash: bb".into())));
    }
}
