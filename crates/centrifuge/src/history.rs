//! `history`: reads the log in either direction, past the items that are no publications. Each publication has the data of its latest edit.

use std::ops::Range;

use roomkeeper_protocol::{
    Command, Data, Direction, Error, ErrorCode, From, History, HistoryOk, Isolation, Item, Reply, RoomRef,
};
use roomkeeper_types::{ItemKind, Life, Lineage, Offset};

use crate::codes::unrecoverable;
use crate::edits::Edits;
use crate::publication::{self, Content};
use crate::wire::{HistoryRequest, HistoryResult, OVERHEAD_BYTES, Position, Publication};
use crate::{Encoding, Runner, channel, runner};

const LIMIT_MAX: usize = 1_000;
/// A page ends after this many bytes. With its last message, it stays below the 1 MiB that Apple's WebSocket accepts.
const BYTES_MAX: usize = 928 << 10;
/// A page ends after this many skipped items.
const SKIPPED_MAX: usize = 10_000;
/// A page ends after this many reads for edits, so that it is answered in time.
const LOOKUPS_MAX: usize = 64;

/// Answers a request.
///
/// # Errors
/// As `history`; `trimmed` if `since` is not recoverable; `too_large` if only skipped items were found.
pub async fn read(
    runner: &impl Runner,
    request: HistoryRequest,
    encoding: Encoding,
) -> Result<HistoryResult, Error> {
    let room = channel::room(&request.channel)?;
    let life = match (runner::life(runner, &room).await, &request.since) {
        (Err(error), since) if error.code == ErrorCode::NotFound => {
            let is_at_start = since.as_ref().is_none_or(|since| *since == Position::default());
            return is_at_start.then(HistoryResult::default).ok_or_else(unrecoverable);
        }
        (life, _) => life?,
    };
    let log = Log { runner, room: RoomRef { room: Some(room), life: Some(life.life) } };
    let head = log.read(From::Last(1), 1).await?.next.get();
    if request.since.as_ref().is_some_and(|since| !is_in(&life, since)) {
        return Err(unrecoverable());
    }
    let limit = usize::try_from(request.limit).map_or(LIMIT_MAX, |limit| limit.min(LIMIT_MAX));
    let mut page = Page { limit, ..Page::default() };
    match (request.since.map(|since| since.offset), request.reverse) {
        (since, true) => log.read_back(1..since.unwrap_or(head).min(head), &mut page).await?,
        (Some(since), false) if since >= head => return Err(unrecoverable()),
        (Some(since), false) => log.read_on(From::Offset(Offset(since + 1)), head, &mut page).await?,
        (None, false) => log.read_on(From::Beginning, head, &mut page).await?,
    }
    if page.messages.is_empty() && page.skipped >= SKIPPED_MAX {
        let text = format!("none of the next {SKIPPED_MAX} items is a message: move `since` by that many");
        return Err(Error::new(ErrorCode::TooLarge, text));
    }
    let direction = if request.reverse { Direction::Backward } else { Direction::Forward };
    let may_be_edited = page.has_edit || page.newest + 1 < head;
    let edits = may_be_edited.then(|| Edits::new(runner, log.room, direction, &page.messages));
    Ok(HistoryResult {
        publications: page.into_publications(edits, encoding).await?,
        epoch: runner.epoch(&(&life).into()),
        offset: head - 1,
    })
}

/// Whether a position is of this life, or of the part of another one that it shares.
fn is_in(life: &Life, position: &Position) -> bool {
    let shared = position.epoch.parse().ok().and_then(|earlier: Lineage| earlier.fork(life));
    position.epoch.is_empty() || shared.is_some_and(|end| position.offset < end.get())
}

#[derive(Default)]
struct Page {
    messages: Vec<Item>,
    limit: usize,
    bytes: usize,
    skipped: usize,
    /// The highest offset among the messages and the skipped items.
    newest: u64,
    /// Whether an edit was skipped.
    has_edit: bool,
}

impl Page {
    fn is_full(&self) -> bool {
        self.messages.len() >= self.limit || self.bytes >= BYTES_MAX || self.skipped >= SKIPPED_MAX
    }

    /// Items for the next read. The number grows while items are skipped.
    fn wanted(&self) -> u64 {
        (self.limit - self.messages.len() + self.skipped).min(LIMIT_MAX) as u64
    }

    fn fill<'i>(&mut self, mut items: impl Iterator<Item = &'i Item>) {
        while let Some(item) = items.next().filter(|_| !self.is_full()) {
            self.newest = self.newest.max(item.offset.get());
            self.has_edit |= item.kind() == ItemKind::Edit;
            if publication::is_plain(item) {
                self.bytes += item.content_size() + OVERHEAD_BYTES;
                self.messages.push(item.clone());
            } else {
                self.skipped += 1;
            }
        }
    }

    /// Edits and base64 make messages longer, and edits take reads, so this may end before the last one.
    async fn into_publications<R: Runner>(
        self,
        mut edits: Option<Edits<'_, R>>,
        encoding: Encoding,
    ) -> Result<Vec<Publication>, Error> {
        let mut publications = Vec::new();
        let mut bytes = 0;
        for mut message in self.messages {
            let is_costly = edits.as_ref().is_some_and(|edits| edits.would_exceed(LOOKUPS_MAX, &message));
            // An empty page would say that the history has ended.
            if bytes >= BYTES_MAX || (is_costly && !publications.is_empty()) {
                break;
            }
            if let Some(edits) = &mut edits {
                message.data = edits.latest(&message).await?.unwrap_or(Data::Withheld);
            }
            if let Some(publication) = publication::of(&message, Content::Data, encoding) {
                bytes += publication.size();
                publications.push(publication);
            }
        }
        Ok(publications)
    }
}

struct Log<'r, R> {
    runner: &'r R,
    room: RoomRef,
}

impl<R: Runner> Log<'_, R> {
    async fn read(&self, from: From, limit: u64) -> Result<HistoryOk, Error> {
        let history = History {
            room: self.room.clone(),
            from,
            limit: limit.try_into().ok(),
            isolation: Isolation::Committed,
        };
        match self.runner.run(Command::History(history)).await? {
            Reply::History(history) => Ok(history),
            other => unreachable!("history is answered by {:?}", other.kind()),
        }
    }

    async fn read_on(&self, mut from: From, head: u64, page: &mut Page) -> Result<(), Error> {
        while !page.is_full() {
            let HistoryOk { items, next, .. } = self.read(from, page.wanted()).await?;
            page.fill(items.iter().filter(|item| item.offset.get() < head));
            if next.get() >= head {
                break;
            }
            from = From::Offset(next);
        }
        Ok(())
    }

    async fn read_back(&self, mut unread: Range<u64>, page: &mut Page) -> Result<(), Error> {
        let mut fitting = u64::MAX;
        while !page.is_full() && !unread.is_empty() {
            let count = page.wanted().min(fitting).min(unread.end - unread.start);
            match self.read(From::Offset(Offset(unread.end - count)), count).await {
                // The reply was cut by its size, and lacks the newest items.
                Ok(history) if history.next.get() < unread.end && count > 1 => {
                    fitting = (history.items.len() as u64).clamp(1, count / 2);
                }
                Ok(history) => {
                    page.fill(history.items.iter().rev());
                    unread.end -= count;
                    fitting = fitting.saturating_mul(2);
                }
                Err(Error { code: ErrorCode::Trimmed, first: Some(first), .. }) => unread.start = first,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
