//! Determines a node's identity at startup: from its data directory, or by founding or joining a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::{PeerHandler, answer_non_members};
use roomkeeper_datadir::DataDir;
use roomkeeper_meta::{
    FORMAT, FOUNDER, FOUNDER_META, Format, Founding, JoinNonce, NodeSpec, RelayKey, StoredIdentity,
};
use roomkeeper_net::Credentials;
use roomkeeper_types::{ClusterId, NodeId};
use tokio::net::TcpListener;

use crate::config::{NodeConfig, Start};
use crate::error::StartError;
use crate::membership::addresses::{find_as_non_member, unreached};
use crate::membership::contacts::Contacts;
use crate::membership::founding::check_no_cluster_calls;
use crate::membership::join::{JOINING, Membership, Seeds};
use crate::membership::releases::{OLDEST_SERVED, check_releases};
use crate::membership::url_check::{URL_TIMEOUT, check_founder, visit};
use crate::peer::message::{Answer, JoinRequest, Request};

/// How often a node asks the others whether its replica of meta is still the one that they know.
const RECOVERY_POLL: Duration = Duration::from_secs(5);

impl NodeConfig {
    pub(crate) fn spec(&self) -> NodeSpec {
        let advertise = self.advertise.clone();
        NodeSpec {
            peer: advertise.peer,
            client_url: advertise.client_url,
            admin: advertise.admin,
            zone: self.zone.clone(),
            weight: self.weight,
        }
    }

    /// The URL at which clients must reach this node before it is advertised, unless the operator says otherwise.
    fn checked_client_url(&self) -> Option<&str> {
        self.advertise.check_client.then_some(self.advertise.client_url.as_str())
    }

    /// Whether no cluster exists yet, because every seed says that it waits to join one. `false` as soon as one is a member.
    ///
    /// # Errors
    /// [`StartError::FoundingTimeout`]: a seed stays silent, and may have a cluster's data.
    pub async fn are_all_seeds_empty(&self) -> Result<bool, StartError> {
        self.seeds(&self.credentials()).are_all_empty(self.tuning.join_timeout).await
    }

    /// Where to ask for the others, and how.
    pub(crate) fn seeds<'a>(&'a self, credentials: &'a Credentials) -> Seeds<'a> {
        let addresses = match &self.start {
            Start::Join { seeds } => seeds.as_slice(),
            Start::Existing | Start::Bootstrap { .. } => &[],
        };
        Seeds { addresses, own: &self.advertise.peer, credentials }
    }
}

/// Checks that this node may found a cluster.
pub(crate) async fn check_founding(config: &NodeConfig, listener: &TcpListener) -> Result<(), StartError> {
    if let Some(url) = config.checked_client_url() {
        let roots = &config.encryption.roots;
        check_founder(url, &config.advertise.peer, roots).await.map_err(StartError::ClientUrl)?;
    }
    check_no_cluster_calls(listener, config.credentials(), config.tuning.bootstrap_wait).await
}

/// Who this node is: from disk if it says so, else as the configuration wants.
pub(crate) async fn settle_identity(
    config: &NodeConfig,
    dir: &DataDir,
    stored: Option<StoredIdentity>,
    listener: &TcpListener,
) -> Result<StoredIdentity, StartError> {
    let credentials = config.credentials();
    if let Some(identity) = stored {
        let other =
            config.seeds(&credentials).clusters().await.into_iter().find(|seed| *seed != identity.cluster);
        return match other {
            Some(expected) => Err(StartError::DataDirOfAnotherCluster { found: identity.cluster, expected }),
            None => Ok(identity),
        };
    }
    // The identity is made before the first replica: without it they were somebody else's.
    if !dir.is_unused()? {
        return Err(StartError::IdentityLost { path: dir.path().to_owned() });
    }
    let identity = match config.start {
        Start::Existing => return Err(StartError::NoIdentity { path: dir.path().to_owned() }),
        Start::Bootstrap { shards, replicas, initial_nodes } => {
            check_founding(config, listener).await?;
            StoredIdentity {
                cluster: ClusterId::generate(),
                node: FOUNDER,
                format: FORMAT,
                shards,
                relay_key: RelayKey::draw(),
                meta_replica: FOUNDER_META,
                founding: Some(Founding { replicas, initial_nodes }),
                surviving: None,
                peers: Vec::new(),
            }
        }
        Start::Join { .. } => {
            let nonce = JoinNonce::load_or_draw(dir.path())?;
            let request = JoinRequest { nonce, format: FORMAT, node: config.spec() };
            let seeds = config.seeds(&credentials);
            let joining = Joining { nonce, credentials: credentials.clone() };
            let grant = tokio::select! {
                grant = seeds.join(request, config.checked_client_url(), config.tuning.join_timeout) => grant?,
                // Before this node is admitted, it is dialled back.
                error = answer_until_failure(listener, credentials.clone(), Arc::new(joining)) => return Err(error),
            };
            StoredIdentity {
                cluster: grant.joined.cluster,
                node: grant.joined.node,
                format: grant.format,
                shards: grant.joined.shards,
                relay_key: grant.joined.relay_key,
                meta_replica: grant.joined.meta_replica,
                founding: None,
                surviving: None,
                peers: grant.peers,
            }
        }
    };
    identity.save(dir.path())?;
    if identity.format > dir.format() {
        dir.mark(identity.format)
            .map_err(|source| StartError::DataDir { path: dir.path().to_owned(), source })?;
    }
    Ok(identity)
}

async fn answer_until_failure(
    listener: &TcpListener,
    credentials: Credentials,
    handler: Arc<dyn PeerHandler>,
) -> StartError {
    let answered = answer_non_members(listener, credentials, handler).await;
    let why = answered.map_or_else(|error| error.to_string(), |()| "closed".to_owned());
    StartError::PeerPort(std::io::Error::other(why))
}

/// Answers while this node questions the others. Nodes that start together would otherwise wait for each other's timeouts.
pub(crate) async fn answer_while_starting(
    listener: &TcpListener,
    credentials: Credentials,
    cluster: ClusterId,
    node: NodeId,
) -> StartError {
    answer_until_failure(listener, credentials, Arc::new(Starting { cluster, node })).await
}

/// Answers for a node that knows only its identity.
struct Starting {
    cluster: ClusterId,
    node: NodeId,
}

impl PeerHandler for Starting {
    fn handle(&self, _: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let answer = match Request::decode(&body) {
            // Without this answer, a recovery could take the node for lost.
            Ok(Request::WhoAreYou) => Answer::Me { cluster: self.cluster, node: self.node },
            Ok(_) | Err(_) => Answer::Later("the node is starting".to_owned()),
        };
        Box::pin(async move { Ok(answer.encode()) })
    }

    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

/// Answers for a node that has no identity yet.
struct Joining {
    nonce: JoinNonce,
    credentials: Credentials,
}

impl PeerHandler for Joining {
    fn handle(&self, _: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let (nonce, credentials) = (self.nonce, self.credentials.clone());
        Box::pin(async move {
            let answer = match Request::decode(&body) {
                Ok(Request::AreYou(asked)) if asked == nonce => Answer::Done,
                Ok(Request::Introduce { cluster, node, address }) => {
                    match find_as_non_member((cluster, node), &address, &credentials).await {
                        Ok(()) => Answer::Peers(Vec::new()),
                        Err(why) => Answer::Unreached(unreached("the joining node", node, &address, why)),
                    }
                }
                Ok(_) | Err(_) => Answer::Later(JOINING.to_owned()),
            };
            Ok(answer.encode())
        })
    }

    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

impl Contacts {
    /// Checks that clients reach this node by the URL that it advertises: by another node, if one is heard.
    ///
    /// # Errors
    /// What is wrong, for the operator.
    pub(crate) async fn check_client_url(&self) -> Result<(), String> {
        let url = &self.spec.client_url;
        if !self.checks_client_url {
            return Ok(());
        }
        let others = self.meta.other_nodes().into_iter().filter(|node| self.pings.is_alive(*node));
        let addresses: Vec<String> = others.filter_map(|node| self.address(node)).collect();
        if addresses.is_empty() {
            return visit(url, &self.roots, URL_TIMEOUT).await.check(url);
        }
        let seeds = Seeds { addresses: &addresses, own: &self.spec.peer, credentials: &self.credentials };
        seeds.check_client_url(url).await.map_err(|setback| setback.to_string())
    }

    /// Changes what the directory says of this node.
    pub(crate) async fn update_identity(
        self: &Arc<Self>,
        change: impl FnOnce(&mut StoredIdentity) + Send + 'static,
    ) -> Result<(), StartError> {
        let contacts = self.clone();
        let update = move || {
            let mut stored = contacts.stored.lock();
            let mut next = stored.clone();
            change(&mut next);
            if next != *stored {
                next.save(contacts.dir.path())?;
                *stored = next;
            }
            Ok(())
        };
        tokio::task::spawn_blocking(update).await.unwrap_or_else(|error| {
            let source = std::io::Error::other(error);
            Err(StartError::DataDir { path: self.dir.path().to_owned(), source })
        })
    }
}

/// Keeps the other nodes' addresses where they are found also without any database.
pub(crate) async fn keep_addresses(contacts: Arc<Contacts>) {
    let mut states = contacts.meta.states();
    loop {
        let state = states.borrow_and_update().clone();
        if !state.nodes.is_empty() {
            let peers = state.peers();
            if let Err(error) = contacts.update_identity(|identity| identity.peers = peers).await {
                tracing::warn!(%error, "addresses of other nodes are not kept");
            }
        }
        if states.changed().await.is_err() {
            return;
        }
    }
}

fn other_addresses(identity: &StoredIdentity) -> BTreeSet<String> {
    let others = identity.peers.iter().filter(|(node, _)| *node != identity.node);
    others.map(|(_, address)| address.clone()).collect()
}

/// Refuses to start beside a release that is too old. Call it before the databases are opened, because opening rewrites their files.
pub(crate) async fn check_peers(config: &NodeConfig) -> Result<(), StartError> {
    let path = &config.data_dir;
    match (Format::of_directory(path), StoredIdentity::load(path)) {
        (Ok(format), Ok(Some(identity))) if format < OLDEST_SERVED => {
            check_releases(&config.seeds(&config.credentials()).versions(other_addresses(&identity)).await)
        }
        // Opening the directory reports the errors.
        _ => Ok(()),
    }
}

/// What the others say of this node before it starts. One that was removed, or is too old, stays out. One whose replica of meta is of a
/// group that was given up takes part with another one. While nobody answers, the cluster may be about to start again.
pub(crate) async fn check_membership(
    config: &NodeConfig,
    dir: &DataDir,
    mut identity: StoredIdentity,
) -> Result<StoredIdentity, StartError> {
    let addresses = other_addresses(&identity);
    let credentials = config.credentials();
    let seeds = config.seeds(&credentials);
    let membership = seeds.membership(identity.node, identity.meta_replica, addresses.clone());
    let (membership, versions) = tokio::join!(membership, seeds.versions(addresses));
    let format = versions.iter().map(|(_, version)| Format(version.format)).max();
    format.map_or(Ok(()), |format| format.check("the cluster"))?;
    match membership {
        Membership::Removed => return Err(StartError::Removed(identity.node)),
        Membership::Renewed { meta, peers } if identity.surviving.is_none() => {
            tracing::warn!(replica = %meta, "meta was recovered without this node: it takes part with a new replica");
            (identity.meta_replica, identity.peers) = (meta, peers);
            identity.save(dir.path())?;
        }
        Membership::Renewed { .. } | Membership::Unchanged => {}
    }
    Ok(identity)
}

/// A node that runs while meta is recovered from another node's copy has to start again to take part.
pub(crate) async fn follow_recovery(contacts: Arc<Contacts>) {
    loop {
        tokio::time::sleep(RECOVERY_POLL).await;
        let Some(replica) = contacts.meta.group().map(|group| group.replica()) else { continue };
        let question = Request::AmIIn { node: contacts.me, meta: replica }.encode();
        // Whom this replica takes for meta's leader may lead another group by now, so that it is no sign of health.
        for node in contacts.meta.other_nodes().into_iter().filter(|node| contacts.pings.is_alive(*node)) {
            let answer = contacts.consensus.ask(node, question.clone(), contacts.tuning.answer_timeout).await;
            if let Ok(Ok(Answer::Renewed { meta, .. })) = answer.map(|answer| Answer::decode(&answer))
                && meta > replica
            {
                let why = "meta was recovered from another node's copy: start this node again to take part";
                return contacts.failure.report(why.to_owned());
            }
        }
    }
}
