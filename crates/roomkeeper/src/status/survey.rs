//! Finds the cluster's nodes and asks each for its view.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures::future::{join_all, join3};
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_client::types::{ClusterId, NodeId, Transfer};
use roomkeeper_client::{
    Client, ClientConfig, ClusterMap, Error, NodeEntry, NodeVersion, ShardMove, ShardUsage, Survival,
};
use tokio::time::{Instant, sleep};

use super::Picture;
use crate::cli::ConnectArgs;

/// Longest wait for one node's answer: a node that takes longer does not answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// A fault that looks like a handover is reported once it has lasted this long.
const HANDOVER_MAX: Duration = Duration::from_secs(2);
/// The pause between two surveys meanwhile.
const HANDOVER_PAUSE: Duration = Duration::from_millis(100);

/// What one node said, or that it said nothing.
#[derive(Debug, Clone)]
pub(crate) struct View {
    /// The node, as the map that led to it names it.
    pub(super) node: NodeEntry,
    /// The cluster as it sees it, or why it did not answer.
    pub(super) map: Result<ClusterMap, String>,
    /// Whether it says it is ready, or what it says instead. Only of a node that answers.
    pub(super) ready: Result<(), String>,
    /// Whether it says that the cluster waits for its initial nodes.
    pub(super) awaits_nodes: bool,
    /// Whether this command has no secure connection to it. `map` says why.
    pub(super) is_insecure: bool,
    /// What it runs. `None`: it did not say.
    pub(super) version: Option<NodeVersion>,
    /// The replicas that catch up with it.
    pub(super) transfers: Vec<Transfer>,
    /// The moves for load or disk space that it knows of.
    pub(super) moves: Vec<ShardMove>,
    /// The shards' load and size, as their owners have told it.
    pub(super) shard_usage: Vec<ShardUsage>,
    /// What it says that the cluster would survive.
    pub(super) survival: Option<Survival>,
    /// Whether it asks clients for a token. `None`: it did not say.
    pub(super) asks_for_token: Option<bool>,
    /// Why it is not reached at its own URL from here, if another node had to ask it.
    pub(super) detour: Option<String>,
    /// The cluster of the node that answers at its URL, if that is another cluster.
    pub(super) other_cluster: Option<ClusterId>,
}

impl View {
    /// The node's admin address, if neither it nor another node with that address has answered.
    pub(crate) fn admin_if_silent(&self, all: &[Self]) -> Option<String> {
        let answers = all.iter().any(|view| view.node.admin == self.node.admin && view.map.is_ok());
        self.node.admin.clone().filter(|_| !answers)
    }
}

/// Finds the nodes through whichever one answers, and asks each.
///
/// # Errors
/// Nobody answers, or no node's certificate is trusted here: then the nodes may be fine, and this command lacks their authority.
pub(crate) async fn ask_everyone(connect: &ConnectArgs) -> Result<Vec<View>, Error> {
    outwait_handovers(async || ask_once(connect).await).await
}

/// Repeats the survey while it may have met a handover, which is no outage.
pub(super) async fn outwait_handovers(
    mut survey: impl AsyncFnMut() -> Result<Vec<View>, Error>,
) -> Result<Vec<View>, Error> {
    let deadline = Instant::now() + HANDOVER_MAX;
    loop {
        let views = survey().await?;
        if Instant::now() >= deadline || !Picture::of(&views).may_show_handover() {
            return Ok(views);
        }
        sleep(HANDOVER_PAUSE).await;
    }
}

async fn ask_once(connect: &ConnectArgs) -> Result<Vec<View>, Error> {
    let first = connect.map().await?;
    let client = Client::new(ClientConfig {
        connect_timeout: PROBE_TIMEOUT,
        handshake_timeout: PROBE_TIMEOUT,
        ..connect.config()
    })?;
    let urls = &client.config().urls;
    let reports = join_all(urls.iter().map(|url| client.report_of(url, None))).await;
    let named: Vec<_> =
        urls.iter().zip(reports).filter_map(|(url, report)| Some((url.as_str(), report.ok()?.map))).collect();
    let first = displaced_cluster(&named).cloned().unwrap_or(first);
    let cluster = first.cluster;
    let entry = named.iter().find(|(_, map)| map.cluster == cluster).map(|(url, _)| *url);
    let nodes = known_nodes(named, first);
    let ask_somehow = async |node: &NodeEntry| {
        let direct = ask(&client, cluster, node).await;
        // Behind a shared URL, each of the direct requests may have met another node.
        let is_shared = nodes.iter().any(|other| other.node != node.node && other.url == node.url);
        let detour = match &direct.0.map {
            _ if direct.0.other_cluster.is_some() => return direct,
            _ if is_shared => "other nodes advertise the same URL".to_owned(),
            Ok(_) => return direct,
            Err(why) => why.clone(),
        };
        let Some(entry) = entry else { return direct };
        match client.report_of(entry, Some(node.node)).await {
            Ok(report) if report.map.node == Some(node.node) && report.map.cluster == cluster => {
                let awaits_nodes = report.awaits_nodes;
                let (map, ready) = (Ok(report.map), report.not_ready.map_or(Ok(()), Err));
                (
                    View {
                        map,
                        ready,
                        awaits_nodes,
                        version: report.version,
                        transfers: report.transfers,
                        moves: report.moves,
                        shard_usage: report.shard_usage,
                        survival: report.survival,
                        detour: Some(detour),
                        ..direct.0
                    },
                    None,
                )
            }
            Err(error) if is_shared && direct.0.map.is_err() => {
                (View { map: Err(reason(&error)), ..direct.0 }, direct.1)
            }
            _ => direct,
        }
    };
    let asked = join_all(nodes.iter().map(ask_somehow)).await;
    let (views, distrust): (Vec<View>, Vec<Option<Error>>) = asked.into_iter().unzip();
    match distrust.into_iter().collect::<Option<Vec<Error>>>().and_then(|all| all.into_iter().next()) {
        Some(error) => Err(error),
        None => Ok(views),
    }
}

/// The map of a cluster at one of whose URLs another cluster answers. It is the older one, whichever node answered first.
fn displaced_cluster<'m>(named: &'m [(&str, ClusterMap)]) -> Option<&'m ClusterMap> {
    named.iter().map(|(_, map)| map).find(|map| {
        let others = named.iter().filter(|(_, other)| other.cluster != map.cluster);
        others
            .flat_map(|(_, other)| &other.nodes)
            .any(|other| map.nodes.iter().any(|node| node.url == other.url && !node.alive))
    })
}

/// The nodes by the maps of those that were named on the command line, else by the `first` that answered. What nodes say that
/// hear a majority of meta is newer than what others say. Only nodes of the first one's cluster count.
fn known_nodes(mut named: Vec<(&str, ClusterMap)>, first: ClusterMap) -> Vec<NodeEntry> {
    named.retain(|(_, map)| map.cluster == first.cluster);
    let hears_meta = named.iter().any(|(_, map)| map.meta_leader.is_some());
    let mut nodes = BTreeMap::new();
    for (url, map) in named.into_iter().filter(|(_, map)| !hears_meta || map.meta_leader.is_some()) {
        nodes.extend(map.nodes.into_iter().map(|node| (node.node, node)));
        // A node that starts knows nobody, not even itself.
        if let Some(node) = map.node {
            nodes.entry(node).or_insert_with(|| starting_node(node, url));
        }
    }
    if nodes.is_empty() { first.nodes } else { nodes.into_values().collect() }
}

fn starting_node(node: NodeId, url: &str) -> NodeEntry {
    NodeEntry {
        node,
        url: url.to_owned(),
        peer: String::new(),
        admin: None,
        zone: None,
        weight: 0,
        state: roomkeeper_client::NodeState::Unknown,
        votes: false,
        alive: true,
        load: None,
    }
}

/// What the node says, and why it is not believed to be that node, if so.
async fn ask(client: &Client, cluster: ClusterId, node: &NodeEntry) -> (View, Option<Error>) {
    let stranger = client.with_token(None);
    let url = &node.url;
    let (report, ready, for_stranger) =
        join3(client.report_of(url, None), client.ready(url), stranger.report_of(url, None)).await;
    let version = report.as_ref().ok().and_then(|report| report.version.clone());
    let transfers = report.as_ref().map(|report| report.transfers.clone()).unwrap_or_default();
    let moves = report.as_ref().map(|report| report.moves.clone()).unwrap_or_default();
    let shard_usage = report.as_ref().map(|report| report.shard_usage.clone()).unwrap_or_default();
    let survival = report.as_ref().ok().and_then(|report| report.survival.clone());
    let awaits_nodes = report.as_ref().is_ok_and(|report| report.awaits_nodes);
    let map = report.map(|report| report.map);
    let distrust = map.as_ref().err().filter(|error| matches!(error, Error::Insecure { .. })).cloned();
    let view = View {
        node: node.clone(),
        other_cluster: map.as_ref().ok().map(|map| map.cluster).filter(|other| *other != cluster),
        map: map.map_err(|error| reason(&error)).and_then(|map| told_by((cluster, node.node), map)),
        awaits_nodes,
        is_insecure: distrust.is_some(),
        version,
        transfers,
        moves,
        shard_usage,
        survival,
        detour: None,
        ready: ready.map_err(|error| reason(&error)),
        asks_for_token: match for_stranger {
            Ok(_) => Some(false),
            Err(Error::Server(error)) if error.code == ErrorCode::Unauthorized => Some(true),
            Err(_) => None,
        },
    };
    (view, distrust)
}

/// The map, if it is this node's. Another one answers when it has replaced a dead node under its address, or when two
/// advertise the same URL.
fn told_by((cluster, node): (ClusterId, NodeId), map: ClusterMap) -> Result<ClusterMap, String> {
    match map.node {
        _ if map.cluster != cluster => Err(format!("a node of cluster {} answers at its URL", map.cluster)),
        Some(other) if other != node => Err(format!("{other} answers at its URL")),
        _ => Ok(map),
    }
}

/// The reason without the URL, which stands beside it.
fn reason(error: &Error) -> String {
    match error {
        Error::Unreachable { reason, .. } => reason.to_string(),
        Error::Refused { message, status, .. } if message.is_empty() => format!("HTTP {status}"),
        Error::Refused { message, .. } => message.clone(),
        Error::Server(error) => error.message.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_those_of_maps_whose_node_hears_meta_and_one_that_starts_is_listed_itself() {
        let map = |node, meta_leader, nodes: &[u32]| ClusterMap {
            warnings: vec![],
            cluster: ClusterId([7; 16]),
            node: Some(NodeId(node)),
            meta_leader,
            shards: vec![],
            nodes: nodes.iter().map(|node| starting_node(NodeId(*node), "http://known")).collect(),
        };
        let ids = |named: Vec<(&str, ClusterMap)>| -> Vec<u32> {
            let nodes = known_nodes(named, map(9, None, &[9]));
            nodes.iter().map(|node| node.node.0).collect()
        };
        let (cut_off, well) = (map(1, None, &[1, 2, 3]), map(2, Some(NodeId(2)), &[1, 2, 4]));
        assert_eq!(ids(vec![("http://a", cut_off.clone()), ("http://b", well)]), [1, 2, 4]);
        assert_eq!(ids(vec![("http://a", cut_off)]), [1, 2, 3]);
        assert_eq!(ids(vec![("http://a", map(5, None, &[]))]), [5]);
        assert_eq!(ids(vec![]), [9]);
    }

    #[test]
    fn map_of_the_node_that_took_a_dead_ones_address_is_not_the_dead_ones() {
        let map = |node| ClusterMap {
            warnings: vec![],
            cluster: ClusterId([7; 16]),
            node,
            meta_leader: None,
            shards: vec![],
            nodes: vec![],
        };
        assert_eq!(
            told_by((map(None).cluster, NodeId(3)), map(Some(NodeId(5)))),
            Err("n5 answers at its URL".to_owned())
        );
        assert!(told_by((map(None).cluster, NodeId(3)), map(Some(NodeId(3)))).is_ok());
    }
}
