//! Runs a `summaries` as one `watch` for each of its rooms, and makes pushes and one reply of their outcomes.
//!
//! Each watch is authorised and counted as if the client had sent it. All run in one task, and those of one owning node are admitted
//! together. So they reach that node together, and those of one shard share a confirmation there.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_protocol::{
    Command, CommandKind, Error, FailedRoom, Reply, SUMMARY_UNCHANGED, Summaries, SummariesOk, WatchOk,
};
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Client, Responder};
use crate::limits::SharedSlots;
use crate::pipeline::{LAST_OUTCOMES, Multiplexer};

/// How long the reply waits for the slowest room. Only the reply tells the client that the other rooms are unchanged.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The errors of so many rooms fit into one unit of the reply.
const ROOMS_PER_UNIT: usize = 8;

/// The watches of one command.
struct Batch {
    client: Arc<Client>,
    /// `None` once it is queued. Pushes are queued under this lock, so a room's first push follows the reply exactly if it is pending.
    reply: Mutex<Option<SummariesOk>>,
}

/// The further units that a command takes: one for each watch until it has an outcome, and some for the reply.
pub(super) fn units(command: &Command) -> u32 {
    let Command::Summaries(Summaries { rooms }) = command else { return 0 };
    // Validation bounds the rooms.
    (rooms.len() + rooms.len().div_ceil(ROOMS_PER_UNIT)) as u32
}

/// Begins a line for each room. A task does that and replies, so that other commands do not wait.
pub(super) fn watch(
    client: &Arc<Client>,
    pipelines: &mut Multiplexer,
    Summaries { rooms }: Summaries,
    mut responder: Responder,
) {
    let pending = rooms.iter().map(|(room, _)| room.clone()).collect();
    let reply = Mutex::new(Some(SummariesOk { failed: Vec::new(), pending }));
    let batch = Arc::new(Batch { client: client.clone(), reply });
    let mut lines = Vec::new();
    for (room, tag) in rooms {
        let has_value = !tag.is_empty();
        let watch = Summaries::watch(room.clone(), tag);
        let view = ViewId::new(&room, &watch);
        let batch = batch.clone();
        let settled = view.clone();
        let part = responder.part(CommandKind::Watch, move |outcome| batch.settle(&settled, outcome));
        match allow(client, &Command::Watch(watch)) {
            Ok(()) => lines.push((pipelines.take_turn(view), has_value, part)),
            Err(error) => part.answer(Err(error)),
        }
    }
    client.rooms.spawn_for_client(async move {
        let client = &batch.client;
        let slots = SharedSlots::default();
        let beginning: FuturesUnordered<_> = lines
            .into_iter()
            .map(|(turn, has_value, part)| turn.begin_line(client, &slots, has_value, part))
            .collect();
        let given_up = client.stop.cancelled().then(|()| sleep(LAST_OUTCOMES));
        let mut all_begun = pin!(beginning.take_until(given_up).collect::<()>());
        let is_pending = timeout(WAIT_MAX, &mut all_begun).await.is_err();
        batch.answer(responder);
        if is_pending {
            all_begun.await;
        }
    });
}

/// Counts a watch against the connection's rate of commands, and authorises it.
fn allow(client: &Client, watch: &Command) -> Result<(), Error> {
    client.check_rates(0, Instant::now())?;
    client.check(watch)
}

impl Batch {
    /// Takes the outcome of a room's watch, before that view can have another value.
    fn settle(&self, view: &Arc<ViewId>, outcome: Result<Reply, Error>) {
        let client = &self.client;
        let mut reply = self.reply.lock();
        if let Some(reply) = reply.as_mut() {
            reply.pending.retain(|room| *room != view.room);
        }
        match outcome {
            Ok(Reply::Watch(WatchOk { value })) => {
                // After a push of an earlier watch, the client could not tell which of the two values is current.
                let is_implied =
                    reply.is_some() && value == SUMMARY_UNCHANGED && !client.watches.has_pushed(view);
                if !is_implied {
                    client.show_first(view, value);
                }
            }
            Ok(other) => unreachable!("a watch was answered as {}", other.kind().name()),
            Err(error) => {
                client.note_error(&error);
                match reply.as_mut() {
                    Some(reply) => reply.failed.push(FailedRoom { room: view.room.clone(), error }),
                    // The view has ended, so it cannot be shown.
                    None => client.push(view.event(&Err(error)).push().clone()),
                }
            }
        }
    }

    fn answer(&self, responder: Responder) {
        let mut reply = self.reply.lock();
        responder.answer(Ok(Reply::Summaries(reply.take().unwrap_or_default())));
    }
}
