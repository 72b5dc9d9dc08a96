//! An ordered stream of commands to another node, for one client or for this node itself. Replies and pushes come back over it.

use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc;
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_fair::QueuedTask;
use roomkeeper_protocol::{Command, Hello};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::exchange::{Call, Done, Exchange, Listener, lost};
use crate::link::ChannelStream;
use crate::outcome::{RelayError, Relayed};
use crate::peers::Peers;

/// Most commands that wait to be written.
const CALLS_MAX: usize = 64;
/// A node of the cluster accepts a channel at once or is not there.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// A channel to another node. Ends when it is dropped, or the node is gone.
pub struct Channel {
    /// Unbounded by type; `permits` bounds the commands in it, but for those of [`Channel::tell`].
    calls: mpsc::UnboundedSender<Call>,
    permits: Arc<Semaphore>,
    gone: CancellationToken,
}

impl Channel {
    /// Opens a channel to a node, marked as relayed for `behalf`. `hello` is the first command.
    ///
    /// # Errors
    /// The node cannot be reached, or refuses the channel.
    pub async fn open<L: Listener>(
        peers: &Peers,
        owner: &Owner,
        behalf: Behalf,
        hello: Hello,
        listener: Arc<L>,
    ) -> Relayed<Self> {
        let (calls, queue) = mpsc::unbounded();
        let permits = Arc::new(Semaphore::new(CALLS_MAX));
        let channel = Self { calls, permits, gone: CancellationToken::new() };
        channel.tell(Command::Hello(hello));
        let exchange = Exchange::new(listener, channel.gone.clone());
        let opening = async {
            let stream = ChannelStream::open(&peers.links, owner, &behalf, L::LANE).await?;
            let carrying = async move { exchange.end(stream.run(&exchange, queue).await) };
            peers.tasks.spawn(QueuedTask::new(carrying));
            Ok(channel)
        };
        let opened = timeout(OPEN_TIMEOUT, Box::pin(opening)).await;
        opened.unwrap_or_else(|_| Err(RelayError::Unsent("it took too long".to_owned())))
    }

    /// Sends a command; `done` gets its reply, or `unavailable` when the channel ends before. Waits while too
    /// many commands wait already. Dropped while it waits, the command is not sent.
    pub async fn call(&self, command: Command, done: Done) {
        // Never closed.
        let permit = self.permits.clone().acquire_owned().await.ok();
        self.send(Call { command, done, _permit: permit });
    }

    /// Queues a command behind the earlier ones, and ignores its reply. There is no backpressure, so use it only for commands that an
    /// upstream sends once, such as its last `leave`: the number of rooms then bounds the queue.
    pub fn tell(&self, command: Command) {
        self.send(Call { command, done: Box::new(drop), _permit: None });
    }

    fn send(&self, call: Call) {
        if let Err(unsent) = self.calls.unbounded_send(call) {
            (unsent.into_inner().done)(Err(lost()));
        }
    }

    /// Whether the channel is over.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.gone.is_cancelled()
    }

    /// Resolves when the channel is over.
    pub async fn gone(&self) {
        self.gone.cancelled().await;
    }
}
