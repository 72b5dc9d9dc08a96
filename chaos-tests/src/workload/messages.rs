//! Who publishes messages, publishes them again through other nodes, and reads them.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::Draft;
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::{Client, Error, Room};
use roomkeeper_types::{MessageId, Offset, RoomName};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::apps::{Running, Speech, listen, noted};
use super::plan::Plan;
use super::{Tally, ended};
use crate::history::Recorder;
use crate::history::event::{Event, Id, Seen, SendInvoke};

/// One connection that publishes.
pub(super) struct Writer {
    number: u32,
    recorder: Recorder,
    room: Room,
    retries: Retries,
    rng: StdRng,
    window: usize,
    pause: Duration,
    bulk_every: u64,
    bulk: std::ops::RangeInclusive<usize>,
    filling: std::ops::RangeInclusive<usize>,
    speech: Speech,
    running: Running,
}

impl Writer {
    pub(super) fn new(
        number: u32,
        plan: &Plan,
        recorder: Recorder,
        room: Room,
        retries: mpsc::Sender<Retry>,
    ) -> Self {
        Self {
            number,
            recorder,
            speech: Speech::new(room.name(), number, &plan.rooms),
            running: Running::default(),
            filling: plan.filling_of(room.name()),
            room,
            retries: Retries::new(retries, plan.retry_every),
            rng: plan.rng("writer", number as usize),
            window: plan.window,
            pause: plan.pause,
            bulk_every: plan.bulk_every,
            bulk: plan.bulk.clone(),
        }
    }

    /// Publishes until it is stopped, and waits for the ends of all it has under way.
    pub(super) async fn run(mut self, tally: Arc<Tally>, stop: watch::Receiver<bool>) {
        let window = Arc::new(Semaphore::new(self.window));
        let mut under_way = JoinSet::new();
        let mut number = 0;
        while !*stop.borrow() {
            let Ok(permit) = window.clone().acquire_owned().await else { break };
            let messages = self.messages(number);
            number += 1;
            let op = invoke(&self.recorder, &self.room, (self.number, 1, None), &messages);
            let ticket = match self.room.publish_pipelined(messages.clone()).await {
                Ok(ticket) => ticket,
                Err(error) => {
                    self.recorder.record(ended(op, Err(error)));
                    break;
                }
            };
            let (recorder, tally, retries) = (self.recorder.clone(), tally.clone(), self.retries.clone());
            let (room, writer, running) = (self.room.name().clone(), self.number, self.running.clone());
            // Each ack is noted when it comes, whatever those before it do.
            under_way.spawn(async move {
                let result = ticket.await;
                let acked = result.is_ok();
                let is_known = acked || result.as_ref().is_err_and(|error| !error.is_unknown());
                listen(&running, &result);
                recorder.record(ended(op, result));
                drop(permit);
                if acked {
                    tally.acked(&room);
                }
                retries.maybe(Retry { writer, messages, is_known }, number).await;
            });
            while under_way.try_join_next().is_some() {}
            sleep(self.pause).await;
        }
        under_way.join_all().await;
    }

    /// One message, or now and then a bulk. Text says who wrote it and which publish it was.
    fn messages(&mut self, number: u64) -> Vec<Draft> {
        let is_bulk = self.bulk_every > 0 && number % self.bulk_every == self.bulk_every - 1;
        let count = if is_bulk { self.rng.random_range(self.bulk.clone()) } else { 1 };
        (0..count).map(|part| self.message(number, part)).collect()
    }

    fn message(&mut self, number: u64, part: usize) -> Draft {
        let text = match self.speech.event(&self.running, &mut self.rng) {
            Some(event) => event.to_string(),
            None => {
                let filling = ".".repeat(self.rng.random_range(self.filling.clone()));
                let writer = self.number;
                format!(r#"{{"writer":{writer},"number":{number},"part":{part},"filling":"{filling}"}}"#)
            }
        };
        Draft::message(Data::Json(text.into())).with_id(MessageId(self.rng.random()))
    }
}

/// Notes that a publish begins: of which writer, for which time, through which node.
pub(super) fn invoke(
    recorder: &Recorder,
    room: &Room,
    (writer, attempt, through): (u32, u32, Option<usize>),
    messages: &[Draft],
) -> Id {
    let op = recorder.new_id();
    let (room, (messages, events)) = (room.name().clone(), noted(room.name(), messages));
    let expect = None;
    let invoke = SendInvoke { op, writer, room, attempt, through, expect, messages, events };
    recorder.record(Event::SendInvoke(invoke));
    op
}

/// Tries of one publish, the first one by its writer.
const TRIES: u32 = 5;
/// Publishes that are kept to be tried again later, when owners, snapshots and restarts lie between; as many as
/// this, each replaced at random.
const LATE: usize = 64;
/// One retry in this many is followed by a late one.
const LATE_EVERY: u32 = 3;

/// A publish to try again.
pub(super) struct Retry {
    pub(super) writer: u32,
    pub(super) messages: Vec<Draft>,
    /// Whether it was acked or refused.
    pub(super) is_known: bool,
}

/// A room's queue of retries. It is bounded: what was acked or refused is left alone when it is full, what ended unknown
/// waits.
#[derive(Clone)]
pub(super) struct Retries {
    queue: mpsc::Sender<Retry>,
    every: u64,
}

impl Retries {
    pub(super) fn new(queue: mpsc::Sender<Retry>, every: u64) -> Self {
        Self { queue, every }
    }

    /// Queues a publish that has ended, if it is its turn.
    pub(super) async fn maybe(&self, retry: Retry, number: u64) {
        if !retry.is_known {
            // An error: the load is being given up.
            let _ = self.queue.send(retry).await;
        } else if self.every > 0 && number.is_multiple_of(self.every) {
            let _ = self.queue.try_send(retry);
        }
    }
}

/// Tries again what is queued for one room.
pub(super) struct Retrier {
    recorder: Recorder,
    /// The room through each node.
    nodes: Vec<Room>,
}

impl Retrier {
    pub(super) fn new(recorder: Recorder, room: &RoomName, through: &[Client]) -> Self {
        let nodes = through.iter().map(|client| client.room(room.clone())).collect();
        Self { recorder, nodes }
    }

    /// Runs until the last writer is gone and the queue is empty. After `stop` it retries only publishes with an unknown
    /// outcome: a slow machine would need a minute for a full queue.
    pub(super) async fn run(
        self,
        mut queue: mpsc::Receiver<Retry>,
        mut rng: StdRng,
        stop: watch::Receiver<bool>,
    ) {
        let mut late: Vec<Retry> = Vec::new();
        while let Some(retry) = queue.recv().await {
            if retry.is_known && *stop.borrow() {
                continue;
            }
            self.settle(&retry, &mut rng).await;
            if late.len() < LATE {
                late.push(retry);
            } else {
                let place = rng.random_range(0..LATE * 4);
                if let Some(kept) = late.get_mut(place) {
                    *kept = retry;
                }
            }
            if rng.random_ratio(1, LATE_EVERY) {
                let place = rng.random_range(0..late.len());
                self.settle(&late[place], &mut rng).await;
            }
        }
    }

    /// Tries until it is known whether it is stored, or often enough.
    async fn settle(&self, Retry { writer, messages, .. }: &Retry, rng: &mut StdRng) {
        for attempt in 2..=TRIES {
            let node = rng.random_range(0..self.nodes.len());
            let room = &self.nodes[node];
            let op = invoke(&self.recorder, room, (*writer, attempt, Some(node)), messages);
            let result = room.publish(messages.clone()).await;
            let is_known = result.as_ref().map_or_else(|error| !error.is_unknown(), |_| true);
            self.recorder.record(ended(op, result));
            if is_known {
                break;
            }
        }
    }
}

/// One read in this many also reads the newest messages, up to this number.
const ITEMS_EVERY: u64 = 4;
const ITEMS: u64 = 20;

/// One who reads.
pub(super) struct Reader {
    number: u32,
    recorder: Recorder,
    client: Client,
    room: Room,
}

impl Reader {
    pub(super) fn new(number: u32, recorder: Recorder, client: Client, room: RoomName) -> Self {
        let room = client.room(room);
        Self { number, recorder, client, room }
    }

    /// Reads until it is stopped.
    pub(super) async fn run(self, pause: Duration, stop: watch::Receiver<bool>) {
        for number in 1_u64.. {
            if *stop.borrow() {
                return;
            }
            let (op, room) = (self.recorder.new_id(), self.room.name().clone());
            self.recorder.record(Event::ReadInvoke { op, reader: self.number, room });
            self.recorder.record(match self.client.room_info(self.room.name()).await {
                Ok(info) => {
                    let (owner, epoch, next) = (info.owner, info.epoch, info.next);
                    match self.items(number, next).await {
                        Ok(items) => Event::ReadOk { op, owner, epoch, next, items },
                        Err(error) => Event::ReadFail { op, why: error.to_string() },
                    }
                }
                Err(error) => Event::ReadFail { op, why: error.to_string() },
            });
            sleep(pause).await;
        }
    }

    async fn items(&self, number: u64, next: Offset) -> Result<Vec<Seen>, Error> {
        if !number.is_multiple_of(ITEMS_EVERY) || next == Offset::FIRST {
            return Ok(Vec::new());
        }
        let from = Offset(next.get().saturating_sub(ITEMS).max(1));
        let page = self.room.history(From::Offset(from), u32::try_from(ITEMS).unwrap_or(u32::MAX)).await?;
        Ok(page.items.iter().map(Seen::from).collect())
    }
}
