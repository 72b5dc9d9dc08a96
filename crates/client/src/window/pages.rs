//! Reads a window's messages from the server.

use roomkeeper_protocol::ErrorCode;
use roomkeeper_types::{Direction, MessageId, RoomName, Start};

use super::content::Content;
use crate::{Client, Error, MessagePage, PageQuery, Room};

/// If more messages are in doubt, the whole window is loaded again instead.
const REREADS_MAX: usize = 8;

/// Where pages are read.
pub(super) enum Source<'a> {
    /// Over HTTP, before the window has a copy.
    Request(&'a Client, &'a RoomName),
    /// Over the socket of the room's copy.
    Socket(&'a Room),
}

impl Source<'_> {
    async fn page(&self, query: PageQuery) -> Result<MessagePage, Error> {
        match self {
            Self::Request(client, room) => client.page(room, query).await,
            Self::Socket(room) => room.page(query).await.map_err(|error| match error {
                Error::Deleted | Error::Recreated => replaced(),
                Error::Stopped => Error::disconnected("the room", "the outbox has left it"),
                error => error,
            }),
        }
    }
}

/// The pages of the messages that `query` selects.
pub(super) struct Pages<'a> {
    pub(super) source: Source<'a>,
    pub(super) query: PageQuery,
}

impl Pages<'_> {
    /// The content that begins with this page. It is empty only if no message is selected.
    pub(super) async fn open(&self, first: PageQuery) -> Result<Content, Error> {
        let mut content = Content::new(self.query, self.source.page(first).await?);
        for direction in [Direction::Forward, Direction::Backward] {
            if content.len() == 0 {
                self.extend(&mut content, direction).await?;
            }
        }
        if let Some(root) = self.query.thread
            && let Some(page) = self.page_at(root).await?
        {
            content.set_root(page);
        }
        Ok(content)
    }

    /// Adds pages until one has a message, or the room ends.
    pub(super) async fn extend(&self, content: &mut Content, direction: Direction) -> Result<(), Error> {
        while let Some(query) = content.query_beyond(direction) {
            if self.add_page(content, query).await? > 0 {
                break;
            }
        }
        Ok(())
    }

    /// Reads again what is outdated or in doubt.
    pub(super) async fn refresh(&self, mut content: Content) -> Result<Content, Error> {
        if content.is_outdated || content.doubted.len() > REREADS_MAX {
            return self.reload(&content).await;
        }
        for id in std::mem::take(&mut content.doubted) {
            match self.page_at(id).await? {
                Some(page) if page.life != content.life => return Err(replaced()),
                Some(page) => content.refresh(id, page),
                None => {}
            }
        }
        Ok(content)
    }

    /// Loads as many messages as `former` has, up to the same end.
    async fn reload(&self, former: &Content) -> Result<Content, Error> {
        let mut content = self.open(former.query_again()).await?;
        while content.len() < former.len()
            && let Some(query) = content.query_beyond(Direction::Backward)
        {
            let missing = (former.len() - content.len()) as u32;
            self.add_page(&mut content, query.with_limit(missing)).await?;
        }
        Ok(content)
    }

    /// A page of this message alone; `None` if the user cannot read it.
    async fn page_at(&self, id: MessageId) -> Result<Option<MessagePage>, Error> {
        let query = PageQuery::new(Start::Id(id), Direction::Forward).with_limit(1);
        match self.source.page(PageQuery { threads: self.query.threads, ..query }).await {
            Ok(page) => Ok(Some(page)),
            Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the number of new messages.
    async fn add_page(&self, content: &mut Content, query: PageQuery) -> Result<usize, Error> {
        let page = self.source.page(query).await?;
        if page.life != content.life {
            return Err(replaced());
        }
        let count = page.messages.len();
        content.extend(query.direction, page);
        Ok(count)
    }
}

/// Retryable, because only the room's copy can tell a restore from a deletion.
pub(super) fn replaced() -> Error {
    Error::disconnected("the room", "it was restored or replaced")
}
