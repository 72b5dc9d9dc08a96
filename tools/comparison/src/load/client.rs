//! One connection of a load. It publishes at the load's pace, and checks what it receives.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::message::{SENDERS_MAX, Stamp, new_id};
use super::{Load, Pace, Role};
use crate::text::Text;
use crate::wire::{Connection, Event, Message};

/// With [`Pace::Lead`], the publisher continues whenever the average subscriber has received this many more messages.
const LEAD_STEP: u64 = 16;
/// With [`Pace::Offer`], the most unacknowledged messages of a publisher.
const OFFER_WINDOW: u64 = 128;

/// What the clients of a load have in common.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) load: Load,
    pub(super) text: Arc<Text>,
    pub(super) subscribers_per_room: u64,
    pub(super) progress: Progress,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// When publishing began: after all clients had connected.
    pub(super) started: OnceLock<Instant>,
    pub(super) sent: AtomicU64,
    pub(super) acked: AtomicU64,
    pub(super) delivered: AtomicU64,
    /// With [`Pace::Rate`]: how many messages are due so far.
    pub(super) due: AtomicU64,
    /// With [`Pace::Rate`]: the time from when a message was due to each delivery, or without subscribers to its ack.
    pub(super) latencies: Mutex<Vec<Duration>>,
    /// Wakes all publishers at the start, and later one whose pace depends on more than its own input.
    pub(super) wake: Notify,
    pub(super) is_stopping: AtomicBool,
    pub(super) stopped_publishers: AtomicUsize,
}

/// When a message is due, at `rate` per second.
pub(super) fn due_time(started: Instant, sequence: u64, rate: u32) -> Instant {
    started + Duration::from_secs(sequence) / rate
}

impl Shared {
    fn record_latency(&self, sequence: u64) {
        if let Pace::Rate(rate) = self.load.pace
            && let Some(started) = self.progress.started.get()
        {
            let latency = due_time(*started, sequence, rate).elapsed();
            self.progress.latencies.lock().push(latency);
        }
    }

    /// The deliveries that make one [`LEAD_STEP`].
    fn step(&self) -> u64 {
        LEAD_STEP * self.subscribers_per_room
    }
}

pub(super) struct Client {
    connection: Connection,
    shared: Arc<Shared>,
    /// Its number among the room's publishers, until it stops publishing.
    sender: Option<usize>,
    first_id: u64,
    payload: Vec<u8>,
    sent: u64,
    acked: u64,
    /// How many messages it received from each of the room's publishers.
    received: [u64; SENDERS_MAX],
}

impl Client {
    pub(super) fn new(connection: Connection, role: Role, shared: Arc<Shared>) -> Self {
        let (first_id, received) = (rand::random::<u64>() >> 3, [0; SENDERS_MAX]);
        Self {
            connection,
            shared,
            sender: role.sender,
            first_id,
            payload: Vec::new(),
            sent: 0,
            acked: 0,
            received,
        }
    }

    /// Runs until something is wrong.
    pub(super) async fn run(mut self) -> Result<!> {
        let shared = self.shared.clone();
        let is_paced_by_others = matches!(shared.load.pace, Pace::Lead(_) | Pace::Rate(_));
        loop {
            // Created first, so that it cannot miss the start.
            let woken = shared.progress.wake.notified();
            let has_started = shared.progress.started.get().is_some();
            if has_started {
                self.publish();
            }
            self.connection.flush().await?;
            if self.sender.is_some() && (is_paced_by_others || !has_started) {
                tokio::select! {
                    read = self.connection.read() => read?,
                    () = woken => continue,
                }
            } else if let Some(due) = self.offer_due(self.sent) {
                tokio::select! {
                    read = self.connection.read() => read?,
                    () = sleep_until(due) => continue,
                }
            } else {
                self.connection.read().await?;
            }
            self.receive()?;
        }
    }

    /// With [`Pace::Offer`]: when a message is due, if the window has room for it.
    fn offer_due(&self, sequence: u64) -> Option<Instant> {
        let Pace::Offer { per_second } = self.shared.load.pace else { return None };
        // The random part keeps publishers out of step.
        let started =
            *self.shared.progress.started.get()? + Duration::from_millis(self.first_id % 1_000) / per_second;
        (self.sender.is_some() && sequence < self.acked + OFFER_WINDOW)
            .then(|| due_time(started, sequence, per_second))
    }

    /// Queues the messages that the pace allows.
    fn publish(&mut self) {
        let Some(sender) = self.sender else { return };
        let Shared { load, text, progress, .. } = &*self.shared;
        if progress.is_stopping.load(SeqCst) {
            self.sender = None;
            progress.stopped_publishers.fetch_add(1, SeqCst);
            return;
        }
        let allowed = match load.pace {
            Pace::Window(window) => self.acked + window,
            Pace::Echo => self.acked.min(self.received[sender]) + 1,
            Pace::Lead(lead) => progress.delivered.load(SeqCst) / self.shared.step() * LEAD_STEP + lead,
            Pace::Rate(_) => progress.due.load(SeqCst),
            Pace::Offer { .. } => {
                let now = Instant::now();
                let is_due = |sequence: &u64| self.offer_due(*sequence).is_some_and(|due| due <= now);
                self.sent + (self.sent..).take_while(is_due).count() as u64
            }
        };
        for sequence in self.sent..allowed {
            Stamp { sender, sequence }.write(text, load.size, &mut self.payload);
            let id = new_id(load.ids, self.first_id + sequence);
            self.connection.publish(Message { sequence, id, payload: &self.payload });
        }
        progress.sent.fetch_add(allowed - self.sent, SeqCst);
        self.sent = allowed;
    }

    fn receive(&mut self) -> Result<()> {
        let shared = &*self.shared;
        let (mut acks, mut deliveries) = (0, 0);
        self.connection.parse(&mut |event| {
            match event {
                Event::Ack(sequence) => {
                    acks += 1;
                    ensure!(sequence < self.sent && self.acked + acks <= self.sent, "an ack has no publish");
                    if shared.subscribers_per_room == 0 {
                        shared.record_latency(sequence);
                    }
                }
                Event::Delivery(payload) => {
                    let Stamp { sender, sequence } = Stamp::read(payload)?;
                    let next = &mut self.received[sender];
                    ensure!(sequence == *next, "a subscriber received message {sequence} instead of {next}");
                    *next += 1;
                    deliveries += 1;
                    shared.record_latency(sequence);
                }
                Event::Reply(_) | Event::Ping(_) => {}
            }
            Ok(())
        })?;
        if acks > 0 {
            self.acked += acks;
            shared.progress.acked.fetch_add(acks, SeqCst);
        }
        if deliveries > 0 {
            let before = shared.progress.delivered.fetch_add(deliveries, SeqCst);
            if matches!(shared.load.pace, Pace::Lead(_))
                && before % shared.step() + deliveries >= shared.step()
            {
                shared.progress.wake.notify_one();
            }
        }
        Ok(())
    }
}
