//! The list of rooms.

use roomkeeper_protocol::{CommandKind, Reply, RoomSummary, Rooms};
use roomkeeper_types::{Actions, LifeId, NodeId, Offset, RoomName};

use crate::item::all;
use crate::rest::{LIST_PATH, reply_to};
use crate::room::wrong_reply;
use crate::{Client, Error, LogItem};

/// A page of [`Client::rooms`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RoomPage {
    /// Sorted by name.
    pub rooms: Vec<ListedRoom>,
    /// [`Rooms::after`] for the next page; `None` on the last one.
    pub next: Option<RoomName>,
    /// Whether a [partial](Rooms::partial) list has left out some shards.
    pub is_incomplete: bool,
}

/// A room in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedRoom {
    /// Its name.
    pub room: RoomName,
    /// Its life.
    pub life: LifeId,
    /// Its owner; `None` while one is being elected.
    pub owner: Option<NodeId>,
    /// Messages kept.
    pub messages: u64,
    /// First offset kept.
    pub first: Offset,
    /// Offset that the next item will get.
    pub next: Offset,
    /// The number of present members; `None` if presence is off.
    pub members: Option<u64>,
    /// With [`Rooms::page`]: its first items.
    pub items: Vec<LogItem>,
    /// The user's grant, if any.
    pub actions: Option<Actions>,
    /// With [`Rooms::consumer`]: the unread messages after that cursor.
    pub unread: Option<u64>,
    /// With [`Rooms::last`]: the newest message that counts as unread, read or not, with the content of its latest edit.
    pub last: Option<LogItem>,
}

impl From<RoomSummary> for ListedRoom {
    fn from(summary: RoomSummary) -> Self {
        let RoomSummary { room, life, owner, messages, first, next, members, actions, unread, .. } = summary;
        let items = all(summary.items);
        let last = summary.last.map(Into::into);
        Self { room, life, owner, messages, first, next, members, items, actions, unread, last }
    }
}

impl Client {
    /// A page of the list of rooms. [`Rooms::granted`] selects those in which this client's user has a grant.
    ///
    /// # Errors
    /// [`Error::Deadline`], the server's definite no.
    pub async fn rooms(&self, query: &Rooms) -> Result<RoomPage, Error> {
        let flag = |is_set: bool| is_set.then(|| true.to_string());
        let pairs = [
            ("prefix", query.prefix.clone()),
            ("after", query.after.clone()),
            ("limit", query.limit.map(|limit| limit.to_string())),
            ("page", query.page.map(|count| count.to_string())),
            ("granted", flag(query.granted)),
            ("consumer", query.consumer.as_ref().map(ToString::to_string)),
            ("last", flag(query.last)),
            ("partial", flag(query.partial)),
        ];
        let pairs: Vec<_> = pairs.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        match reply_to(CommandKind::Rooms, &self.get_any(LIST_PATH, &pairs).await?)? {
            Reply::Rooms(ok) => {
                Ok(RoomPage { rooms: all(ok.rooms), next: ok.next, is_incomplete: ok.incomplete })
            }
            other => Err(wrong_reply("rooms", &other)),
        }
    }
}
