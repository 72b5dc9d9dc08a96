//! The apps of the cluster: what is deployed, and how it changes.
//!
//! Rooms with an app have commands in their logs that older versions of Roomkeeper cannot read, and so has meta's log from the
//! first deployment on. So meta's leader asks every node before, and lets no older one join afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roomkeeper_consensus::{Consensus, Credentials, PeerError, ask_address};
use roomkeeper_room::{NEWEST_COMMAND, NEWEST_FOR_APPS};
use roomkeeper_types::{AppCode, AppName, AppVersion, Apps, NodeId, RemovedApps, Timestamp};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::meta::client::{Meta, MetaError};
use crate::meta::machine::DeployedHere;
use crate::meta::secrets::Rotation;
use crate::meta::{
    AppChange, AppOrder, AppRefusal, CertificateOrder, Deployment, Deployments, MetaCommand, MetaReply,
    Refusal, SessionSecret,
};
use crate::node::Shared;
use crate::peer::{Answer, Request};
use crate::ring::now_ms;
use crate::{Node, OperateError};

/// Longest wait for meta's leader.
const TIMEOUT: Duration = Duration::from_secs(8);
/// Tokens of sessions are sealed with a new key only after so many milliseconds: every node has to know it, or it would refuse them.
const SPREAD_MS: u64 = 10 * 60_000;
/// Longest wait for a node that is asked what it can read, or to confirm a version.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// The apps that are deployed, and each change of them.
    #[must_use]
    pub fn apps(&self) -> watch::Receiver<Arc<Apps>> {
        self.shared.apps.deployed.latest.subscribe()
    }

    /// The apps that were removed, and each change of them.
    #[must_use]
    pub fn removed_apps(&self) -> watch::Receiver<Arc<RemovedApps>> {
        self.shared.apps.deployed.removed.subscribe()
    }

    /// What the tokens of sessions are sealed with, oldest first, and each change of it. Empty: with [`Node::relay_key`].
    #[must_use]
    pub fn session_secrets(&self) -> watch::Receiver<Arc<Vec<SessionSecret>>> {
        self.shared.apps.deployed.secrets.subscribe()
    }

    /// The versions of every app that one can go back to, oldest first. The last one runs.
    #[must_use]
    pub fn deployments(&self) -> BTreeMap<AppName, Vec<Deployment>> {
        self.shared.apps.deployed.all.borrow().versions.clone()
    }

    /// Deploys an app, in place of its present version. Returns its version, the present one if the code is the same, when
    /// all reachable nodes have confirmed it, or have had two seconds for that. Older versions of Roomkeeper are not waited for.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn deploy(&self, app: AppName, code: AppCode, by: String) -> Result<AppVersion, OperateError> {
        self.change_app(app, AppChange::Deploy(code), by).await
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
        // Also here: a leader of an older version could not read the order.
        apps.check_readers().await.map_err(OperateError::Refused)?;
        let order = AppOrder { app: app.clone(), change, by, at_ms: now_ms() };
        let understand = |answer| match answer {
            Answer::Reply(reply) => MetaReply::decode(&reply).ok(),
            _ => None,
        };
        let here = || apps.change_here(order.clone());
        let (request, deadline) = (Request::ChangeApp(order.clone()), Instant::now() + TIMEOUT);
        let version = match apps.meta.at_leader(here, request, understand, deadline).await {
            Ok(MetaReply::Deployed(version)) => version,
            Ok(MetaReply::Refused(refusal)) => return Err(OperateError::Refused(refusal.to_string())),
            Ok(reply) => return Err(OperateError::Unavailable(format!("meta answered {reply:?}"))),
            Err(error) => return Err(OperateError::Unavailable(error.to_string())),
        };
        self.wait_for_all(&app, version).await;
        Ok(version)
    }

    /// Waits until every node that runs knows of a version. An owner that has not heard of a new app would store its events as
    /// plain messages. The app is deployed even if a node does not confirm it.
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
        return Err(format!("there is no app {app}: `roomkeeper app list` lists those that there are"));
    };
    let is_older = |version: &&Deployment| version.code_of < present.code_of || present.is_removal();
    let older = versions.iter().rev().filter(|version| !version.is_removal()).find(is_older);
    older.map(|version| version.version).ok_or_else(|| {
        format!("nothing older than the code of {app} {} is kept: name a version to go to", present.code_of)
    })
}

/// What the cluster runs in its rooms and keeps beside meta's state, and which nodes can read it.
pub(crate) struct DeployedApps {
    pub(crate) deployed: Arc<DeployedHere>,
    /// Held while a node joins, and while it is made sure that all nodes can run apps.
    pub(crate) admission: tokio::sync::Mutex<()>,
    pub(crate) consensus: Consensus,
    pub(crate) meta: Arc<Meta>,
    /// How other nodes know this one.
    pub(crate) credentials: Credentials,
}

impl DeployedApps {
    /// Waits until this node knows of a version of an app, or of a later one. `false`: not within [`ASK_TIMEOUT`].
    pub(crate) async fn wait_for(&self, app: &AppName, version: AppVersion) -> bool {
        let mut all = self.deployed.all.subscribe();
        let is_here = |all: &Arc<Deployments>| {
            all.versions
                .get(app)
                .and_then(|versions| versions.last())
                .is_some_and(|last| last.version >= version)
        };
        matches!(tokio::time::timeout(ASK_TIMEOUT, all.wait_for(is_here)).await, Ok(Ok(_)))
    }

    /// At meta's leader.
    pub(crate) async fn change_here(&self, order: AppOrder) -> Result<MetaReply, MetaError> {
        let _alone = self.admission.lock().await;
        self.meta.fresh_here().await?;
        if let Err(why) = self.check_readers().await {
            return Ok(MetaReply::Refused(Refusal::App(AppRefusal::OldNode(why))));
        }
        self.meta.propose_here(MetaCommand::App(order).encode()).await
    }

    /// At meta's leader. Returns why the request was refused, if it was.
    pub(crate) async fn rotate_secret_here(&self, ends_sessions: bool) -> Result<Option<String>, MetaError> {
        let _alone = self.admission.lock().await;
        if let Err(why) = self.check_all_read(&Request::ReadsSecrets, says_yes).await {
            return Ok(Some(why));
        }
        let at = Timestamp(now_ms());
        let from = if ends_sessions { at } else { Timestamp(at.millis() + SPREAD_MS) };
        let secret = SessionSecret { key: rand::random(), from };
        let command = MetaCommand::RotateSecret(Rotation { secret, at, ends_sessions });
        match self.meta.propose_here(command.encode()).await? {
            MetaReply::Done => Ok(None),
            MetaReply::Refused(refusal) => Ok(Some(refusal.to_string())),
            reply => Err(MetaError::Unknown(format!("the reply of another command: {reply:?}"))),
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
        let here = || self.certify_here(order.clone());
        let understand = |answer| match answer {
            Answer::Reply(reply) => MetaReply::decode(&reply).ok(),
            _ => None,
        };
        self.meta.at_leader(here, Request::Certify(order.clone()), understand, deadline).await
    }

    /// The same at meta's leader. For the first order every node must answer that it can read it. One that is silent later could then,
    /// or when it joined.
    pub(crate) async fn certify_here(&self, order: CertificateOrder) -> Result<MetaReply, MetaError> {
        let _alone = self.admission.lock().await;
        self.meta.fresh_here().await?;
        if self.deployed.certificates.borrow().are_unused() {
            self.check_all_read(&Request::ReadsCertificates, says_yes).await.map_err(MetaError::Unknown)?;
        }
        self.meta.propose_here(MetaCommand::Certify(order).encode()).await
    }

    /// Checks that every node can read something new, which it says by its answer to this question.
    ///
    /// # Errors
    /// Which one cannot or is silent, and what to do.
    pub(crate) async fn check_all_read(
        &self,
        question: &Request,
        is_yes: impl Fn(&Result<Bytes, PeerError>) -> bool,
    ) -> Result<(), String> {
        let others = self.meta.other_nodes();
        let ask = |node: &NodeId| self.consensus.ask(*node, question.encode(), ASK_TIMEOUT);
        let answers = join_all(others.iter().map(ask)).await;
        match others.iter().zip(&answers).find(|(_, answer)| !is_yes(answer)) {
            Some((node, _)) => Err(format!(
                "{node} does not answer, or runs a version of roomkeeper that cannot read this: start it with the present version, or \
                 `roomkeeper node remove {} --force` if it never comes back",
                node.0
            )),
            None => Ok(()),
        }
    }

    fn has_apps(&self) -> bool {
        // Also where all were removed: their rooms are still there.
        !self.deployed.all.borrow().versions.is_empty()
    }

    /// Checks that every node can read what apps need. One that is silent could when the first app was deployed, or when it
    /// joined.
    ///
    /// # Errors
    /// Which one cannot, and what to do.
    async fn check_readers(&self) -> Result<(), String> {
        let others = self.meta.other_nodes();
        let asked = others.iter().map(|node| self.consensus.ask(*node, Request::Reads.encode(), ASK_TIMEOUT));
        for (node, answer) in others.iter().zip(join_all(asked).await) {
            match reads(answer, NEWEST_FOR_APPS) {
                Ok(true) => {}
                Err(_) if self.has_apps() => {}
                Ok(false) => {
                    return Err(format!(
                        "{node} runs a version of roomkeeper that cannot read rooms with apps, and would stop: install \
                         the present version there, then deploy again"
                    ));
                }
                Err(_) => {
                    return Err(format!(
                        "{node} does not answer, and may run a version of roomkeeper that cannot read rooms with apps: \
                         start it before the first app is deployed, or `roomkeeper node remove {} --force` if it never \
                         comes back",
                        node.0
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that a node that wants to join can read what there is. Returns why it has to ask again.
    ///
    /// # Errors
    /// It cannot read it.
    pub(crate) async fn check_newcomer(&self, peer: &str) -> Result<Option<Answer>, String> {
        let ask = |request: Request| ask_address(peer, &self.credentials, request.encode(), ASK_TIMEOUT);
        let has_proofs = !self.deployed.proof_keys.borrow().is_empty();
        let needed = if has_proofs { NEWEST_COMMAND } else { NEWEST_FOR_APPS };
        let has_new_rooms = self.has_apps() || has_proofs;
        let mut can_read = if has_new_rooms { reads(ask(Request::Reads).await, needed) } else { Ok(true) };
        let questions = [
            (!self.deployed.secrets.borrow().is_empty(), Request::ReadsSecrets),
            (self.has_revocations(), Request::ReadsRevocations),
            (!self.deployed.certificates.borrow().are_unused(), Request::ReadsCertificates),
        ];
        for (_, question) in questions.into_iter().filter(|(matters, _)| *matters) {
            if matches!(can_read, Ok(true)) {
                can_read = says_yes_itself(ask(question).await);
            }
        }
        match can_read {
            Ok(true) => Ok(None),
            Err(silent @ (PeerError::Unreachable(..) | PeerError::Timeout(..))) => {
                Ok(Some(Answer::Later(silent.to_string())))
            }
            // An older version says that it is joining.
            _ => Err("this cluster has something that your version of roomkeeper cannot read, such as apps, revoked tokens or certificates: \
                      install the version that the other nodes have"
                .to_owned()),
        }
    }
}

/// Whether a node that was asked [`Request::ReadsSecrets`] or the like said that it can.
pub(crate) fn says_yes(answer: &Result<Bytes, PeerError>) -> bool {
    answer.as_ref().is_ok_and(|answer| matches!(Answer::decode(answer), Ok(Answer::Done)))
}

/// Whether a node that was asked [`Request::Reads`] said that it can read all that this version writes.
pub(crate) fn can_read(answer: &Result<Bytes, PeerError>) -> bool {
    let newest = answer.as_ref().ok().and_then(|answer| Answer::decode(answer).ok());
    matches!(newest, Some(Answer::Reads(newest)) if newest >= NEWEST_COMMAND)
}

/// The same for one that wants to join, and may be silent for a moment.
///
/// # Errors
/// It did not answer.
fn says_yes_itself(answer: Result<Bytes, PeerError>) -> Result<bool, PeerError> {
    match answer {
        Err(silent @ (PeerError::Unreachable(..) | PeerError::Timeout(..))) => Err(silent),
        answer => Ok(says_yes(&answer)),
    }
}

/// Whether a node that was asked [`Request::Reads`] can read up to this number.
///
/// # Errors
/// It did not say.
fn reads(answer: Result<Bytes, PeerError>, needed: u8) -> Result<bool, PeerError> {
    match answer.map(|answer| Answer::decode(&answer)) {
        Ok(Ok(Answer::Reads(newest))) => Ok(newest >= needed),
        Ok(Ok(Answer::Later(why))) => Err(PeerError::Refused("it".to_owned(), why)),
        // A version that does not know the question.
        Ok(_) | Err(PeerError::Refused(..)) => Ok(false),
        Err(silent) => Err(silent),
    }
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
        assert!(deployed(1, 1).unwrap_err().contains("nothing older than the code of clock v1"));
        assert_eq!(deployed(2, 2), Ok(1));
        assert_eq!(deployed(3, 3), Ok(2));
        assert_eq!(deployed(4, 2), Ok(1));
        assert!(deployed(5, 1).is_err());
        assert_eq!(deployed(6, 6), Ok(5));
        // Removed: the code that ran before.
        assert_eq!(deployed(7, 0), Ok(6));
        assert!(before_the_present(&app, &BTreeMap::new()).unwrap_err().contains("no app clock"));
    }

    #[test]
    fn node_that_does_not_know_the_question_is_too_old() {
        let name = || "n2".to_owned();
        assert_eq!(reads(Ok(Answer::Reads(NEWEST_COMMAND).encode()), NEWEST_COMMAND).ok(), Some(true));
        assert_eq!(reads(Ok(Answer::Reads(NEWEST_COMMAND - 1).encode()), NEWEST_COMMAND).ok(), Some(false));
        assert!(can_read(&Ok(Answer::Reads(NEWEST_COMMAND).encode())));
        assert!(!can_read(&Ok(Answer::Reads(NEWEST_COMMAND - 1).encode())));
        assert_eq!(
            reads(Err(PeerError::Refused(name(), "unreadable message".into())), NEWEST_COMMAND).ok(),
            Some(false)
        );
        assert!(reads(Err(PeerError::Unreachable(name(), "refused".into())), NEWEST_COMMAND).is_err());
        assert!(reads(Ok(Answer::Later("it starts".into()).encode()), NEWEST_COMMAND).is_err());
    }
}
