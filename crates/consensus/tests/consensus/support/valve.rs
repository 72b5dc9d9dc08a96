//! A TCP proxy in front of a node that holds back requests, answers or both.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_types::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::Cluster;

/// What passes a valve. The rest waits, and nothing is lost.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Flow {
    Everything,
    RequestsOnly,
    AnswersOnly,
    Nothing,
}

#[derive(Clone)]
pub(crate) struct Valve {
    flow: watch::Sender<Flow>,
    bytes_left: Arc<Mutex<Option<usize>>>,
}

impl Valve {
    pub(crate) fn set(&self, flow: Flow) {
        *self.bytes_left.lock() = None;
        self.flow.send_replace(flow);
    }

    /// Closes the valve once it has passed this many more bytes.
    pub(crate) fn close_after(&self, bytes: usize) {
        *self.bytes_left.lock() = Some(bytes);
    }

    fn count(&self, bytes: usize) {
        if let Some(left) = &mut *self.bytes_left.lock() {
            *left = left.saturating_sub(bytes);
            if *left == 0 {
                self.flow.send_replace(Flow::Nothing);
            }
        }
    }
}

impl Cluster {
    /// Leads all new connections to a node through a valve, which is open at first.
    pub(crate) async fn valve(&self, node: NodeId) -> Valve {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let directory = self.directory.clone();
        directory.valves.write().insert(node, listener.local_addr().unwrap().to_string());
        let valve = Valve { flow: watch::Sender::new(Flow::Everything), bytes_left: Arc::default() };
        let shared = valve.clone();
        tokio::spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                // Callers of a node that does not run yet connect again.
                let Some(address) = directory.addresses.read().get(&node).cloned() else { continue };
                let Ok(called) = TcpStream::connect(address).await else { continue };
                let ((requests, to_caller), (answers, to_called)) =
                    (caller.into_split(), called.into_split());
                tokio::spawn(forward(requests, to_called, shared.clone(), Flow::RequestsOnly));
                tokio::spawn(forward(answers, to_caller, shared.clone(), Flow::AnswersOnly));
            }
        });
        valve
    }
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    valve: Valve,
    direction: Flow,
) -> io::Result<()> {
    to.as_ref().set_nodelay(true)?;
    let mut flow = valve.flow.subscribe();
    let mut bytes = Vec::with_capacity(4096);
    while from.read_buf(&mut bytes).await? > 0 {
        flow.wait_for(|flow| [Flow::Everything, direction].contains(flow)).await.map_err(io::Error::other)?;
        to.write_all(&bytes).await?;
        valve.count(bytes.len());
        bytes.clear();
    }
    Ok(())
}
