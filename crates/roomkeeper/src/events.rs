//! `roomkeeper events`: ownership and replica events of all nodes, merged. The node that is asked collects them from the others.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use roomkeeper_client::types::NodeId;
use roomkeeper_cluster::{Recorded, Told};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cli::admin::AdminArgs;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};

/// With `--follow`, how often nodes are asked for more.
const FOLLOW: Duration = Duration::from_millis(500);

/// Flags of `events`.
#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    admin: AdminArgs,
    /// Show only the newest N events
    #[arg(long, default_value_t = 50, value_name = "N")]
    last: usize,
    /// Keep printing new events
    #[arg(long)]
    follow: bool,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

/// An event as nodes tell it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Event {
    kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shard: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    epoch: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to: Option<NodeId>,
    reason: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    duration_ms: Option<u64>,
}

/// An event, or something else that nodes keep in the same way, and the node that tells it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ToldBy<T> {
    pub(crate) node: NodeId,
    #[serde(flatten)]
    pub(crate) recorded: Recorded<T>,
}

/// Prints events of all nodes that answer. Exit code 1: some node did not.
pub(crate) async fn run(args: EventsArgs) -> Result<u8> {
    let source = Source::new(&args.connect, &args.admin, "/v1/cluster/events?");
    source.print(args.last, args.follow, |events, first| show(&args, events, first)).await
}

/// What every node tells, as one list that goes on.
pub(crate) struct Source<'a> {
    connect: &'a ConnectArgs,
    admin: &'a AdminArgs,
    /// Path and query, to which `after` is added.
    path: &'a str,
    /// The last number of every node.
    seen: BTreeMap<NodeId, u64>,
}

impl<'a> Source<'a> {
    pub(crate) fn new(connect: &'a ConnectArgs, admin: &'a AdminArgs, path: &'a str) -> Self {
        Self { connect, admin, path, seen: BTreeMap::new() }
    }

    /// What is new, in the order of the nodes' clocks, and who did not answer.
    pub(crate) async fn next<T: DeserializeOwned>(
        &mut self,
    ) -> Result<(Vec<ToldBy<T>>, Vec<(NodeId, String)>)> {
        let after: Vec<String> =
            self.seen.iter().map(|(node, number)| format!("{}:{number}", node.0)).collect();
        let path = format!("{}after={}", self.path, after.join(","));
        let answers: Vec<Told<T>> = self.admin.get(self.connect, &path).await?;
        let (mut events, mut silent) = (Vec::new(), Vec::new());
        for Told { node, events: told, error } in answers {
            if let Some(last) = told.last() {
                self.seen.insert(node, last.number);
            }
            events.extend(told.into_iter().map(|recorded| ToldBy { node, recorded }));
            silent.extend(error.map(|why| (node, why)));
        }
        events.sort_by_key(|told| (told.recorded.at_ms, told.node, told.recorded.number));
        Ok((events, silent))
    }

    /// Prints the `last` ones, and with `follow` all that come. `show` is told whether it prints the first ones. Exit code 1:
    /// some node did not answer.
    pub(crate) async fn print<T: DeserializeOwned>(
        mut self,
        last: usize,
        follow: bool,
        mut show: impl FnMut(&[ToldBy<T>], bool) -> Result<()>,
    ) -> Result<u8> {
        let (mut events, silent) = self.next().await?;
        for (node, why) in &silent {
            eprintln!("{node} did not answer: {why}");
        }
        let skipped = events.len().saturating_sub(last);
        show(&events.split_off(skipped), true)?;
        if !follow {
            return Ok(if silent.is_empty() { FINE } else { NO });
        }
        loop {
            tokio::time::sleep(FOLLOW).await;
            match self.next().await {
                // A node that is down for a while is asked again; that it is down is an event of the others.
                Ok((events, _)) => show(&events, false)?,
                Err(error) => eprintln!("{error}"),
            }
        }
    }
}

fn show(args: &EventsArgs, events: &[ToldBy<Event>], first: bool) -> Result<()> {
    if args.json {
        for told in events {
            println!("{}", serde_json::to_string(told)?);
        }
        return Ok(());
    }
    if events.is_empty() {
        return Ok(());
    }
    let mut table =
        print::table(["TIME (UTC)", "TOLD BY", "EVENT", "SHARD", ">EPOCH", "FROM", "TO", ">TOOK", "WHY"]);
    for ToldBy { node, recorded: Recorded { at_ms, event, .. } } in events {
        let or_none = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        table.add_row([
            time_of_day(*at_ms),
            node.to_string(),
            event.kind.replace('_', "-"),
            or_none(event.shard.map(|shard| format!("s{shard}"))),
            or_none(event.epoch.map(|epoch| epoch.to_string())),
            or_none(event.from.map(|node| node.to_string())),
            or_none(event.to.map(|node| node.to_string())),
            or_none(event.duration_ms.map(|millis| format!("{millis} ms"))),
            event.reason.clone(),
        ]);
    }
    let lines: Vec<String> = table.lines().collect();
    // The head once.
    for line in lines.iter().skip(if first { 0 } else { 1 }) {
        println!("{}", line.trim_end());
    }
    Ok(())
}

/// `hh:mm:ss.mmm`.
pub(crate) fn time_of_day(at_ms: u64) -> String {
    let (seconds, millis) = (at_ms / 1_000, at_ms % 1_000);
    let (hours, minutes, seconds) = (seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
    format!("{hours:02}:{minutes:02}:{seconds:02}.{millis:03}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_day_is_read_off_the_clock() {
        assert_eq!(time_of_day(0), "00:00:00.000");
        assert_eq!(time_of_day(1_795_213_017_042), "22:16:57.042");
    }

    #[test]
    fn event_without_optional_parts_is_read() {
        let Recorded { number, event, .. }: Recorded<Event> =
            serde_json::from_str(r#"{"number":3,"at_ms":7,"kind":"suspicion","reason":"r"}"#).unwrap();
        assert_eq!((number, event.shard, event.duration_ms), (3, None, None));
    }
}
