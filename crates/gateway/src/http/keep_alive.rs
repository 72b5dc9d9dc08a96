//! How long a connection may wait for its next request.
//!
//! Hyper has one timer for that wait and for reading the request's head. A head must come quickly, but an idle connection has to
//! outlast the one that a load balancer keeps to it: otherwise the balancer sends a request as it closes, and answers 502.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::rt::{Sleep, Timer};
use roomkeeper_net::Traffic;
use tokio::time::{Instant, sleep};

/// Hyper's timer for one connection. It waits `keep_alive` for the first byte of every request but the first, and `head_timeout`
/// from there, whatever hyper asks for.
#[derive(Clone)]
pub(crate) struct HeadTimer(Arc<State>);

struct State {
    traffic: Arc<Traffic>,
    head_timeout: Duration,
    keep_alive: Duration,
    is_first: AtomicBool,
    has_responded: AtomicBool,
    is_idle: AtomicBool,
}

impl HeadTimer {
    pub(crate) fn new(traffic: Arc<Traffic>, head_timeout: Duration, keep_alive: Duration) -> Self {
        Self(Arc::new(State {
            traffic,
            head_timeout,
            keep_alive,
            is_first: true.into(),
            has_responded: false.into(),
            is_idle: false.into(),
        }))
    }

    /// Whether the connection has not begun to wait for a second request.
    pub(crate) fn awaits_first_response(&self) -> bool {
        !self.0.has_responded.load(Ordering::Relaxed)
    }

    /// Whether no byte has arrived since the last response.
    pub(crate) fn is_idle(&self) -> bool {
        self.0.is_idle.load(Ordering::Relaxed)
    }
}

impl Timer for HeadTimer {
    fn sleep(&self, _: Duration) -> Pin<Box<dyn Sleep>> {
        let state = self.0.clone();
        let is_idle = !state.is_first.swap(false, Ordering::Relaxed);
        state.has_responded.store(is_idle, Ordering::Relaxed);
        state.is_idle.store(is_idle, Ordering::Relaxed);
        let deadline = Box::pin(sleep(if is_idle { state.keep_alive } else { state.head_timeout }));
        Box::pin(HeadDeadline { read_before: state.traffic.read(), state, deadline })
    }

    fn sleep_until(&self, _: std::time::Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(Duration::ZERO)
    }
}

/// Hyper polls it after each read that leaves the head incomplete.
struct HeadDeadline {
    state: Arc<State>,
    read_before: u64,
    deadline: Pin<Box<tokio::time::Sleep>>,
}

impl Future for HeadDeadline {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self { state, read_before, deadline } = self.get_mut();
        if state.traffic.read() > *read_before && state.is_idle.swap(false, Ordering::Relaxed) {
            deadline.as_mut().reset(Instant::now() + state.head_timeout);
        }
        deadline.as_mut().poll(context)
    }
}

impl Sleep for HeadDeadline {}
