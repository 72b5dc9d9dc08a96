//! A way to a node that can be closed, or held up in one direction: connections stay open, and nothing comes through. Or
//! it is slow.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) struct Gate {
    /// Of the node, by this way.
    pub(crate) url: String,
    /// To the node.
    pub(crate) there: Direction,
    /// From it.
    pub(crate) back: Direction,
}

/// One direction of all connections through a gate.
#[derive(Clone)]
pub(crate) struct Direction {
    state: watch::Sender<State>,
    /// Bytes that pass at once, and the pause behind them.
    pace: (usize, Duration),
    passed: Arc<AtomicUsize>,
    /// `None`: bytes are not queued, so the sender gets backpressure.
    latency: watch::Sender<Option<Duration>>,
    reset: Arc<Notify>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    Held,
    Closed,
}

impl Gate {
    /// A way to the node at `url`.
    pub(crate) async fn before(url: &str) -> Self {
        Self::open(url, (16 << 10, Duration::ZERO), TcpSocket::new_v4)
    }

    /// One that holds next to nothing: what does not pass stays where it was written.
    pub(crate) async fn narrow(url: &str) -> Self {
        Self::open(url, (16 << 10, Duration::ZERO), narrow)
    }

    /// A gate that passes `rate` bytes a second in each direction.
    pub(crate) async fn slow(url: &str, rate: usize) -> Self {
        Self::open(url, (rate / 20, Duration::from_millis(50)), narrow)
    }

    fn open(url: &str, pace: (usize, Duration), new: fn() -> io::Result<TcpSocket>) -> Self {
        let socket = new().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1024).unwrap();
        let gate = Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            there: Direction::new(pace),
            back: Direction::new(pace),
        };
        let node = url.strip_prefix("http://").unwrap().parse().unwrap();
        let (there, back) = (gate.there.clone(), gate.back.clone());
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let (near_read, near_write) = near.into_split();
                let (far_read, far_write) = new().unwrap().connect(node).await.unwrap().into_split();
                tokio::spawn(there.clone().pass(near_read, far_write));
                tokio::spawn(back.clone().pass(far_read, near_write));
            }
        });
        gate
    }

    /// Ends the present connections.
    pub(crate) fn reset(&self) {
        self.there.reset.notify_waiters();
        self.back.reset.notify_waiters();
    }

    /// Blocks all traffic permanently.
    pub(crate) fn close(&self) {
        self.there.state.send_replace(State::Closed);
        self.back.state.send_replace(State::Closed);
    }
}

fn narrow() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(4 << 10)?;
    Ok(socket)
}

impl Direction {
    fn new(pace: (usize, Duration)) -> Self {
        Self {
            state: watch::Sender::new(State::Open),
            pace,
            passed: Arc::default(),
            latency: watch::Sender::new(None),
            reset: Arc::default(),
        }
    }

    /// What comes waits from now on.
    pub(crate) fn hold(&self) {
        self.state.send_replace(State::Held);
    }

    /// What was held comes through, and what comes from now on.
    pub(crate) fn let_go(&self) {
        self.state.send_replace(State::Open);
    }

    /// Raises the latency to 2 s, in steps too short to pass for silence.
    pub(crate) async fn congest(&self) {
        const STEP: Duration = Duration::from_millis(500);
        for steps in 1..=4 {
            self.set_latency(STEP * steps);
            sleep(STEP).await;
        }
    }

    pub(crate) fn set_latency(&self, latency: Duration) {
        self.latency.send_replace(Some(latency));
    }

    /// Bytes that came through so far.
    pub(crate) fn passed(&self) -> usize {
        self.passed.load(Ordering::Relaxed)
    }

    async fn pass(self, from: OwnedReadHalf, to: OwnedWriteHalf) {
        tokio::select! {
            () = self.reset.notified() => {}
            () = self.copy(from, to) => {}
        }
    }

    async fn copy_late(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (queue, mut queued) = mpsc::unbounded_channel();
        let reading = async move {
            let mut bytes = vec![0; self.pace.0];
            while let Ok(read @ 1..) = from.read(&mut bytes).await {
                let due = Instant::now() + self.latency.borrow().unwrap();
                queue.send((due, bytes[..read].to_vec())).unwrap();
            }
        };
        let writing = async {
            while let Some((due, bytes)) = queued.recv().await {
                sleep_until(due).await;
                if to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        };
        tokio::join!(reading, writing);
    }

    async fn copy(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let mut state = self.state.subscribe();
        let (at_once, pause) = self.pace;
        let mut bytes = vec![0; at_once];
        loop {
            if self.latency.borrow().is_some() {
                return self.copy_late(from, to).await;
            }
            let read = from.read(&mut bytes).await;
            let now = *state.wait_for(|state| *state != State::Held).await.unwrap();
            if now == State::Closed {
                // Both ends stay open.
                return std::future::pending().await;
            }
            match read {
                Ok(0) | Err(_) => return,
                Ok(read) => {
                    // Counted first: who has received them finds them counted.
                    self.passed.fetch_add(read, Ordering::Relaxed);
                    if to.write_all(&bytes[..read]).await.is_err() {
                        return;
                    }
                    if !pause.is_zero() {
                        sleep(pause).await;
                    }
                }
            }
        }
    }
}
