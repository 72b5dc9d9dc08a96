//! All that goes back over a channel, in order. Of a view only the newest value waits, so a slow reader costs no queue.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::UnboundedReceiver;
use futures::future::ready;
use futures::stream::BoxStream;
use roomkeeper_delivery::subscription::SUSPENDED_CHECK;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_delivery::watches::{Ticket, Unwritten};
use roomkeeper_protocol::Frame;
use roomkeeper_relay::link::frames;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::Channel;

/// An entry of the channel's queue.
pub(super) enum Outgoing {
    /// A push, or a reply with the units of its command.
    Frame {
        frame: Frame,
        _units: Option<OwnedSemaphorePermit>,
    },
    /// A view has a new value.
    View(Arc<ViewId>, Ticket),
    Close,
}

impl Channel {
    /// All that is ready leaves in one chunk.
    pub(super) fn chunks(self: Arc<Self>, queue: UnboundedReceiver<Outgoing>) -> BoxStream<'static, Bytes> {
        let open = queue.take_while(|outgoing| ready(!matches!(outgoing, Outgoing::Close)));
        frames::chunks(open.filter_map(move |outgoing| ready(self.frame(outgoing)))).boxed()
    }

    fn frame(self: &Arc<Self>, outgoing: Outgoing) -> Option<Bytes> {
        let (view, ticket) = match outgoing {
            Outgoing::Frame { frame, .. } => return Some(frame.into_bytes()),
            Outgoing::View(view, ticket) => (view, ticket),
            Outgoing::Close => return None,
        };
        match self.watches.take(&view, ticket) {
            Unwritten::Value(push) => return Some(push.protobuf().clone()),
            Unwritten::Nothing => {}
            Unwritten::Doubtful => {
                let channel = self.clone();
                tokio::spawn(async move {
                    sleep(SUSPENDED_CHECK).await;
                    channel.send(Outgoing::View(view, ticket));
                });
            }
        }
        None
    }
}
