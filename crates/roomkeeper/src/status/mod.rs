//! `roomkeeper status`: what the cluster's nodes say of themselves and of each other, put together.
//!
//! Every node is asked, since no single one knows the truth during a failover: a node may not answer, two
//! may name different owners. [`picture`] judges what they say.

mod picture;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use futures::future::{join_all, join3};
pub(crate) use picture::{NodeState, Picture};
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_client::types::{ClusterId, NodeId};
use roomkeeper_client::{Client, ClientConfig, ClusterMap, Error, NodeEntry, NodeVersion};
use serde_json::json;

use self::picture::{Problem, ShardState};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};

/// Flags of `status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// Show every shard, not only those with something to say
    #[arg(long)]
    shards: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// Prints the cluster's state. Exit code 0: healthy, 1: degraded or down; 2, as an error: nobody answers.
pub(crate) async fn run(args: StatusArgs) -> Result<u8> {
    let views = match ask_everyone(&args.connect).await {
        Ok(views) => views,
        Err(error) => {
            if args.json {
                print::json(&json!({ "status": "unreachable", "error": error.to_string() }))?;
            }
            return Err(error.into());
        }
    };
    let picture = Picture::of(&views);
    if args.json {
        print::json(&picture)?
    } else {
        show(&picture, args.shards)
    }
    Ok(if picture.is_healthy() { FINE } else { NO })
}

/// Longest wait for one node's answer: a node that takes longer does not answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// What one node said, or that it said nothing.
#[derive(Debug, Clone)]
pub(crate) struct View {
    /// The node, as the map that led to it names it.
    pub(super) node: NodeEntry,
    /// The cluster as it sees it, or why it did not answer.
    pub(super) map: Result<ClusterMap, String>,
    /// Whether it says it is ready, or what it says instead. Only of a node that answers.
    pub(super) ready: Result<(), String>,
    /// What it runs. `None`: it did not say.
    pub(super) version: Option<NodeVersion>,
    /// Whether it asks clients for a token. `None`: it did not say.
    pub(super) asks_for_token: Option<bool>,
    /// Why it is not reached at its own URL from here, if another node had to ask it.
    pub(super) detour: Option<String>,
    /// The cluster of the node that answers at its URL, if that is another cluster.
    pub(super) other_cluster: Option<ClusterId>,
}

/// Finds the nodes through whichever one answers, and asks each.
///
/// # Errors
/// Nobody answers, or no node's certificate is trusted here: then the nodes may be fine, and this command lacks their authority.
pub(crate) async fn ask_everyone(connect: &ConnectArgs) -> Result<Vec<View>, Error> {
    let first = connect.map().await?;
    let client = Client::new(ClientConfig {
        connect_timeout: PATIENCE,
        handshake_timeout: PATIENCE,
        ..connect.config()
    })?;
    let urls = &client.config().urls;
    let maps = join_all(urls.iter().map(|url| client.cluster_map_of(url))).await;
    let named: Vec<_> =
        urls.iter().zip(maps).filter_map(|(url, map)| Some((url.as_str(), map.ok()?))).collect();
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
                let (map, ready) = (Ok(report.map), report.not_ready.map_or(Ok(()), Err));
                (View { map, ready, version: report.version, detour: Some(detour), ..direct.0 }, None)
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
        join3(client.report_of(url, None), client.ready(url), stranger.cluster_map_of(url)).await;
    let version = report.as_ref().ok().and_then(|report| report.version.clone());
    let map = report.map(|report| report.map);
    let distrust = map.as_ref().err().filter(|error| matches!(error, Error::Insecure { .. })).cloned();
    let view = View {
        node: node.clone(),
        other_cluster: map.as_ref().ok().map(|map| map.cluster).filter(|other| *other != cluster),
        map: map.map_err(|error| reason(&error)).and_then(|map| told_by((cluster, node.node), map)),
        version,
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

/// Prints nodes, and shards where there is something to say, or all.
fn show(picture: &Picture, all_shards: bool) {
    if let Some(cluster) = picture.cluster {
        println!("cluster {cluster}");
    }
    let mut nodes = print::table([
        "NODE",
        "URL",
        "VERSION",
        "ZONE",
        ">OWNS",
        ">REPLICAS",
        ">MSG/S",
        ">OUT/S",
        ">SUBS",
        "STATE",
    ]);
    let figure = |figure: Option<u64>| figure.map_or("-".to_owned(), print::number);
    for node in &picture.nodes {
        nodes.add_row([
            node.node.to_string(),
            node.url.clone(),
            node.version_text().to_owned(),
            node.zone.clone().unwrap_or_else(|| "-".to_owned()),
            node.owned.to_string(),
            node.replicas.to_string(),
            figure(node.load.map(|load| load.messages_per_s)),
            figure(node.load.map(|load| load.deliveries_per_s)),
            figure(node.load.map(|load| load.subscribers)),
            state(node),
        ]);
    }
    println!();
    print::show(&nodes);
    for node in &picture.nodes {
        node.warnings.iter().for_each(|warning| println!("\nWARNING: {}: {warning}", node.node));
    }
    for node in &picture.nodes {
        if let Some(why) = &node.detour {
            println!(
                "\n{} was asked through another node, as {} does not lead to it from here: {why}",
                node.node, node.url
            );
        }
    }
    if let Some(format) = picture.format_to_finish() {
        println!(
            "\nAll nodes read format {format}. `roomkeeper upgrade finish` switches to it, and ends the way back."
        );
    }
    if let Some(warning) = open_nodes(picture) {
        println!("\n{warning}");
    }

    let shown: Vec<&ShardState> =
        picture.shards.iter().filter(|shard| all_shards || says_more_than_the_nodes(shard)).collect();
    if !shown.is_empty() {
        let mut shards = print::table(["SHARD", "OWNER", ">EPOCH", "REPLICAS (LAG)", "STATE"]);
        for shard in shown {
            let owner = shard.owner.map_or("none".to_owned(), |owner| owner.to_string());
            let epoch = shard.epoch.get().to_string();
            shards.add_row([shard.shard.to_string(), owner, epoch, replicas(shard), words(shard)]);
        }
        println!();
        print::show(&shards);
    }
    println!();
    print::lines(&summary(picture));
}

/// A warning of nodes that take clients at their word.
fn open_nodes(picture: &Picture) -> Option<String> {
    let open = picture.nodes.iter().filter(|node| node.asks_for_token == Some(false));
    let open: Vec<String> = open.map(|node| node.node.to_string()).collect();
    (!open.is_empty()).then(|| {
        format!(
            "WARNING: no token is needed at {} (auth.keys): everyone who reaches the client port may read and write every room",
            open.join(", ")
        )
    })
}

/// That a replica's node does not answer stands in the table of nodes already, and that voters or a majority are missing in
/// the summary.
fn says_more_than_the_nodes(shard: &ShardState) -> bool {
    let told = |problem: &Problem| {
        matches!(problem, Problem::NoMajority(_) | Problem::ReplicaSilent(_) | Problem::TooFewVoters(_))
    };
    shard.moving_to.is_some() || !shard.problems.iter().all(told)
}

fn state(node: &NodeState) -> String {
    let reason = node.reason.as_deref().unwrap_or("no reason given");
    match (node.answers, node.ready) {
        (true, true) => match (node.standing(), node.replicas) {
            ("active", _) => "ready".to_owned(),
            ("draining", left) => format!("ready, draining: {left} replicas left"),
            ("drained", _) => {
                format!("drained: stop it and remove it (`roomkeeper node remove {}`)", node.node.0)
            }
            (standing, _) => format!("ready, {standing}"),
        },
        (true, false) => format!("not ready: {reason}"),
        (false, _) => {
            let seen: Vec<String> = node.seen_by.iter().map(ToString::to_string).collect();
            let others = match seen.as_slice() {
                [] => "no other node hears it".to_owned(),
                seen => format!("still counted as alive by {}", seen.join(", ")),
            };
            let others = match node.standing() {
                "lost" => format!("{others}; its replicas are replaced where there are nodes enough"),
                _ => others,
            };
            format!("does not answer: {reason}; {others}")
        }
    }
}

fn replicas(shard: &ShardState) -> String {
    let replicas = shard.replicas.iter().map(|replica| {
        let lag = replica.lag.map_or("?".to_owned(), print::number);
        if Some(replica.node) == shard.owner {
            replica.node.to_string()
        } else {
            format!("{} ({lag})", replica.node)
        }
    });
    replicas.collect::<Vec<_>>().join(" ")
}

fn words(shard: &ShardState) -> String {
    let mut words: Vec<String> = shard.problems.iter().map(problem).collect();
    if let Some(nodes) = &shard.moving_to {
        let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        words.push(format!("moving to {}", nodes.join(" ")));
    }
    if shard.away
        && let Some(preferred) = shard.preferred
    {
        words.push(format!("the ring prefers {preferred}"));
    }
    if words.is_empty() { "fine".to_owned() } else { words.join("; ") }
}

fn problem(problem: &Problem) -> String {
    match problem {
        Problem::NoMajority(silent) => format!("no owner: {} must answer first", list(silent)),
        Problem::NoOwner => "no owner: one is being elected, or its nodes do not reach each other".to_owned(),
        Problem::OwnerSilent(node) => format!("its owner {node} does not answer"),
        Problem::TwoOwners(a, b) => format!("{a} and {b} are both named as owner in this epoch: report this"),
        Problem::TooFewVoters(missing) => {
            format!("{} fewer than cluster.replicas", print::count(*missing as u64, "voter"))
        }
        Problem::ReplicaSilent(node) => format!("{node} does not answer"),
        Problem::ReplicaBehind(node, lag) => format!("{node} is {} entries behind", print::number(*lag)),
        Problem::ReplicaUnknown(node) => format!("the owner has not heard of {node}"),
        Problem::ReplicaQuarantined(node) => format!("in quarantine on {node}, to be built anew"),
        Problem::MajorityQuarantined(nodes) => {
            format!("in quarantine on {}: too few are left to go on, an operator has to decide", list(nodes))
        }
    }
}

fn list<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// How the cluster is, with what to do first if that is not well.
pub(crate) fn summary(picture: &Picture) -> String {
    let ready = picture.nodes.iter().filter(|node| node.ready).count();
    let mut text = format!("{}: ", picture.status);
    if !picture.meta_has_majority {
        text += "meta, which keeps nodes and placement, has no majority; ";
    }
    text += &format!("{ready} of {} nodes ready", picture.nodes.len());
    match (picture.shards.is_empty(), picture.meta_has_majority) {
        (true, false) => {}
        (true, true) => text += "; no shards yet: the cluster waits for more nodes",
        _ => text += &of_shards(&picture.shards),
    }
    if let Some(voter) = picture.only_voter().filter(|_| picture.meta_has_majority) {
        text += &format!(
            "; only {voter} votes in meta, which keeps nodes and placement: until there are three active nodes, it must not \
             be lost (`roomkeeper node join`, or `roomkeeper node drain N --undo`)"
        );
    }
    match first_step(picture) {
        Some(first) => text + "\n" + &first,
        None => text,
    }
}

fn of_shards(shards: &[ShardState]) -> String {
    let is_few = |problem: &Problem| matches!(problem, Problem::TooFewVoters(_));
    let count = |is: &dyn Fn(&ShardState) -> bool| shards.iter().filter(|shard| is(shard)).count();
    let unserved = count(&|shard| !shard.is_served());
    let troubled = count(&|shard| !shard.problems.iter().all(is_few));
    let few = count(&|shard| shard.problems.iter().any(is_few));
    let all = shards.len();
    let mut text = match (unserved, troubled) {
        (0, 0) if few > 0 => format!("; all {all} shards are served"),
        (0, 0) => format!("; all {all} shards have their owner and replicas"),
        (0, _) => {
            format!(
                "; all {all} shards are served, {troubled} of them with a replica missing or behind (--shards)"
            )
        }
        _ => format!("; {unserved} of {all} shards have no owner that answers"),
    };
    if few > 0 {
        text += &format!(
            "; {few} shards have fewer voters than cluster.replicas, and the next node that dies may take them down: \
             add a node (`roomkeeper node join`)"
        );
    }
    let moving = count(&|shard| shard.moving_to.is_some());
    if moving > 0 {
        text += &format!("; {} moving", print::count(moving as u64, "shard"));
    }
    let away = count(&|shard| shard.away);
    if away > 0 {
        text += &format!("; {} not yet back at the preferred node", print::count(away as u64, "shard"));
    }
    text
}

/// What to do first where rooms are not served, meta has no majority, or there is a second cluster.
fn first_step(picture: &Picture) -> Option<String> {
    let replaced =
        list(picture.nodes.iter().filter(|node| node.other_cluster.is_some()).map(|node| &node.node));
    if !replaced.is_empty() {
        let recover = if picture.meta_has_majority { "" } else { "see `roomkeeper recover meta`, then " };
        return Some(format!(
            "Another cluster answers at the addresses of {replaced}, and accepts writes that this cluster never sees. First stop those \
             processes. Then {recover}start them on empty data directories with --join instead of --bootstrap"
        ));
    }
    if picture.is_served() {
        return None;
    }
    let (unreached, dead): (Vec<_>, Vec<_>) =
        picture.nodes.iter().filter(|node| !node.answers).partition(|node| !node.seen_by.is_empty());
    if !unreached.is_empty() {
        let dead = if dead.is_empty() {
            String::new()
        } else {
            format!(", and start {} again", list(dead.iter().map(|it| &it.node)))
        };
        return Some(format!(
            "This command does not reach {}, but other nodes do, so the cluster may be better than shown. First run the command again, \
             or from a machine that reaches the nodes' URLs{dead}",
            list(unreached.iter().map(|it| &it.node))
        ));
    }
    let recover = if picture.meta_has_majority { "shards" } else { "meta" };
    let silent = list(picture.nodes.iter().filter(|node| !node.answers).map(|node| &node.node));
    let is_node = |node: &NodeId| picture.nodes.iter().any(|known| known.node == *node);
    // Its copies are damaged, or on nodes that were removed.
    let is_lost = |problem: &Problem| match problem {
        Problem::MajorityQuarantined(_) => true,
        Problem::NoMajority(silent) => !silent.iter().all(is_node),
        _ => false,
    };
    Some(if !silent.is_empty() {
        format!(
            "First start {silent} again. Only if too many never come back: `roomkeeper recover {recover}` goes on without them"
        )
    } else if picture.shards.is_empty() {
        let says = picture
            .nodes
            .iter()
            .filter_map(|node| Some(format!(". {} says: {}", node.node, node.reason.as_ref()?)));
        format!("First start the other nodes{}", says.collect::<String>())
    } else if picture.shards.iter().flat_map(|shard| &shard.problems).any(is_lost) {
        "First see `roomkeeper recover shards`: it shows the copies that are left, and goes on from the best ones".to_owned()
    } else {
        "All nodes answer. If this lasts for more than some seconds, check that they reach each other's peer ports".to_owned()
    })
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
