//! An ordered stream of commands to another node, for one client or for this node itself. Replies and pushes come back over it.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_fair::QueuedTask;
use roomkeeper_protocol::{Command, Hello};
use tokio::time::timeout;

use crate::exchange::{Done, Exchange, Listener};
use crate::link::ChannelStream;
use crate::outcome::{RelayError, Relayed};
use crate::peers::Peers;

/// A node of the cluster accepts a channel at once or is not there.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// A channel to another node. Ends when it is dropped, or the node is gone.
pub struct Channel(Arc<Exchange>);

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
        let opening = Box::pin(ChannelStream::open(&peers.links, owner, &behalf, L::LANE));
        let opened = timeout(OPEN_TIMEOUT, opening).await;
        let stream = opened.unwrap_or_else(|_| Err(RelayError::Unsent("it took too long".to_owned())))?;
        let exchange = Arc::<Exchange>::default();
        let channel = Self(exchange.clone());
        channel.tell(Command::Hello(hello));
        peers.tasks.spawn(QueuedTask::new(async move {
            if let Err(error) = stream.run(&exchange, &*listener).await {
                tracing::debug!(%error, "a channel to an owner ended");
            }
            exchange.end(&*listener);
        }));
        Ok(channel)
    }

    /// Whether few enough bytes wait to be written.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.0.has_room()
    }

    /// Waits for that. Cancel-safe.
    pub async fn ready(&self) {
        self.0.room().await;
    }

    /// Queues a command behind the earlier ones. `done` gets its reply, or `unavailable` if the channel ends first. To bound the queue,
    /// wait until the channel is ready, except for commands that an upstream sends once, such as its last `leave`.
    pub fn send(&self, command: Command, done: Done) {
        self.0.send(command, done);
    }

    /// Like `send`, but ignores the reply.
    pub fn tell(&self, command: Command) {
        self.send(command, Box::new(drop));
    }

    /// Whether the channel is over.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.0.has_ended()
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.0.close();
    }
}
