//! Renders a [`Picture`] as tables, a summary and the next step.

use indicatif::HumanBytes;
use roomkeeper_client::types::NodeId;
use roomkeeper_client::{GapKind, SurvivalGap};

use super::picture::{NodeState, Picture, Problem, ShardState};
use super::survival::survival_lines;
use crate::cli::print;

/// Prints nodes, and shards where there is something to say, or all.
pub(super) fn show(picture: &Picture, all_shards: bool) {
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
    for difference in &picture.different_settings {
        println!("\nWARNING: {difference}. `roomkeeper config show` says where each value comes from.");
    }
    if let Some(why) = &picture.settings_not_compared {
        println!("\nThe nodes' settings were not compared: {why}");
    }
    if let Some(format) = picture.format_to_finish() {
        println!(
            "\nAll nodes read format {format}. `roomkeeper upgrade finish` switches to it, after which nodes cannot be downgraded."
        );
    }
    if let Some(warning) = open_nodes(picture) {
        println!("\n{warning}");
    }

    let shown: Vec<&ShardState> =
        picture.shards.iter().filter(|shard| all_shards || says_more_than_the_nodes(shard)).collect();
    if !shown.is_empty() {
        let mut shards = print::table([
            "SHARD",
            "OWNER",
            ">EPOCH",
            "REPLICAS (LAG)",
            ">MSG/S",
            ">OUT/S",
            ">SUBS",
            ">ON DISK",
            "STATE",
        ]);
        for shard in shown {
            let owner = shard.owner.map_or("none".to_owned(), |owner| owner.to_string());
            let epoch = shard.epoch.get().to_string();
            shards.add_row([
                shard.shard.to_string(),
                owner,
                epoch,
                replicas(shard),
                figure(shard.usage.map(|usage| usage.messages_per_s)),
                figure(shard.usage.map(|usage| usage.deliveries_per_s)),
                figure(shard.usage.map(|usage| usage.subscribers)),
                shard.usage.map_or("-".to_owned(), |usage| HumanBytes(usage.size_bytes).to_string()),
                words(shard),
            ]);
        }
        println!();
        print::show(&shards);
    }
    if !picture.transfers.is_empty() {
        println!();
        print::show(&super::transfers::table(&picture.transfers));
    }
    if let Some(survival) = &picture.survival {
        println!();
        print::lines(&survival_lines(survival));
        for gap in &survival.gaps {
            let label = if gap.degrades() { "WARNING" } else { "Note" };
            println!();
            print::lines(&format!("{label}: {}\n  {}", gap.text, gap.remedy));
        }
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
                "lost" => format!("{others}; its replicas are replaced if there are enough nodes"),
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
        words.push(format!("{preferred} should own it"));
    }
    if let Some(moved) = &shard.moved {
        words.push(format!("moved from {} to {}, because {}", moved.from, moved.to, moved.reason));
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
        Problem::ReplicaQuarantined(node) => format!("in quarantine on {node}, to be rebuilt"),
        Problem::MajorityQuarantined(nodes) => {
            format!(
                "in quarantine on {}: too few replicas are left to continue, an operator has to decide",
                list(nodes)
            )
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
             be lost (`roomkeeper invite` or `roomkeeper node join`, or `roomkeeper node drain N --undo`)"
        );
    }
    if picture.is_whole() && picture.nodes.iter().any(|node| !node.warnings.is_empty()) {
        text += "; see the warnings above";
    }
    let gaps = picture.survival.as_ref().map_or(&[][..], |survival| &survival.gaps);
    if gaps.iter().any(|gap| gap.kind == GapKind::Replicas) {
        text += "; replicas have failed their verification";
    } else if picture.is_whole() && gaps.iter().any(SurvivalGap::degrades) {
        text += "; one failure could stop it";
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
            "; {} with fewer voters than cluster.replicas, which the next node that dies may take down: unless a replica is being \
             rebuilt, add a node (`roomkeeper invite` or `roomkeeper node join`)",
            print::count(few as u64, "shard")
        );
    }
    let moving = count(&|shard| shard.moving_to.is_some());
    if moving > 0 {
        text += &format!("; {} moving", print::count(moving as u64, "shard"));
    }
    let moved = count(&|shard| shard.moved.is_some());
    if moved > 0 {
        text += &format!("; {} placed by load or disk space (--shards)", print::count(moved as u64, "shard"));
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
            "First start {silent} again. Only if too many never come back: `roomkeeper recover {recover}` continues without them"
        )
    } else if picture.shards.is_empty() || picture.awaits_nodes {
        let says = picture
            .nodes
            .iter()
            .filter_map(|node| Some(format!(". {} says: {}", node.node, node.reason.as_ref()?)));
        format!("First start the other nodes{}", says.collect::<String>())
    } else if picture.shards.iter().flat_map(|shard| &shard.problems).any(is_lost) {
        "First see `roomkeeper recover shards`: it shows the copies that are left, and recovers from the best ones".to_owned()
    } else {
        "All nodes answer. If this lasts for more than a few seconds, check that they reach each other's peer ports".to_owned()
    })
}
