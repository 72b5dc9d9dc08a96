//! Whether another node has answered recently. One probe asks each node, however many mirrors and requests depend on it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use roomkeeper_auth::Behalf;
use roomkeeper_fair::Mutex;
use roomkeeper_identity::node_identity;
use roomkeeper_protocol::{Command, Heartbeat, Hello, Push};
use roomkeeper_relay::link::Lane;
use roomkeeper_relay::{Channel, Listener, Peers};
use roomkeeper_types::NodeId;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::errors::LOG_TARGET;
use crate::host::{Host, Owner};

/// How often a node is asked something, so that its [`Lease`] lasts.
const RENEW_EVERY: Duration = Duration::from_millis(500);
/// How long an answer counts after its question. An owner that hears no quorum for as long loses its rooms.
const GOOD_FOR: Duration = Duration::from_millis(1_500);

/// Until when another node counts as alive: some time after the last question that it answered was asked. Messages
/// prove nothing, and neither does the time at which an answer is read, as this process may have been stopped
/// meanwhile.
pub struct Lease {
    base: Instant,
    /// Microseconds after `base`.
    until: AtomicU64,
}

impl Default for Lease {
    fn default() -> Self {
        Self { base: Instant::now(), until: AtomicU64::new(0) }
    }
}

impl Lease {
    /// Notes an answer to something sent at `sent`.
    pub fn answered(&self, sent: Instant) {
        let until = (sent + GOOD_FOR).saturating_duration_since(self.base).as_micros();
        self.until.fetch_max(u64::try_from(until).unwrap_or(u64::MAX), Ordering::AcqRel);
    }

    /// Whether the node counts as alive now.
    pub fn is_valid(&self) -> bool {
        Instant::now() < self.expiry()
    }

    /// When it lapses, unless it is renewed.
    pub fn expiry(&self) -> Instant {
        self.base + Duration::from_micros(self.until.load(Ordering::Acquire))
    }
}

/// The probes of other nodes.
pub struct Probes {
    host: Arc<dyn Host>,
    peers: Arc<Peers>,
    tasks: TaskTracker,
    nodes: Mutex<HashMap<NodeId, Arc<Probe>>>,
}

/// Sends heartbeats to one node, on the link that carries its mirrors' streams.
#[derive(Default)]
struct Probe {
    lease: Lease,
    /// How often the lease has begun: at the first answer, and after each lapse.
    terms: AtomicU64,
    begun: Notify,
    /// Raised under the lock over all probes.
    watches: AtomicUsize,
    unwatched: Notify,
    ended: CancellationToken,
}

/// Keeps a node's probe running.
pub struct Watch(Arc<Probe>);

impl Probes {
    /// Probes through `peers`, in tasks that `tasks` tracks.
    pub fn new(host: Arc<dyn Host>, peers: Arc<Peers>, tasks: TaskTracker) -> Arc<Self> {
        Arc::new(Self { host, peers, tasks, nodes: Mutex::default() })
    }

    /// Probes the owner's node until the result is dropped.
    pub fn watch(self: &Arc<Self>, owner: &Owner) -> Watch {
        let mut nodes = self.nodes.lock();
        let running = nodes.get(&owner.node).filter(|probe| !probe.ended.is_cancelled());
        let probe = running.cloned().unwrap_or_else(|| {
            let probe = Arc::<Probe>::default();
            nodes.insert(owner.node, probe.clone());
            self.tasks.spawn(self.clone().run(probe.clone(), owner.clone()));
            probe
        });
        probe.watches.fetch_add(1, Ordering::AcqRel);
        Watch(probe)
    }

    async fn run(self: Arc<Self>, probe: Arc<Probe>, owner: Owner) {
        let Self { host, peers, .. } = &*self;
        let hello = Hello { client: Some("roomkeeper relay".to_owned()), ..Hello::default() };
        let behalf = Behalf::Of(node_identity(host.identity().node));
        let asking = async {
            match Channel::open(peers, &owner, behalf, hello, probe.clone()).await {
                Ok(channel) => tokio::select! {
                    () = send_heartbeats(&channel) => {}
                    // On a saturated link, the reply to a heartbeat waits for the turns of all busy shards.
                    () = peers.follow_pings(owner.node, Probe::LANE, |sent| probe.answered(sent)) => {}
                },
                Err(error) => {
                    tracing::debug!(target: LOG_TARGET, node = owner.node.0, %error, "cannot probe a node")
                }
            }
        };
        let unwatching = async {
            loop {
                probe.unwatched.notified().await;
                let _nodes = self.nodes.lock();
                if probe.watches.load(Ordering::Acquire) == 0 {
                    return probe.ended.cancel();
                }
            }
        };
        tokio::select! {
            () = asking => probe.ended.cancel(),
            () = unwatching => {}
            () = probe.ended.cancelled() => {}
        }
    }
}

async fn send_heartbeats(channel: &Channel) {
    loop {
        sleep(RENEW_EVERY).await;
        channel.ready().await;
        channel.tell(Command::Heartbeat(Heartbeat::default()));
    }
}

impl Listener for Probe {
    const LANE: Lane = Lane::Feeds;

    fn push(&self, _: Push) {}

    fn answered(&self, sent: Instant) {
        if !self.lease.is_valid() {
            // First, so that no reader takes the renewed lease for the former term.
            self.terms.fetch_add(1, Ordering::AcqRel);
        }
        self.lease.answered(sent);
        self.begun.notify_waiters();
    }

    fn end(&self) {
        self.ended.cancel();
    }
}

impl Watch {
    /// The number of the lease's present term, during which it has not lapsed. `None`: it is not valid now.
    pub fn term(&self) -> Option<u64> {
        self.0.lease.is_valid().then(|| self.0.terms.load(Ordering::Acquire))
    }

    /// When the lease lapses, unless it is renewed.
    pub fn expiry(&self) -> Instant {
        self.0.lease.expiry()
    }

    /// Waits until the lease is valid in a term after this one. The first term is 1.
    pub async fn term_after(&self, former: u64) -> u64 {
        loop {
            let begun = self.0.begun.notified();
            match self.term().filter(|term| *term > former) {
                Some(term) => return term,
                None => begun.await,
            }
        }
    }

    /// Resolves when the node cannot be reached, or gives no sign of life.
    pub async fn ended(&self) {
        self.0.ended.cancelled().await;
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.watches.fetch_sub(1, Ordering::AcqRel);
        self.0.unwatched.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ago(millis: u64) -> Instant {
        Instant::now() - Duration::from_millis(millis)
    }

    #[test]
    fn unanswered_probe_does_not_extend_the_lease() {
        assert!(!Lease::default().is_valid());
    }

    #[tokio::test(start_paused = true)]
    async fn answer_counts_from_its_question() {
        for (sent, ahead) in [(0, true), (1_000, true), (1_500, false), (60_000, false)] {
            let lease = Lease { base: ago(100_000), until: AtomicU64::new(0) };
            lease.answered(ago(sent));
            assert_eq!(lease.is_valid(), ahead, "asked {sent} ms ago");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn answer_to_an_older_question_takes_nothing_back() {
        let lease = Lease { base: ago(100_000), until: AtomicU64::new(0) };
        lease.answered(ago(0));
        lease.answered(ago(50_000));
        assert!(lease.is_valid());
    }

    #[tokio::test(start_paused = true)]
    async fn lease_that_has_lapsed_begins_a_new_term() {
        let watch = Watch(Arc::new(Probe { watches: 1.into(), ..Probe::default() }));
        for (pause, before, after) in [(0, None, 1), (1_000, Some(1), 1), (1_500, None, 2)] {
            sleep(Duration::from_millis(pause)).await;
            assert_eq!(watch.term(), before);
            watch.0.answered(Instant::now());
            assert_eq!(watch.term_after(0).await, after);
        }
    }
}
