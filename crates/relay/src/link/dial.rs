//! Opens links, and replaces those that have ended.

use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use h2::client::SendRequest;
use h2::{Ping, PingPong};
use http::header::{CONNECTION, HOST, UPGRADE};
use http::{Request, StatusCode, Uri};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_identity::node_identity;
use roomkeeper_net::{Connection, Progress, Traffic};
use roomkeeper_types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::window::{self, Window};
use super::{CHECK_EVERY, LINK_PATH, LINK_WINDOW, Lane, PROTOCOL, coalesce, is_lost, silence};
use crate::connect::{Connector, Destination};
use crate::outcome::{RelayError, Relayed, reason, unsent};

/// A node of the cluster accepts a link at once or is not there.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// After a failed attempt, all callers get its error for this long.
const REDIAL_AFTER: Duration = Duration::from_millis(50);

/// This node's links to other nodes.
pub(crate) struct Links {
    pub(super) connector: Connector,
    links: Mutex<HashMap<(NodeId, Lane), SharedLink>>,
}

/// Locked while a caller dials, so that the others share its attempt.
type SharedLink = Arc<tokio::sync::Mutex<Link>>;

#[derive(Default)]
enum Link {
    #[default]
    Unused,
    Open {
        url: String,
        requests: SendRequest<Bytes>,
        /// When the last answered ping was sent.
        pinged: watch::Receiver<Instant>,
    },
    Failed {
        at: Instant,
        reason: String,
    },
}

impl Links {
    pub(crate) fn new(connector: Connector) -> Self {
        Self { connector, links: Mutex::default() }
    }

    /// A link to the node that is ready for a new stream.
    ///
    /// # Errors
    /// The node cannot be reached.
    pub(super) async fn link(&self, to: Destination<'_>, lane: Lane) -> Relayed<SendRequest<Bytes>> {
        let shared = self.links.lock().entry((to.node, lane)).or_default().clone();
        let mut link = shared.lock().await;
        match &*link {
            Link::Open { url, requests, .. } if *url == to.url => match requests.clone().ready().await {
                Ok(ready) => return Ok(ready),
                Err(error) => tracing::debug!(node = to.node.0, %error, "a link is replaced"),
            },
            Link::Failed { at, reason } if at.elapsed() < REDIAL_AFTER => return Err(unsent(reason)),
            Link::Unused | Link::Open { .. } | Link::Failed { .. } => {}
        }
        let (answered, pinged) = watch::channel(Instant::now());
        let dialled = timeout(DIAL_TIMEOUT, Box::pin(self.dial(to, lane, answered))).await;
        match dialled.unwrap_or_else(|_| Err("it took too long".to_owned())) {
            Ok(requests) => {
                *link = Link::Open { url: to.url.to_owned(), requests: requests.clone(), pinged };
                requests.ready().await.map_err(unsent)
            }
            Err(reason) => {
                *link = Link::Failed { at: Instant::now(), reason: reason.clone() };
                Err(RelayError::Unsent(reason))
            }
        }
    }

    /// See [`Peers::follow_pings`](crate::Peers::follow_pings).
    pub(crate) async fn follow_pings(&self, node: NodeId, lane: Lane, answered: impl Fn(Instant)) {
        let shared = self.links.lock().entry((node, lane)).or_default().clone();
        let mut pinged = match &*shared.lock().await {
            Link::Open { pinged, .. } => pinged.clone(),
            Link::Unused | Link::Failed { .. } => return,
        };
        pinged.mark_unchanged();
        while pinged.changed().await.is_ok() {
            answered(*pinged.borrow_and_update());
        }
    }

    /// Connects, and starts the task that runs the link until it ends or is dropped.
    async fn dial(
        &self,
        to: Destination<'_>,
        lane: Lane,
        answered: watch::Sender<Instant>,
    ) -> Result<SendRequest<Bytes>, String> {
        let uri: Uri = format!("{}{LINK_PATH}", to.url).parse().map_err(|error| reason(&error))?;
        let connection = self.connector.connect(to.node, &uri).await.map_err(|error| reason(&error))?;
        let traffic = connection.traffic();
        let progress = Progress::new(traffic.clone());
        let upgraded = self.upgrade(to.node, &uri, connection).await?;
        let (socket, flusher) = coalesce(TokioIo::new(upgraded));
        let handshake = h2::client::Builder::new()
            .initial_window_size(lane.window())
            .initial_connection_window_size(match lane {
                Lane::Clients => LINK_WINDOW,
                Lane::Feeds => window::BYTES_MIN,
            })
            // Guards against attackers, which many small frames, or thousands of clients that leave at once, would set off.
            .data_frame_budget(LINK_WINDOW as usize)
            .max_local_error_reset_streams(None)
            .enable_push(false)
            .handshake(socket);
        let (requests, mut connection) = handshake.await.map_err(|error| reason(&error))?;
        let pings = connection.ping_pong().expect("it is taken only here");
        let node = to.node;
        let directory = self.connector.directory.clone();
        tokio::spawn(async move {
            let window = Mutex::new(Window::new(Instant::now()));
            let running = poll_fn(|context| {
                if lane == Lane::Feeds {
                    connection.set_target_window_size(window.lock().size(traffic.read(), Instant::now()));
                }
                connection.poll_unpin(context).map_err(io::Error::other)
            });
            let ended = tokio::select! {
                biased;
                ended = flusher.run(running) => ended.flatten().err().map(|error| error.to_string()),
                never = keep_pinging(pings, &traffic, &window, answered) => never,
                () = silence(progress, |silent| is_lost(&directory, node, silent)) => {
                    Some("the node gives no sign of life".to_owned())
                }
            };
            if let Some(error) = ended {
                tracing::info!(node = node.0, %error, "a link to another node ended");
            }
        });
        Ok(requests)
    }

    async fn upgrade(&self, to: NodeId, uri: &Uri, connection: Connection) -> Result<Upgraded, String> {
        let request = Request::get(uri.path())
            .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
            .header(CONNECTION, "upgrade")
            .header(UPGRADE, PROTOCOL);
        let mut request = request.body(Empty::<Bytes>::new()).map_err(|error| reason(&error))?;
        self.connector.mark(to, &mut request, &Behalf::Of(node_identity(self.connector.node)));
        let handshake = http1::handshake(TokioIo::new(connection)).await;
        let (mut sender, connection) = handshake.map_err(|error| reason(&error))?;
        let upgrading = async {
            let response = sender.send_request(request).await.map_err(|error| reason(&error))?;
            if response.status() != StatusCode::SWITCHING_PROTOCOLS {
                return Err(format!("the node refused the link with {}", response.status()));
            }
            hyper::upgrade::on(response).await.map_err(|error| reason(&error))
        };
        let driving = async { connection.with_upgrades().await.map_err(|error| reason(&error)) };
        tokio::try_join!(upgrading, driving).map(|(upgraded, ())| upgraded)
    }
}

/// Makes both ends hear from each other, also while the link is idle.
async fn keep_pinging(
    mut pings: PingPong,
    traffic: &Traffic,
    window: &Mutex<Window>,
    answered: watch::Sender<Instant>,
) -> ! {
    loop {
        let sent = Instant::now();
        let received = traffic.read();
        if pings.ping(Ping::opaque()).await.is_err() {
            break;
        }
        window.lock().note_ping(sent.elapsed(), traffic.read() - received);
        answered.send_replace(sent);
        sleep_until(sent + CHECK_EVERY).await;
    }
    // The connection reports the error.
    std::future::pending().await
}
