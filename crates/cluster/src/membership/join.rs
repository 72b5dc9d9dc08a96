//! Requests that a node sends to seed addresses before it runs. A new node joins and gets its identity. A restarting node
//! learns whether it is still a member.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roomkeeper_consensus::{PeerError, ask_address};
use roomkeeper_meta::{Format, Joined, Refusal};
use roomkeeper_net::Credentials;
use roomkeeper_types::{ClusterId, NodeId, ReplicaId};
use tokio::time::Instant;

use crate::backoff::{PATIENT_BACKOFF, QUICK_BACKOFF};
use crate::error::StartError;
use crate::membership::releases::{OLDEST_SERVED, check_releases, read_version};
use crate::peer::message::{Answer, JoinRequest, Request};
use crate::peer::payload::Version;

/// The most redirects to follow from a seed to meta's leader, which may change meanwhile.
const HOPS_MAX: usize = 4;
/// Longer than the leader takes to dial this node back and to commit.
const JOIN_ATTEMPT: Duration = Duration::from_secs(5);
const WHO_TIMEOUT: Duration = Duration::from_secs(1);
/// The answer of a node without an identity. The first of the initial peers compares it, so it must not change.
pub(crate) const JOINING: &str = "this node is joining a cluster itself";

/// The nodes to ask, and the credentials for them.
pub(crate) struct Seeds<'a> {
    /// Peer addresses.
    pub(crate) addresses: &'a [String],
    /// This node's peer address, which is skipped among the seeds.
    pub(crate) own: &'a str,
    pub(crate) credentials: &'a Credentials,
}

/// The cluster's answer to an accepted join.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) joined: Joined,
    /// The cluster's storage format.
    pub(crate) format: Format,
    /// The other nodes' peer addresses.
    pub(crate) peers: Vec<(NodeId, String)>,
}

/// A restarting node's membership, according to the other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Membership {
    /// No node reported a change.
    Unchanged,
    /// The node's replica of meta was lost, or its group was given up. The replica `meta` replaces it.
    Renewed { meta: ReplicaId, peers: Vec<(NodeId, String)> },
    /// The node was removed from the cluster.
    Removed,
}

impl Membership {
    fn weight(&self) -> ReplicaId {
        match self {
            Self::Unchanged => ReplicaId(0),
            Self::Renewed { meta, .. } => *meta,
            Self::Removed => ReplicaId(u64::MAX),
        }
    }
}

/// Why an attempt failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Setback {
    /// A later attempt may succeed.
    #[error("{0}")]
    Later(String),
    /// No later attempt will succeed.
    #[error("{0}")]
    Never(String),
}

impl Seeds<'_> {
    fn others(&self) -> impl Iterator<Item = &str> {
        self.addresses.iter().map(String::as_str).filter(|address| *address != self.own)
    }

    /// Asks the seeds repeatedly until the cluster admits this node, for at most `within`. With a `client_url`, another node first
    /// checks that this URL leads to this process.
    ///
    /// # Errors
    /// [`StartError::JoinRefused`], [`StartError::TooOld`], [`StartError::PeerTooOld`] or [`StartError::JoinTimeout`].
    pub(crate) async fn join(
        &self,
        mut request: JoinRequest,
        client_url: Option<&str>,
        within: Duration,
    ) -> Result<Grant, StartError> {
        let begun = Instant::now();
        let mut backoff = QUICK_BACKOFF;
        let mut last = String::new();
        while begun.elapsed() < within {
            let format = request.format;
            let why = match self.ask_to_advertise(client_url, &Request::Join(request.clone()).encode()).await
            {
                Ok(Answer::Granted { joined, peers }) => return Ok(Grant { joined, format, peers }),
                Ok(Answer::Refused(Refusal::Format { cluster, .. })) if cluster < OLDEST_SERVED => {
                    format!("the cluster still has format {cluster}")
                }
                Ok(Answer::Refused(Refusal::Format { cluster, .. })) if cluster != format => {
                    cluster.check("the cluster")?;
                    request.format = cluster;
                    continue;
                }
                Ok(Answer::Removed) => {
                    let why = "it shows the certificate of a node that was removed: give it another one, with a new key";
                    return Err(StartError::JoinRefused(why.to_owned()));
                }
                Ok(_) => {
                    return Err(StartError::JoinRefused(
                        "meta's leader sent an unexpected answer".to_owned(),
                    ));
                }
                Err(Setback::Never(why)) => return Err(StartError::JoinRefused(why)),
                Err(Setback::Later(why)) => why,
            };
            if why != last {
                check_releases(&self.versions(BTreeSet::new()).await)?;
                tracing::warn!(reason = why, "not admitted to the cluster yet");
                last = why;
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
        Err(StartError::JoinTimeout { waited: within, last })
    }

    /// Sends a request to meta's leader, trying each seed in turn until one leads there.
    async fn ask_leader(&self, request: &Bytes) -> Result<Answer, Setback> {
        let mut reasons = Vec::new();
        for seed in self.others() {
            match self.follow(seed, request).await {
                Err(Setback::Later(why)) => reasons.push(format!("{seed}: {why}")),
                settled => return settled,
            }
        }
        if reasons.is_empty() {
            let own = self.own;
            reasons.push(format!(
                "{own}, the address that this node advertises (advertise.peer), is the only seed"
            ));
        }
        // Report every seed's reason: a seed that is still joining has no useful one.
        Err(Setback::Later(reasons.join("; ")))
    }

    /// Sends meta's leader a request that advertises this node to clients, after checking that `client_url` leads here.
    async fn ask_to_advertise(&self, client_url: Option<&str>, request: &Bytes) -> Result<Answer, Setback> {
        if let Some(url) = client_url {
            self.check_client_url(url).await?;
        }
        self.ask_leader(request).await
    }

    /// Has another node check whether clients reach this process by a URL.
    pub(crate) async fn check_client_url(&self, url: &str) -> Result<(), Setback> {
        let request = Request::Visit(url.to_owned()).encode();
        let mut asked = Ok(());
        for seed in self.others() {
            asked = match self.ask(seed, request.clone(), JOIN_ATTEMPT).await {
                Ok(Answer::Visited(met)) => return met.check(url).map_err(Setback::Later),
                Ok(Answer::Later(why)) | Err(Setback::Later(why)) => {
                    Err(Setback::Later(format!("{seed}: {why}")))
                }
                Ok(_) | Err(Setback::Never(_)) => return Ok(()),
            };
        }
        asked
    }

    /// Sends a request to a seed, and follows its redirects to meta's leader.
    async fn follow(&self, seed: &str, request: &Bytes) -> Result<Answer, Setback> {
        let mut address = seed.to_owned();
        for _ in 0..HOPS_MAX {
            match self.ask(&address, request.clone(), JOIN_ATTEMPT).await? {
                // Nodes are started together, so the seed may be about to found the cluster.
                Answer::Refused(Refusal::NotFounded) => {
                    return Err(Setback::Later(Refusal::NotFounded.to_string()));
                }
                answer @ Answer::Refused(Refusal::Format { .. }) => return Ok(answer),
                Answer::Refused(refusal) => return Err(Setback::Never(refusal.to_string())),
                Answer::NotLeader { address: Some(leader), .. } if leader != self.own => address = leader,
                Answer::NotLeader { .. } => return Err(Setback::Later("meta has no leader".to_owned())),
                Answer::Later(why) => return Err(Setback::Later(why)),
                answer => return Ok(answer),
            }
        }
        Err(Setback::Later(format!("still not at meta's leader after {HOPS_MAX} hops")))
    }

    /// The cluster of each seed that answers now.
    pub(crate) async fn clusters(&self) -> Vec<ClusterId> {
        let who = Request::WhoAreYou.encode();
        let answers = join_all(self.others().map(|seed| self.ask(seed, who.clone(), WHO_TIMEOUT))).await;
        let cluster = |answer| match answer {
            Ok(Answer::Me { cluster, .. }) => Some(cluster),
            _ => None,
        };
        answers.into_iter().filter_map(cluster).collect()
    }

    /// Returns true once all seeds are waiting to join a cluster, and false as soon as one is a member.
    pub(crate) async fn are_all_empty(&self, within: Duration) -> Result<bool, StartError> {
        let begun = Instant::now();
        let mut backoff = PATIENT_BACKOFF;
        let who = Request::WhoAreYou.encode();
        loop {
            let answers = join_all(self.others().map(|seed| self.ask(seed, who.clone(), JOIN_ATTEMPT))).await;
            let mut unknown = Vec::new();
            for (seed, answer) in self.others().zip(answers) {
                match answer {
                    Ok(Answer::Me { .. }) => return Ok(false),
                    Ok(Answer::Later(why)) if why == JOINING => {}
                    Ok(_) => unknown.push(format!("{seed} is starting")),
                    Err(why) => unknown.push(format!("{seed}: {why}")),
                }
            }
            if unknown.is_empty() {
                return Ok(true);
            }
            let reason = unknown.join("; ");
            tracing::info!(reason, "waiting for the other initial peers");
            if begun.elapsed() > within {
                let last = format!("all of cluster.initial_peers must answer first: {reason}");
                return Err(StartError::FoundingTimeout { waited: within, last });
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Asks the seeds and these addresses whether the node was removed, or its replica of meta replaced.
    pub(crate) async fn membership(
        &self,
        node: NodeId,
        meta: ReplicaId,
        mut addresses: BTreeSet<String>,
    ) -> Membership {
        addresses.extend(self.others().map(str::to_owned));
        addresses.remove(self.own);
        let request = Request::AmIIn { node, meta }.encode();
        let asked = addresses.iter().map(|address| self.ask(address, request.clone(), WHO_TIMEOUT));
        let said = join_all(asked).await.into_iter().filter_map(|answer| match answer {
            Ok(Answer::Removed) => Some(Membership::Removed),
            Ok(Answer::Renewed { meta: renewed, peers }) if renewed > meta => {
                Some(Membership::Renewed { meta: renewed, peers })
            }
            _ => None,
        });
        // The answer with the newest replica is the most recent; a removal is final.
        said.max_by_key(Membership::weight).unwrap_or(Membership::Unchanged)
    }

    /// The version of each seed and each of these addresses that answers now.
    pub(crate) async fn versions(&self, mut addresses: BTreeSet<String>) -> Vec<(String, Version)> {
        addresses.extend(self.others().map(str::to_owned));
        addresses.remove(self.own);
        let ask = async |address: String| {
            let answer =
                ask_address(&address, self.credentials, Request::Version.encode(), WHO_TIMEOUT).await;
            Some((address, read_version(answer)?))
        };
        join_all(addresses.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// The node that answers at this node's own address, if one does.
    pub(crate) async fn who_is_at_own(&self) -> Option<(ClusterId, NodeId)> {
        match self.ask(self.own, Request::WhoAreYou.encode(), WHO_TIMEOUT).await {
            Ok(Answer::Me { cluster, node }) => Some((cluster, node)),
            _ => None,
        }
    }

    async fn ask(&self, address: &str, request: Bytes, timeout: Duration) -> Result<Answer, Setback> {
        let answer = ask_address(address, self.credentials, request, timeout).await;
        let answer = answer.map_err(|error| match error {
            PeerError::Refused(..) => Setback::Never(error.to_string()),
            PeerError::Unreachable(..) | PeerError::Timeout(..) => Setback::Later(error.to_string()),
        })?;
        Answer::decode(&answer)
            .map_err(|error| Setback::Never(format!("{address} sent an unreadable answer: {error}")))
    }
}
