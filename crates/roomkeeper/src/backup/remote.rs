//! A cluster that a backup reads through one node's admin port.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::future::BoxFuture;
use reqwest::{Method, StatusCode};
use roomkeeper_backup::{Cut, Manifest, Source};
use serde_json::json;
use tokio::sync::Mutex;

use crate::cli::admin::AdminArgs;
use crate::cli::backups::{CUT_PATH, NEWEST_PATH, STEP_PATH};
use crate::cli::{ConnectArgs, admin_answer, admin_url};

/// Longer than a node waits for another one.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Clusters record their newest backup from this format on.
const RECORDS_SINCE: u32 = 5;

pub(super) struct Remote {
    connect: ConnectArgs,
    admin: AdminArgs,
    /// The admin address that took the cut, and a client for it.
    node: Mutex<Option<(String, reqwest::Client)>>,
}

impl Remote {
    pub(super) fn new(connect: ConnectArgs, admin: AdminArgs) -> Self {
        Self { connect, admin, node: Mutex::default() }
    }

    /// Tells the cluster of a complete backup, so that `status` shows its age.
    pub(super) async fn report(&self, manifest: &Manifest) -> Result<()> {
        self.send_newest(Method::PUT, manifest).await
    }

    /// Tells the cluster that a backup lacks files, so that `status` no longer vouches for an older one.
    pub(super) async fn report_lost_files(&self, manifest: &Manifest) -> Result<()> {
        self.send_newest(Method::DELETE, manifest).await
    }

    async fn send_newest(&self, method: Method, manifest: &Manifest) -> Result<()> {
        if manifest.format >= RECORDS_SINCE {
            let body = json!({ "cluster": manifest.cluster, "time": manifest.time });
            self.admin.send(&self.connect, method, NEWEST_PATH, &body).await?.map_err(anyhow::Error::msg)?;
        }
        Ok(())
    }

    async fn take_cut(&self) -> Result<Cut> {
        let answer = self.admin.send_to_any(&self.connect, Method::POST, CUT_PATH, &()).await?;
        let (address, cut) = answer.map_err(anyhow::Error::msg)?;
        *self.node.lock().await = Some((address, self.connect.operator(STEP_TIMEOUT).await?));
        serde_json::from_slice(&cut).with_context(|| format!("unexpected response to {CUT_PATH}"))
    }

    async fn step(&self, request: Bytes) -> Result<Bytes> {
        let (address, http) = self.node.lock().await.clone().context("no cut was taken")?;
        let send = async |http: &reqwest::Client| {
            let sent = http.post(admin_url(&address, STEP_PATH)).body(request.clone()).send().await;
            sent.with_context(|| format!("{address} does not answer"))
        };
        let mut answer = send(&http).await?;
        // A long backup may outlast the token of `roomkeeper login`.
        if answer.status() == StatusCode::UNAUTHORIZED {
            let renewed = {
                let mut node = self.node.lock().await;
                node.insert((address.clone(), self.connect.operator(STEP_TIMEOUT).await?)).1.clone()
            };
            answer = send(&renewed).await?;
        }
        Ok(admin_answer(answer).await.map_err(anyhow::Error::msg)?.bytes().await?)
    }
}

impl Source for Remote {
    fn cut(&self) -> BoxFuture<'_, Result<Cut, String>> {
        Box::pin(async { self.take_cut().await.map_err(|error| format!("{error:#}")) })
    }

    fn relay(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(async { self.step(request).await.map_err(|error| format!("{error:#}")) })
    }
}
