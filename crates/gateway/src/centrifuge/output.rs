//! The frames that a session has left for its socket to write.

use std::time::Duration;

use futures::stream::SplitSink;
use tokio_tungstenite::tungstenite::Message;

use crate::socket::{Socket, WriteError, Writer};

/// The C# SDK handles a reply on another thread than the pushes behind it, which can therefore overtake the reply's publications.
const REPLY_LEAD: Duration = Duration::from_millis(200);

pub(super) type SocketWriter = Writer<SplitSink<Socket, Message>>;

#[derive(Default)]
pub(super) struct Output {
    pub(super) frames: Vec<Message>,
    /// Set after a reply that has only a part of a backlog. These pushes follow the frames, after a pause.
    pub(super) deferred: Option<Vec<Message>>,
}

impl Output {
    /// Adds a subscription's push, behind those that are deferred.
    pub(super) fn push(&mut self, frame: Option<Message>) {
        self.deferred.as_mut().unwrap_or(&mut self.frames).extend(frame);
    }

    pub(super) fn bytes(&self) -> usize {
        self.frames.iter().chain(self.deferred.iter().flatten()).map(Message::len).sum()
    }

    pub(super) async fn write(self, writer: &mut SocketWriter) -> Result<(), WriteError> {
        for frame in self.frames {
            writer.feed(frame).await?;
        }
        if let Some(deferred) = self.deferred {
            writer.flush().await?;
            // Boxed: it is rare, and every socket's task would have room for it.
            Box::pin(tokio::time::sleep(REPLY_LEAD)).await;
            for frame in deferred {
                writer.feed(frame).await?;
            }
        }
        Ok(())
    }
}
