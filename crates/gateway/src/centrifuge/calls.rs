//! A socket's requests that change neither its identity nor its subscriptions.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use roomkeeper_centrifuge::wire::{Empty, HistoryRequest, Reply, RpcResult};
use roomkeeper_centrifuge::{Encoding, Runner, history, presence};
use roomkeeper_host::errors;
use roomkeeper_protocol::{Command, Error, encode_reply_json};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::commands::Commands;

/// The SDKs wait 5 s for a reply, and some reconnect then.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(4);
/// A socket is not read while it has this many calls.
const CALLS_MAX: usize = 256;
/// Calls that may collect pages at once.
const SCANS_MAX: usize = 4;

pub(super) enum Call {
    Publish(Command),
    Rpc(Command),
    History(HistoryRequest, Encoding),
    Presence(String),
    PresenceStats(String),
}

pub(super) struct Calls {
    running: FuturesUnordered<BoxFuture<'static, Box<Reply>>>,
    scans: Arc<Semaphore>,
}

impl Calls {
    pub(super) fn new() -> Self {
        Self { running: FuturesUnordered::new(), scans: Arc::new(Semaphore::new(SCANS_MAX)) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.running.len() >= CALLS_MAX
    }

    /// Sends a call's first command now, which keeps the client's order. Returns the reply if the call fails at once.
    pub(super) fn start(&mut self, id: u32, call: Call, commands: Arc<Commands>) -> Option<Reply> {
        let scans = self.scans.clone();
        let mut running = Box::pin(async move {
            Box::new(match timeout(REPLY_TIMEOUT, run(call, &commands, &scans)).await {
                Ok(Ok(reply)) => Reply { id, ..reply },
                Ok(Err(error)) => Reply::failed(id, error),
                Err(_) => Reply::failed(id, errors::timed_out()),
            })
        });
        let reply = running.as_mut().now_or_never();
        if reply.is_none() {
            self.running.push(running);
        }
        reply.map(|reply| *reply)
    }

    /// The next reply. `None`: no call runs. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Box<Reply>> {
        self.running.next().await
    }
}

async fn run(call: Call, commands: &Commands, scans: &Semaphore) -> Result<Reply, Error> {
    let mut reply = Reply::default();
    let _scanning = match call {
        Call::Publish(_) | Call::Rpc(_) => None,
        Call::History(..) | Call::Presence(_) | Call::PresenceStats(_) => Some(scans.acquire().await),
    };
    match call {
        Call::Publish(command) => reply.publish = Some(commands.run(command).await.map(|_| Empty {})?),
        Call::Rpc(command) => {
            reply.rpc = Some(RpcResult { data: encode_reply_json(&commands.run(command).await?) })
        }
        Call::History(request, encoding) => {
            reply.history = Some(history::read(commands, request, encoding).await?)
        }
        Call::Presence(channel) => reply.presence = Some(presence::list(commands, &channel).await?),
        Call::PresenceStats(channel) => {
            reply.presence_stats = Some(presence::stats(commands, &channel).await?)
        }
    }
    Ok(reply)
}
