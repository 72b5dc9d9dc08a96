//! Clients without the SDK: they follow redirects and `moved`, and retry nothing. Whatever else they are answered
//! is a failure.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use chaos_tests::probe::{Http, Socket, socket_url};
use parking_lot::Mutex;
use reqwest::Method;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// A publisher goes on until it has made this many publishes, however slow the machine is.
const PUBLISHES_MIN: usize = 50;
/// A publisher's pause between two publishes.
const PAUSE: Duration = Duration::from_millis(30);
/// Redirects followed for one publish.
const HOPS_MAX: usize = 4;

/// How a client publishes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Way {
    Rest,
    RoomSocket,
    SessionSocket,
}

/// What a publisher went through.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) way: Way,
    pub(crate) room: String,
    /// Ids and offsets, in the order of the acks.
    pub(crate) acked: Vec<(String, u64)>,
    pub(crate) failed: Vec<String>,
    /// Redirects and `moved` followed, sockets opened again.
    pub(crate) followed: u64,
    /// Sent again over another socket, as the node closed the first one for draining.
    pub(crate) again: u64,
    pub(crate) longest: Duration,
}

/// One message to publish.
struct Message {
    id: String,
    fields: Value,
}

impl Message {
    fn new(room: &str) -> Self {
        let id = MessageId::generate().to_string();
        let fields = json!({ "room": room, "messages": [{ "id": id, "data": "x" }] });
        Self { id, fields }
    }
}

/// A client that publishes, and counts what it follows.
trait Publisher: Send {
    /// Publishes; the reply's `ok`.
    async fn publish(&mut self, message: &Message, report: &mut Report) -> Result<Value>;
}

/// Publishers that run until they are told to stop.
pub(crate) struct Publishers {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Report>>,
}

impl Publishers {
    /// Starts one of each kind for each room.
    pub(crate) fn start(ready: &Ready, rooms: &[String]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = Vec::new();
        for room in rooms {
            let stop = || Arc::clone(&stop);
            tasks.push(tokio::spawn(run(Way::Rest, room.clone(), Rest::new(ready.clone(), room), stop())));
            let socket = RoomSocket::new(ready.clone(), room);
            tasks.push(tokio::spawn(run(Way::RoomSocket, room.clone(), socket, stop())));
            let socket = SessionSocket::new(ready.clone());
            tasks.push(tokio::spawn(run(Way::SessionSocket, room.clone(), socket, stop())));
        }
        Self { stop, tasks }
    }

    /// Stops them and returns what they went through.
    pub(crate) async fn finish(self) -> Vec<Report> {
        self.stop.store(true, Ordering::Relaxed);
        let mut reports = Vec::new();
        for task in self.tasks {
            reports.push(task.await.expect("a publisher does not panic"));
        }
        reports
    }
}

async fn run(way: Way, room: String, mut publisher: impl Publisher, stop: Arc<AtomicBool>) -> Report {
    let (acked, failed) = (Vec::new(), Vec::new());
    let mut report = Report { way, room, acked, failed, followed: 0, again: 0, longest: Duration::ZERO };
    while !stop.load(Ordering::Relaxed) || report.acked.len() + report.failed.len() < PUBLISHES_MIN {
        let message = Message::new(&report.room);
        let begun = Instant::now();
        match publisher.publish(&message, &mut report).await {
            Ok(ok) => match ok["offsets"][0].as_u64() {
                Some(offset) => report.acked.push((message.id, offset)),
                None => report.failed.push(format!("no offset: {ok}")),
            },
            Err(error) => report.failed.push(format!("{error:#}")),
        }
        report.longest = report.longest.max(begun.elapsed());
        sleep(PAUSE).await;
    }
    report
}

/// Between two looks at each node.
const LOOK: Duration = Duration::from_millis(50);

/// The nodes that were ready when they were asked last.
#[derive(Clone)]
pub(crate) struct Ready {
    urls: Arc<Mutex<Vec<String>>>,
    turn: Arc<AtomicUsize>,
}

impl Ready {
    /// Looks at these nodes until the test ends.
    pub(crate) fn watch(nodes: Vec<String>) -> Self {
        let this = Self { urls: Arc::new(Mutex::new(nodes.clone())), turn: Arc::default() };
        for node in nodes {
            let urls = Arc::clone(&this.urls);
            let http = Http::new(node.clone()).unwrap();
            tokio::spawn(async move {
                loop {
                    let ready = http.get("/readyz").await.is_ok_and(|answer| answer.status == 200);
                    {
                        let mut urls = urls.lock();
                        urls.retain(|url| *url != node);
                        if ready {
                            urls.push(node.clone());
                        }
                    }
                    sleep(LOOK).await;
                }
            });
        }
        this
    }

    /// One of them, in turn.
    pub(crate) async fn pick(&self) -> String {
        loop {
            {
                let urls = self.urls.lock();
                let turn = self.turn.fetch_add(1, Ordering::Relaxed);
                if let Some(url) = urls.get(turn % urls.len().max(1)) {
                    return url.clone();
                }
            }
            sleep(LOOK).await;
        }
    }
}

/// Publishes over HTTP, each to another ready node.
struct Rest {
    ready: Ready,
    path: String,
    http: Http,
}

impl Rest {
    fn new(ready: Ready, room: &str) -> Self {
        Self { ready, path: format!("/v1/rooms/{room}/messages"), http: Http::new("").unwrap() }
    }
}

impl Publisher for Rest {
    async fn publish(&mut self, message: &Message, report: &mut Report) -> Result<Value> {
        let mut url = format!("{}{}", self.ready.pick().await, self.path);
        for _ in 0..=HOPS_MAX {
            let answer = self.http.send(Method::POST, &url, message.fields.to_string()).await?;
            match answer.status {
                200 => return Ok(answer.body),
                307 => {
                    report.followed += 1;
                    url = answer.header("location").to_owned();
                }
                status => bail!("{url} answered {status}: {}", answer.body),
            }
        }
        bail!("too many redirects, the last one to {url}")
    }
}

/// Publishes over a socket to one room, and goes where `moved` says.
struct RoomSocket {
    ready: Ready,
    path: String,
    socket: Option<Socket>,
}

impl RoomSocket {
    fn new(ready: Ready, room: &str) -> Self {
        Self { ready, path: format!("/v1/rooms/{room}/ws"), socket: None }
    }

    async fn open(&self, base: &str, report: &mut Report) -> Result<Socket> {
        let mut url = socket_url(base, &self.path);
        for _ in 0..=HOPS_MAX {
            match Socket::try_open(&url, &[]).await? {
                Ok(socket) => return Ok(socket),
                Err(refused) if refused.status == 307 => {
                    report.followed += 1;
                    url = refused.location;
                }
                Err(refused) => bail!("{url}: {refused:?}"),
            }
        }
        bail!("too many redirects, the last one to {url}")
    }
}

impl Publisher for RoomSocket {
    async fn publish(&mut self, message: &Message, report: &mut Report) -> Result<Value> {
        let mut socket = match self.socket.take() {
            Some(socket) => socket,
            None => {
                let base = self.ready.pick().await;
                self.open(&base, report).await?
            }
        };
        let reply = socket.call("publish", message.fields.clone()).await?;
        // The room moves: the next one is sent to where it went.
        match socket.take_pushes().into_iter().find(|push| push.get("moved").is_some()) {
            None => self.socket = Some(socket),
            Some(push) => {
                report.followed += 1;
                let wait = push["moved"]["retry_after_ms"].as_u64().unwrap_or(0);
                sleep(Duration::from_millis(wait)).await;
                if let Some(base) = push["moved"]["url"].as_str() {
                    self.socket = Some(self.open(base, report).await?);
                }
            }
        }
        reply.or_else(|error| bail!("refused: {error}"))
    }
}

/// Publishes over a socket for many rooms, which stays where it is while they move.
struct SessionSocket {
    ready: Ready,
    socket: Option<Socket>,
}

impl SessionSocket {
    fn new(ready: Ready) -> Self {
        Self { ready, socket: None }
    }
}

impl Publisher for SessionSocket {
    async fn publish(&mut self, message: &Message, report: &mut Report) -> Result<Value> {
        let mut last = None;
        for _ in 0..=HOPS_MAX {
            let mut socket = match self.socket.take() {
                Some(socket) => socket,
                None => Socket::open(&socket_url(&self.ready.pick().await, "/v1/ws"), &[]).await?,
            };
            match socket.call("publish", message.fields.clone()).await {
                Ok(reply) => {
                    self.socket = Some(socket);
                    return reply.or_else(|error| bail!("refused: {error}"));
                }
                // Closed for draining before it was read: sent over the next socket, with its id.
                Err(ended) => {
                    report.again += 1;
                    last = Some(ended);
                }
            }
        }
        bail!(last.context("no try")?)
    }
}
