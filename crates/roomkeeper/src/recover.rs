//! `roomkeeper recover …`: restores Raft groups that permanently lost their majority.

use std::collections::BTreeSet;
use std::io::{BufRead, IsTerminal, Write};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_client::types::{LogPosition, NodeId, ReplicaId, ShardId};
use roomkeeper_client::{ClusterMap, ShardEntry};
use roomkeeper_cluster::{LostShard, NodeAddresses, ShardCopy, read_meta, recover_meta};
use roomkeeper_gateway::admin::parse_node;
use roomkeeper_net::Credentials;
use tokio::time::Instant;

use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};
use crate::serve::load_with_environment;

/// `roomkeeper recover`.
#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    #[command(subcommand)]
    command: RecoverCommand,
}

#[derive(Debug, Subcommand)]
enum RecoverCommand {
    /// Recover shards that lost their majority, from the best remaining replica
    Shards(ShardsArgs),
    /// Recover meta, the group that stores nodes and placement, from a stopped node's replica
    Meta(MetaArgs),
}

/// Runs it. Exit code 1: refused, or not confirmed.
pub(crate) async fn run(args: RecoverArgs) -> Result<u8> {
    match args.command {
        RecoverCommand::Shards(args) => shards(args).await,
        RecoverCommand::Meta(args) => meta(&args).await,
    }
}

/// Asks a person for a `yes`; scripts say it with `--yes`.
fn is_confirmed(yes: bool, question: &str) -> Result<bool> {
    if yes {
        return Ok(true);
    }
    if !std::io::stdin().is_terminal() {
        bail!("cannot ask for confirmation: read the text above, then pass --yes");
    }
    print!("{question} Type yes to continue: ");
    std::io::stdout().flush()?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(answer.trim() == "yes")
}

/// Flags of `recover meta`.
#[derive(Debug, Args)]
struct MetaArgs {
    /// Data folder of the node, which must be stopped
    #[arg(long, value_name = "DIR", value_parser = input::path())]
    data_dir: PathBuf,
    /// The permanently lost nodes, comma-separated, such as 2,3
    #[arg(long, value_delimiter = ',', value_parser = parse_node, required = true, value_name = "NODE,…")]
    lost: Vec<NodeId>,
    /// The node's configuration file. Its certificate or cluster.secret is needed to contact the other nodes, unless set in the
    /// environment
    #[arg(long, env = "ROOMKEEPER_CONFIG", value_name = "FILE", value_parser = input::path())]
    config: Option<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

async fn meta(args: &MetaArgs) -> Result<u8> {
    let config = load_with_environment(args.config.as_deref(), Vec::new())?;
    let credentials = Credentials { secret: config.cluster.secret.clone(), certificate: config.nodes()? };
    crate::data_owner::check_root(&args.data_dir)?;
    let copy = read_meta(&args.data_dir)?;
    println!("{} of cluster {} knows these nodes:\n", copy.node, copy.cluster);
    let mut table = print::table(["NODE", "PEER", "FROM NOW ON"]);
    for NodeAddresses { node, peer, .. } in &copy.nodes {
        let fate = match *node {
            node if node == copy.node => "leads meta with its copy",
            node if args.lost.contains(&node) => "removed: must never run again",
            _ => "takes part when it is started again",
        };
        table.add_row([node.to_string(), peer.clone(), fate.to_owned()]);
    }
    print::show(&table);
    if let Some(why) = copy.objection(&args.lost, &credentials).await {
        eprintln!("\nrefused: {why}");
        return Ok(NO);
    }
    println!(
        "\nNone of the lost nodes answers this machine or a node that is left. If one runs where neither reaches it, two\n\
         clusters go on, and what one of them acks is lost: switch them off.\n\n\
         What only the lost nodes knew of the cluster is gone: nodes that joined, and moves, a moment before. Messages \
         are\nnot touched. Do this on one node only, the one that ran last.\n"
    );
    if !is_confirmed(args.yes, "Are these nodes lost, and switched off?")? {
        println!("nothing was changed");
        return Ok(NO);
    }
    recover_meta(&args.data_dir, &args.lost)?;
    println!("Start {} now. Then `roomkeeper recover shards` shows what is left of the shards.", copy.node);
    Ok(FINE)
}

const PATH: &str = "/v1/recovery";
/// Longest wait for the owners of the new groups.
const OWNED_MAX: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(500);

/// Flags of `recover shards`.
#[derive(Debug, Args)]
struct ShardsArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    admin: AdminArgs,
    /// Only these shards, comma-separated, such as 3,17
    #[arg(long, value_delimiter = ',', value_name = "SHARD,…")]
    only: Vec<u32>,
    /// Use this node's replicas instead of the best ones
    #[arg(long, value_parser = parse_node, value_name = "NODE")]
    from: Option<NodeId>,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// Shows what is left, asks, and has the shards go on. Exit code 1: refused, or there is a shard without a copy.
async fn shards(args: ShardsArgs) -> Result<u8> {
    let lost: Vec<LostShard> = args.admin.get(&args.connect, PATH).await?;
    let is_wanted = |lost: &LostShard| args.only.is_empty() || args.only.contains(&lost.shard.0);
    let lost: Vec<LostShard> = lost.into_iter().filter(is_wanted).collect();
    if lost.is_empty() {
        println!("No shard has lost the majority of its voters: there is nothing to recover.");
        return Ok(FINE);
    }
    let chosen: Vec<(&LostShard, Option<&ShardCopy>)> =
        lost.iter().map(|lost| (lost, choose(lost, args.from))).collect();
    show(&chosen);
    let objections: BTreeSet<&String> = lost.iter().filter_map(|lost| lost.objection.as_ref()).collect();
    if !objections.is_empty() {
        for objection in objections {
            eprintln!("\nrefused: {objection}");
        }
        eprintln!("\n--only recovers some of the shards.");
        return Ok(NO);
    }
    let found: Vec<(ShardId, ReplicaId)> =
        chosen.iter().filter_map(|(lost, copy)| Some((lost.shard, (*copy)?.replica))).collect();
    if found.is_empty() {
        println!("None of their replicas is reachable.");
        return Ok(NO);
    }
    println!(
        "\nIf a lost voter can be started again on its data, start it instead: then nothing is lost. What is acked and \
         not in\nthe copy is gone for good, and a voter that still runs somewhere must be switched off first: what it \
         acks is lost too.\n"
    );
    let count = print::count(found.len() as u64, "shard");
    if !is_confirmed(args.yes, &format!("Recover {count} from these copies?"))? {
        println!("nothing was changed");
        return Ok(NO);
    }
    let (shards, copies): (Vec<ShardId>, Vec<ReplicaId>) = found.iter().copied().unzip();
    let before = args.connect.map().await?;
    if let AdminReply::Refused(why) = args.admin.ask_with(&args.connect, Method::POST, PATH, &copies).await? {
        eprintln!("refused: {why}");
        return Ok(NO);
    }
    wait_until_owned(&args.connect, &before, &shards).await?;
    Ok(if found.len() == lost.len() { FINE } else { NO })
}

/// The copy to go on from: the best one, or the one of a certain node.
fn choose(lost: &LostShard, from: Option<NodeId>) -> Option<&ShardCopy> {
    lost.copies.iter().find(|copy| from.is_none_or(|node| copy.node == node))
}

fn show(chosen: &[(&LostShard, Option<&ShardCopy>)]) {
    let mut table = print::table(["SHARD", "LOST VOTERS", "COPIES LEFT", "GOES ON FROM", "LACKS"]);
    for (lost, copy) in chosen {
        let nodes: Vec<String> = lost.lost.iter().map(ToString::to_string).collect();
        let copies: Vec<String> = lost.copies.iter().map(words).collect();
        table.add_row([
            lost.shard.to_string(),
            nodes.join(" "),
            copies.join(", "),
            copy.map_or("nothing".to_owned(), |copy| copy.node.to_string()),
            copy.map_or("everything".to_owned(), |copy| lacks(copy.last, lost.known)),
        ]);
    }
    print::show(&table);
}

fn words(copy: &ShardCopy) -> String {
    let last = copy.last.map_or("empty".to_owned(), |last| last.to_string());
    let damaged = if copy.quarantined { ", damaged" } else { "" };
    format!("{} ({last}{damaged})", copy.node)
}

/// What the lost voters are known to have had behind the copy's end. They may have had more a moment later.
fn lacks(last: Option<LogPosition>, known: Option<LogPosition>) -> String {
    match (last, known) {
        (last, Some(known)) if last < Some(known) => {
            let has = last.map_or(0, |last| last.index.get());
            match known.index.get().saturating_sub(has) {
                0 | 1 => "at least 1 entry".to_owned(),
                missing => format!("at least {} entries", print::number(missing)),
            }
        }
        _ => "nothing that is known".to_owned(),
    }
}

async fn wait_until_owned(connect: &ConnectArgs, before: &ClusterMap, shards: &[ShardId]) -> Result<()> {
    let begun = Instant::now();
    let entry = |map: &ClusterMap, shard: ShardId| map.shards.iter().find(|it| it.shard == shard).cloned();
    let epoch = |shard| entry(before, shard).map(|entry| entry.epoch);
    loop {
        let map = connect.map().await?;
        // The owner in an earlier epoch is the one that was lost.
        let is_owned = |it: ShardEntry| it.owner.is_some() && Some(it.epoch) > epoch(it.shard);
        let is_open = |shard: &&ShardId| !entry(&map, **shard).is_some_and(is_owned);
        let open = shards.iter().filter(is_open).count();
        if open == 0 {
            println!(
                "{} served again, with one copy each: add nodes now (`roomkeeper node join`)",
                if shards.len() == 1 {
                    "1 shard is".to_owned()
                } else {
                    format!("{} shards are", shards.len())
                }
            );
            return Ok(());
        }
        if begun.elapsed() > OWNED_MAX {
            println!("{open} of them have no owner yet: see `roomkeeper status` and `roomkeeper events`");
            return Ok(());
        }
        tokio::time::sleep(LOOK).await;
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::types::{Epoch, LogIndex};

    use super::*;

    fn at(epoch: u64, index: u64) -> Option<LogPosition> {
        Some(LogPosition { epoch: Epoch(epoch), index: LogIndex(index) })
    }

    #[test]
    fn copy_lacks_what_lost_voters_were_known_to_have() {
        assert_eq!(lacks(at(3, 9), at(3, 12)), "at least 3 entries");
        assert_eq!(lacks(at(3, 9), at(4, 9)), "at least 1 entry");
        assert_eq!(lacks(at(3, 9), at(3, 9)), "nothing that is known");
        assert_eq!(lacks(None, None), "nothing that is known");
    }

    #[test]
    fn best_copy_is_taken_unless_a_node_is_named() {
        let copy =
            |node| ShardCopy { node: NodeId(node), replica: ReplicaId(7), last: None, quarantined: false };
        let copies = vec![copy(2), copy(5)];
        let lost = LostShard { shard: ShardId(1), lost: vec![], known: None, copies, objection: None };
        assert_eq!(choose(&lost, None).unwrap().node, NodeId(2));
        assert_eq!(choose(&lost, Some(NodeId(5))).unwrap().node, NodeId(5));
        assert!(choose(&lost, Some(NodeId(1))).is_none());
    }
}
