//! The items that a subscriber has missed, collected for the reply to its `subscribe` or `connect`.

use std::collections::HashMap;

use roomkeeper_protocol::{Command, Data, Direction, Error, GrantEntry, Grants, Item, Reply, RoomRef};
use roomkeeper_types::{ItemKind, ItemRole, Offset, UserId};

use crate::codes::unrecoverable;
use crate::edits::Edits;
use crate::publication::{self, Content};
use crate::wire::{OVERHEAD_BYTES, Publication};
use crate::{Encoding, Runner};

/// Most bytes of recovered publications in a reply. The SDKs wait 5 s for it, which suffices for this much at 350 kbit/s.
pub const BYTES_MAX: usize = 192 << 10;
/// Most messages that one call of [`look_up_edits`] takes.
const LOOKUPS_MAX: usize = 1_000;

/// The items from a subscriber's position on.
#[derive(Debug)]
pub struct Backlog {
    items: Vec<Item>,
    bytes: usize,
    /// The room's next offset at the join.
    end: Offset,
}

/// A backlog as publications.
#[derive(Debug)]
pub struct Recovered {
    /// The oldest ones, up to [`BYTES_MAX`].
    pub in_reply: Vec<Publication>,
    /// The others, which follow as pushes.
    pub later: Vec<Publication>,
    /// In place of both: messages whose edits may lie in the rest of the backlog. They need [`look_up_edits`].
    pub unchecked: Vec<Item>,
}

impl Backlog {
    /// An empty one, which is complete with the item before `end`.
    #[must_use]
    pub fn until(end: Offset) -> Self {
        Self { items: Vec::new(), bytes: 0, end }
    }

    /// Adds the next items.
    pub fn extend(&mut self, items: &[Item]) {
        self.bytes += items.iter().map(|item| item.content_size() + OVERHEAD_BYTES).sum::<usize>();
        self.items.extend_from_slice(items);
    }

    /// About how much memory it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether it has every item that was stored before the join.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.items.last().is_some_and(|last| last.offset.next() >= self.end)
    }

    /// Its publications. A subscriber that gets no edits gets the edited data instead.
    #[must_use]
    pub fn finish(mut self, content: Content, encoding: Encoding) -> Recovered {
        if content == Content::Data && !self.is_complete() {
            self.items.retain(publication::is_plain);
            return Recovered { in_reply: Vec::new(), later: Vec::new(), unchecked: self.items };
        }
        if content == Content::Data {
            self.apply_changes();
        }
        let mut in_reply: Vec<_> =
            self.items.iter().filter_map(|item| publication::of(item, content, encoding)).collect();
        let mut bytes = 0;
        let beyond = in_reply.iter().position(|publication| {
            bytes += publication.size();
            bytes > BYTES_MAX
        });
        let later = in_reply.split_off(beyond.unwrap_or(in_reply.len()));
        Recovered { in_reply, later, unchecked: Vec::new() }
    }

    fn apply_changes(&mut self) {
        let mut places = HashMap::new();
        for place in 0..self.items.len() {
            let item = &self.items[place];
            let reference = item.attributes.as_ref().and_then(|attributes| attributes.reference);
            let target: Option<usize> = reference.and_then(|id| places.get(&id).copied());
            places.insert(item.id, place);
            match (item.kind(), target) {
                (ItemKind::Edit, Some(target)) => self.items[target].data = self.items[place].data.clone(),
                (ItemKind::Redaction, Some(target)) => self.items[target].data = Data::Withheld,
                _ => {}
            }
        }
    }
}

/// Appends the first of these messages to `current`, each with its latest data, up to about [`BYTES_MAX`]. What it has appended stays
/// valid if it fails or is cancelled.
///
/// # Errors
/// As `page`; `trimmed` if a message is gone.
pub async fn look_up_edits(
    runner: &impl Runner,
    room: RoomRef,
    messages: &[Item],
    current: &mut Vec<Item>,
) -> Result<(), Error> {
    let messages = &messages[..messages.len().min(LOOKUPS_MAX)];
    let mut edits = Edits::new(runner, room, Direction::Forward, messages);
    let mut bytes = 0;
    for message in messages {
        let latest = edits.latest(message).await?;
        let data = match latest {
            Some(data) => data,
            // A page of reactions leaves out those that were taken back.
            None if is_reaction(message) => Data::Withheld,
            None => return Err(unrecoverable()),
        };
        bytes += data.bytes().len() + OVERHEAD_BYTES;
        current.push(Item { data, ..message.clone() });
        if bytes >= BYTES_MAX {
            break;
        }
    }
    Ok(())
}

/// A user's current grant. `None`: there is no such grant.
///
/// # Errors
/// As `grants`.
pub async fn look_up_grant(
    runner: &impl Runner,
    room: RoomRef,
    user: &UserId,
) -> Result<Option<GrantEntry>, Error> {
    // Grants are sorted by name, so the user's comes soon after that name without its last character.
    let mut prefix = user.as_str().to_owned();
    prefix.pop();
    let mut after: Option<UserId> = prefix.parse().ok();
    loop {
        let ask = Command::Grants(Grants { room: room.clone(), after, limit: None });
        let page = match runner.run(ask).await? {
            Reply::Grants(page) => page,
            other => unreachable!("grants is answered by {:?}", other.kind()),
        };
        let reached = page.grants.into_iter().find(|grant| grant.user >= *user);
        if reached.is_some() || page.next.is_none() {
            return Ok(reached.filter(|grant| grant.user == *user));
        }
        after = page.next;
    }
}

fn is_reaction(message: &Item) -> bool {
    message.attributes.as_ref().is_some_and(|it| it.role(message.via, true) == ItemRole::Reaction)
}
