//! The apps of the cluster: what is deployed, and how it changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roomkeeper_consensus::{Consensus, PeerError};
use roomkeeper_detector::now_ms;
use roomkeeper_meta::{
    AppChange, AppOrder, CertificateOrder, Deployment, Deployments, MetaCommand, MetaReply, Published,
    Rotation, SessionSecret,
};
use roomkeeper_types::{AppCode, AppName, AppVersion, Apps, RemovedApps, Timestamp};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::OperateError;
use crate::meta::{Meta, MetaError};
use crate::node::fences::Fenced;
use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};

/// Longest wait for meta's leader.
const TIMEOUT: Duration = Duration::from_secs(8);
/// Tokens of sessions are sealed with a new key only after so many milliseconds: every node has to know it, or it would refuse them.
const SPREAD_MS: u64 = 10 * 60_000;
/// Longest wait for a node to confirm a version.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// The apps that are deployed, and each change of them.
    #[must_use]
    pub fn apps(&self) -> watch::Receiver<Arc<Apps>> {
        self.shared.published.latest.subscribe()
    }

    /// The apps that were removed, and each change of them.
    #[must_use]
    pub fn removed_apps(&self) -> watch::Receiver<Arc<RemovedApps>> {
        self.shared.published.removed.subscribe()
    }

    /// What the tokens of sessions are sealed with, oldest first, and each change of it. Empty: with [`Node::relay_key`].
    #[must_use]
    pub fn session_secrets(&self) -> watch::Receiver<Arc<Vec<SessionSecret>>> {
        self.shared.published.secrets.subscribe()
    }

    /// The versions of every app that one can go back to, oldest first. The last one runs.
    #[must_use]
    pub fn deployments(&self) -> BTreeMap<AppName, Vec<Deployment>> {
        let mut apps = self.shared.published.all.borrow().versions.clone();
        apps.retain(|_, versions| !versions.iter().any(Deployment::is_reservation));
        apps
    }

    /// Deploys an app, in place of its present version. Returns its version, the present one if the code is the same, when
    /// all reachable nodes have confirmed it, or have had two seconds for that. From then on, no owner treats its rooms as plain ones.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn deploy(&self, app: AppName, code: AppCode, by: String) -> Result<AppVersion, OperateError> {
        self.change_app(app, AppChange::Deploy(code), by).await
    }

    /// Reserves the name of an app whose first deploy failed: its new rooms refuse events until it is deployed or removed. Returns
    /// `false`, and does nothing, if the app has a version.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn reserve_app(&self, app: AppName, by: String) -> Result<bool, OperateError> {
        if self.deployments().contains_key(&app) {
            return Ok(false);
        }
        self.change_app(app, AppChange::Restore(AppVersion::default()), by).await.map(|_| true)
    }

    /// Has an app run the code of an earlier version, under a new number. Without a version: the code before the present one.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn roll_back(
        &self,
        app: AppName,
        to: Option<AppVersion>,
        by: String,
    ) -> Result<AppVersion, OperateError> {
        let version = match to {
            Some(AppVersion(0)) => {
                return Err(OperateError::Refused(format!("{app} has no v0: versions begin at 1")));
            }
            Some(version) => version,
            // Chosen here, since the order may be given twice.
            None => before_the_present(&app, &self.deployments()).map_err(OperateError::Refused)?,
        };
        self.change_app(app, AppChange::Restore(version), by).await
    }

    /// Removes an app: what is published in its rooms waits until it is deployed again, and their messages can still be read.
    /// Returns the version that stands for that.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn remove_app(&self, app: AppName, by: String) -> Result<AppVersion, OperateError> {
        self.change_app(app, AppChange::Remove, by).await
    }

    async fn change_app(
        &self,
        app: AppName,
        change: AppChange,
        by: String,
    ) -> Result<AppVersion, OperateError> {
        let apps = &self.shared.apps;
        let is_removal = change == AppChange::Remove;
        let order = AppOrder { app: app.clone(), change, by, at_ms: now_ms() };
        let understand = |answer| match answer {
            Answer::Reply(reply) => MetaReply::decode(&reply).ok(),
            _ => None,
        };
        let here = || apps.meta.propose_here(MetaCommand::App(order.clone()).encode());
        let (request, deadline) = (Request::ChangeApp(order.clone()), Instant::now() + TIMEOUT);
        let version = match apps.meta.at_leader(here, request, understand, deadline).await {
            Ok(MetaReply::Deployed(version)) => version,
            Ok(MetaReply::Refused(refusal)) => return Err(OperateError::Refused(refusal.to_string())),
            Ok(reply) => return Err(OperateError::Unavailable(format!("meta answered {reply:?}"))),
            Err(error) => return Err(OperateError::Unavailable(error.to_string())),
        };
        // A reservation that is removed leaves no version to wait for.
        if !is_removal || version > AppVersion::default() {
            self.wait_for_all(&app, version).await;
        }
        if !is_removal && let Err(why) = self.shared.fence(Fenced::App(&app)).await {
            if !self.ran_before(&app, version) {
                return Err(OperateError::Unavailable(format!(
                    "{app} is stored, but {why}, so some rooms may not use it yet: run this again when `roomkeeper status` is healthy"
                )));
            }
            tracing::warn!(%app, %version, why, "a new version of an app is not recorded in every shard");
        }
        Ok(version)
    }

    /// Whether this version replaced one that ran.
    fn ran_before(&self, app: &AppName, version: AppVersion) -> bool {
        let versions = self.deployments().remove(app).unwrap_or_default();
        versions.iter().rfind(|former| former.version < version).is_some_and(|former| !former.is_removal())
    }

    /// Waits until every node that runs knows of a version. The app is deployed even if a node does not confirm it.
    async fn wait_for_all(&self, app: &AppName, version: AppVersion) {
        let Shared { apps, pings, .. } = &*self.shared;
        let request = Request::AwaitApp { app: app.clone(), version }.encode();
        let confirms = async |node| {
            if node == self.identity().node {
                return apps.wait_for(app, version).await;
            }
            says_yes(&apps.consensus.ask(node, request.clone(), ASK_TIMEOUT).await)
        };
        let mut nodes = apps.meta.other_nodes();
        nodes.retain(|node| pings.is_alive(*node));
        nodes.push(self.identity().node);
        let confirmed = join_all(nodes.iter().map(|node| confirms(*node))).await;
        for (node, _) in nodes.iter().zip(confirmed).filter(|(_, has_confirmed)| !has_confirmed) {
            tracing::warn!(%node, %app, %version, "a node has not confirmed the new version of an app");
        }
    }
}

/// The newest version whose code is older than that of the present one.
fn before_the_present(app: &AppName, all: &BTreeMap<AppName, Vec<Deployment>>) -> Result<AppVersion, String> {
    let versions = all.get(app).map_or(&[][..], Vec::as_slice);
    let Some(present) = versions.last() else {
        return Err(format!("there is no app {app}: `roomkeeper app list` lists the deployed apps"));
    };
    let is_older = |version: &&Deployment| version.code_of < present.code_of || present.is_removal();
    let older = versions.iter().rev().filter(|version| !version.is_removal()).find(is_older);
    older.map(|version| version.version).ok_or_else(|| {
        format!(
            "no version of {app} older than {} is kept: name the version to roll back to",
            present.code_of
        )
    })
}

/// Proposes changes of apps, and waits for them to arrive.
pub(crate) struct DeployedApps {
    pub(crate) published: Arc<Published>,
    pub(crate) consensus: Consensus,
    pub(crate) meta: Arc<Meta>,
}

impl DeployedApps {
    /// Waits until this node knows of a version of an app, or of a later one. `false`: not within [`ASK_TIMEOUT`].
    pub(crate) async fn wait_for(&self, app: &AppName, version: AppVersion) -> bool {
        let mut all = self.published.all.subscribe();
        let is_here = |all: &Arc<Deployments>| {
            all.versions
                .get(app)
                .and_then(|versions| versions.last())
                .is_some_and(|last| last.version >= version)
        };
        matches!(tokio::time::timeout(ASK_TIMEOUT, all.wait_for(is_here)).await, Ok(Ok(_)))
    }

    /// At meta's leader. Returns why the request was refused, if it was.
    pub(crate) async fn rotate_secret_here(&self, ends_sessions: bool) -> Result<Option<String>, MetaError> {
        let at = Timestamp(now_ms());
        let from = if ends_sessions { at } else { Timestamp(at.millis() + SPREAD_MS) };
        let secret = SessionSecret { key: rand::random(), from };
        let command = MetaCommand::RotateSecret(Rotation { secret, at, ends_sessions });
        match self.meta.propose_here(command.encode()).await? {
            MetaReply::Done => Ok(None),
            MetaReply::Refused(refusal) => Ok(Some(refusal.to_string())),
            reply => Err(MetaError::Unknown(format!("unexpected reply from meta: {reply:?}"))),
        }
    }

    /// Has meta remember something about certificates, wherever its leader is.
    ///
    /// # Errors
    /// What the last attempt before the deadline met.
    pub(crate) async fn certify(
        &self,
        order: CertificateOrder,
        deadline: Instant,
    ) -> Result<MetaReply, MetaError> {
        let here = || self.meta.propose_here(MetaCommand::Certify(order.clone()).encode());
        let understand = |answer| match answer {
            Answer::Reply(reply) => MetaReply::decode(&reply).ok(),
            _ => None,
        };
        self.meta.at_leader(here, Request::Certify(order.clone()), understand, deadline).await
    }
}

/// Whether a node answered [`Answer::Done`].
pub(crate) fn says_yes(answer: &Result<Bytes, PeerError>) -> bool {
    answer.as_ref().is_ok_and(|answer| matches!(Answer::decode(answer), Ok(Answer::Done)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_without_a_version_goes_to_older_code_each_time() {
        let app: AppName = "clock".parse().unwrap();
        let mut versions = Vec::new();
        let mut deployed = |version, code_of| {
            let (version, code_of) = (AppVersion(version), AppVersion(code_of));
            versions.push(Deployment { version, code_of, bytes: 1, by: "ann".into(), at_ms: 1 });
            before_the_present(&app, &[(app.clone(), versions.clone())].into()).map(|version| version.0)
        };
        assert!(deployed(1, 1).unwrap_err().contains("no version of clock older than v1"));
        assert_eq!(deployed(2, 2), Ok(1));
        assert_eq!(deployed(3, 3), Ok(2));
        assert_eq!(deployed(4, 2), Ok(1));
        assert!(deployed(5, 1).is_err());
        assert_eq!(deployed(6, 6), Ok(5));
        // Removed: the code that ran before.
        assert_eq!(deployed(7, 0), Ok(6));
        assert!(before_the_present(&app, &BTreeMap::new()).unwrap_err().contains("no app clock"));
    }
}
