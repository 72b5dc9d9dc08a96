//! Answers a `watch` whose values come from this node.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_delivery::views::{FirstValue, ViewId};
use roomkeeper_protocol::{Error, ErrorCode, Reply, WatchOk};
use tokio::sync::oneshot;

use crate::client::{Client, Responder};

/// The responder of a watch that found no owner, with the error. `None`: it has answered.
type Outcome = Option<(Error, Responder)>;

/// Returns the function that takes a view's first value. It answers where the value comes from, before the next one can.
pub(super) fn first_value(
    client: &Arc<Client>,
    view: &Arc<ViewId>,
    mut responder: Responder,
) -> (FirstValue, oneshot::Receiver<Outcome>) {
    let (answered, outcome) = oneshot::channel();
    let client = client.clone();
    let view = view.clone();
    let first = move |value: Result<Bytes, Error>| {
        let unanswered = match value {
            Err(error) if error.code == ErrorCode::Unavailable => Some((error, responder)),
            value => {
                let reply = value.and_then(|value| responder.charge_value(Reply::Watch(WatchOk { value })));
                match reply {
                    Ok(_) => responder.supersede(&view),
                    Err(_) => client.watches.end(&view),
                }
                responder.answer(reply);
                None
            }
        };
        // If the receiver is gone, the responder answers as it is dropped.
        drop(answered.send(unanswered));
    };
    (Box::new(first), outcome)
}
