//! `roomkeeper node …`: lists, adds, drains and removes nodes.

mod join;

use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_client::types::NodeId;
use roomkeeper_client::{ClusterMap, NodeState};
use roomkeeper_gateway::admin::parse_node;

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};
use crate::status::{self, Picture, ask_everyone};

/// `roomkeeper node`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    #[command(subcommand)]
    command: NodeCommand,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
enum NodeCommand {
    /// List the nodes with their state, owned shards and replicas
    List {
        /// Print one JSON array
        #[arg(long)]
        json: bool,
    },
    /// Print the command that adds a node, and check that the peer ports are reachable from here
    Join,
    /// Move all shards off a node, so that it can be removed
    Drain {
        /// The node, such as 3 or n3
        #[arg(value_parser = parse_node)]
        node: NodeId,
        /// Wait until the node holds no replicas
        #[arg(long, conflicts_with = "undo")]
        wait: bool,
        /// Drain even if shards are left with fewer replicas
        #[arg(long, conflicts_with = "undo")]
        force: bool,
        /// Cancel the drain, so that the node can hold shards again
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Remove a node from the cluster permanently
    Remove {
        /// The node, such as 3 or n3
        #[arg(value_parser = parse_node)]
        node: NodeId,
        /// Abandon the replicas of a node that will never return. Start its replacement first
        #[arg(long)]
        force: bool,
        /// With --force: remove the node even if shards are left with fewer replicas than cluster.replicas
        #[arg(long, requires = "force")]
        fewer_copies: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
}

/// Runs it. Exit code 1: refused, or (`join`) no node is reached.
pub(crate) async fn run(args: NodeArgs) -> Result<u8> {
    let connect = &args.connect;
    match args.command {
        NodeCommand::List { json } => list(connect, json).await,
        NodeCommand::Join => join::run(connect).await,
        NodeCommand::Drain { node, undo: true, admin, .. } => undrain(connect, &admin, node).await,
        NodeCommand::Drain { node, wait, force, admin, .. } => {
            drain(connect, &admin, node, (force, wait)).await
        }
        NodeCommand::Remove { node, force, fewer_copies, admin } => {
            remove(connect, &admin, node, (force, fewer_copies)).await
        }
    }
}

/// Prints the nodes. Exit code 1: not all of them are ready.
async fn list(connect: &ConnectArgs, json: bool) -> Result<u8> {
    let picture = Picture::of(&ask_everyone(connect).await?);
    if json {
        print::json(&picture.nodes)?;
    } else {
        show(&picture.nodes);
        if !picture.is_served() {
            print::lines(&format!("\n{}", status::summary(&picture)));
        }
    }
    Ok(if picture.nodes.iter().all(|node| node.ready) { FINE } else { NO })
}

fn show(nodes: &[status::NodeState]) {
    let heads =
        ["NODE", "STATE", "URL", "ZONE", ">WEIGHT", ">OWNS", ">HOLDS", ">LAG", "META", "ALIVE", "VERSION"];
    let mut table = print::table(heads);
    for node in nodes {
        table.add_row([
            node.node.to_string(),
            state(node).to_owned(),
            node.url.clone(),
            node.zone.clone().unwrap_or_else(|| "-".to_owned()),
            node.weight.to_string(),
            node.owned.to_string(),
            node.replicas.to_string(),
            node.lag.map_or("-".to_owned(), print::number),
            if node.votes { "votes" } else { "learns" }.to_owned(),
            if node.answers { "yes" } else { "no" }.to_owned(),
            node.version_text().to_owned(),
        ]);
    }
    print::show(&table);
}

/// What it is to the cluster, unless it is not even ready.
fn state(node: &status::NodeState) -> &'static str {
    match (node.standing(), node.answers, node.ready) {
        ("active" | "unknown", false, _) => "silent",
        ("active" | "unknown", true, false) => "not ready",
        (standing, ..) => standing,
    }
}

/// How often a node is looked at that drains.
const LOOK: Duration = Duration::from_millis(500);

async fn drain(
    connect: &ConnectArgs,
    admin: &AdminArgs,
    node: NodeId,
    (force, wait): (bool, bool),
) -> Result<u8> {
    let rest = if force { "/drain?force=true" } else { "/drain" };
    if let AdminReply::Refused(why) = admin.ask(connect, Method::POST, &path(node, rest)).await? {
        return Ok(refused(&why));
    }
    if !wait {
        println!("{node} is draining: `roomkeeper node list` shows what it still holds");
        return Ok(FINE);
    }
    let mut last = None;
    loop {
        match Left::of(&connect.map().await?, node) {
            None => bail!("{node} is no longer a member of this cluster"),
            Some(Left { draining: false, .. }) if last.is_some() => {
                bail!("{node} is no longer draining: the drain was cancelled");
            }
            Some(left) if left.is_nothing() => break,
            // The node that answers may not have heard of it yet.
            Some(left) => {
                if last.as_ref() != Some(&left) && left.draining {
                    println!("{node} {}", left.words());
                    last = Some(left);
                }
            }
        }
        tokio::time::sleep(LOOK).await;
    }
    println!("{node} holds nothing any more: stop it, then `roomkeeper node remove {}`", node.0);
    Ok(FINE)
}

async fn undrain(connect: &ConnectArgs, admin: &AdminArgs, node: NodeId) -> Result<u8> {
    Ok(match admin.ask(connect, Method::POST, &path(node, "/undrain")).await? {
        AdminReply::Refused(why) => refused(&why),
        AdminReply::Done => {
            println!("{node} may hold shards again");
            FINE
        }
    })
}

async fn remove(
    connect: &ConnectArgs,
    admin: &AdminArgs,
    node: NodeId,
    (force, fewer_copies): (bool, bool),
) -> Result<u8> {
    let query = format!("?force={force}&fewer_copies={fewer_copies}");
    Ok(match admin.ask(connect, Method::DELETE, &path(node, &query)).await? {
        AdminReply::Refused(why) => refused(&why),
        AdminReply::Done => {
            println!(
                "{node} is removed. You can delete its data directory, unless a new node now uses that path."
            );
            FINE
        }
    })
}

fn path(node: NodeId, rest: &str) -> String {
    format!("/v1/nodes/{}{rest}", node.0)
}

fn refused(why: &str) -> u8 {
    eprintln!("refused: {why}");
    NO
}

/// What is left of a node that drains.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Left {
    draining: bool,
    replicas: usize,
    owned: usize,
    votes: bool,
}

impl Left {
    /// `None`: no such node.
    fn of(map: &ClusterMap, node: NodeId) -> Option<Self> {
        let entry = map.nodes.iter().find(|entry| entry.node == node)?;
        let holds = |shard: &&roomkeeper_client::ShardEntry| {
            shard.replicas.iter().any(|replica| replica.node == node)
        };
        Some(Self {
            draining: entry.state == NodeState::Draining,
            replicas: map.shards.iter().filter(holds).count(),
            owned: map.shards.iter().filter(|shard| shard.owner == Some(node)).count(),
            votes: entry.votes,
        })
    }

    fn is_nothing(&self) -> bool {
        self.draining && self.replicas == 0 && !self.votes
    }

    fn words(&self) -> String {
        let replicas = print::count(self.replicas as u64, "replica");
        let votes = if self.votes { ", votes in meta" } else { "" };
        format!("still holds {replicas}, owns {}{votes}", print::count(self.owned as u64, "shard"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_named_by_its_number_with_or_without_n() {
        assert_eq!(parse_node("n3"), Ok(NodeId(3)));
        assert_eq!(parse_node("3"), Ok(NodeId(3)));
        assert!(parse_node("node3").is_err() && parse_node("").is_err());
    }
}
