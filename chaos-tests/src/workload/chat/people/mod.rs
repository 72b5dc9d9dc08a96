//! Users who block their partners, and groups whose members leave or are erased.
//!
//! Each round has new users and rooms, so that no later change repairs what a fault has broken. Rounds begin at a fixed pace, so that
//! requests are also sent while nodes are down.

mod blocks;
mod groups;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use rand::seq::IndexedRandom;
use reqwest::{Method, StatusCode};
use roomkeeper_types::{RoomName, UserId};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::{DEADLINE, TOKEN_LIFETIME};
use crate::cluster::Cluster;
use crate::history::Recorder;
use crate::workload::Plan;
use crate::{admission, probe};

const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// Each round is checked after the load, so a long run must stop adding them.
const ROUNDS_MAX: usize = 300;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// For all attempts of one request. It outlasts the longest fault.
const REQUEST_LIMIT: Duration = Duration::from_secs(90);

/// The running rounds.
#[derive(Debug)]
pub(super) struct People(JoinSet<Result<()>>);

impl People {
    /// Begins rounds until `stop` is set.
    pub(super) fn start(
        cluster: &Cluster,
        recorder: &Recorder,
        plan: &Plan,
        stop: &watch::Sender<bool>,
    ) -> Result<Self> {
        let site = Site {
            http: probe::http().timeout(DEADLINE).build()?,
            urls: cluster.urls(),
            admin_urls: (0..cluster.size())
                .map(|k| format!("http://{}", cluster.addresses(k).admin))
                .collect(),
            recorder: recorder.clone(),
            stopped: stop.subscribe(),
        };
        let (plan, mut tasks) = (plan.clone(), JoinSet::new());
        tasks.spawn(async move {
            let mut rounds = JoinSet::new();
            for number in (0..ROUNDS_MAX).take_while(|_| !*site.stopped.borrow()) {
                rounds.spawn(blocks::round(site.clone(), number, plan.rng("blocks", number)));
                rounds.spawn(groups::round(site.clone(), number, plan.rng("groups", number)));
                site.pause(ROUND_PAUSE).await;
            }
            rounds.join_all().await.into_iter().collect()
        });
        Ok(Self(tasks))
    }

    /// Waits until each round has recorded its final state.
    pub(super) async fn finish(self) -> Result<()> {
        self.0.join_all().await.into_iter().collect()
    }
}

/// Who sends a request.
#[derive(Debug, Clone, Copy)]
enum Caller<'a> {
    Member(&'a UserId),
    Backend,
    /// Uses the admin port.
    Operator,
}

impl Caller<'_> {
    fn token(self) -> Result<String> {
        let (user, actions) = match self {
            Self::Member(user) => (user.as_str(), json!(["member"])),
            Self::Backend => ("backend", json!(["create", "manage"])),
            Self::Operator => return admission::token(),
        };
        let expires = (SystemTime::now() + TOKEN_LIFETIME).duration_since(UNIX_EPOCH)?.as_secs();
        admission::token_of(user, expires, json!([{ "rooms": "*", "actions": actions }]))
    }
}

/// What all rounds share.
#[derive(Debug, Clone)]
struct Site {
    http: reqwest::Client,
    urls: Vec<String>,
    admin_urls: Vec<String>,
    recorder: Recorder,
    stopped: watch::Receiver<bool>,
}

impl Site {
    /// Ends early when the load stops.
    async fn pause(&self, time: Duration) {
        timeout(time, self.until_stopped()).await.unwrap_or_default();
    }

    async fn until_stopped(&self) {
        // A dropped sender ends the load too.
        drop(self.stopped.clone().wait_for(|is_stopped| *is_stopped).await);
    }

    async fn create(&self, room: &RoomName, members: Value) -> Result<()> {
        let body = json!({ "members": members, "if_missing": true });
        self.call(Caller::Backend, Method::PUT, &format!("/v1/rooms/{room}"), Some(body)).await.map(drop)
    }

    /// Like `send`, for a request that must succeed.
    async fn call(
        &self,
        caller: Caller<'_>,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value> {
        let (status, reply) = self.send(caller, method.clone(), path, body).await?;
        ensure!(status.is_success(), "{method} {path} is refused: {reply}");
        Ok(reply)
    }

    /// Repeats a request at random nodes until one accepts or refuses it.
    async fn send(
        &self,
        caller: Caller<'_>,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<(StatusCode, Value)> {
        let urls = if matches!(caller, Caller::Operator) { &self.admin_urls } else { &self.urls };
        let (token, end) = (caller.token()?, Instant::now() + REQUEST_LIMIT);
        loop {
            let url = urls.choose(&mut rand::rng()).context("there is no node")?;
            let mut request = self.http.request(method.clone(), format!("{url}{path}"));
            request = request.bearer_auth(&token).header("roomkeeper-admin", "1");
            if let Some(body) = &body {
                request = request.json(body);
            }
            match attempt(request).await {
                Ok(answer) => return Ok(answer),
                Err(error) if Instant::now() >= end => return Err(error.context(format!("{method} {path}"))),
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }
}

/// Fails if the request should be repeated.
async fn attempt(request: reqwest::RequestBuilder) -> Result<(StatusCode, Value)> {
    let response = request.send().await?;
    let (status, reply): (_, Value) = (response.status(), response.json().await?);
    if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
        bail!("{status}: {reply}");
    }
    Ok((status, reply))
}
