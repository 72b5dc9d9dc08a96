//! `roomkeeper audit show`: prints the audit log, which the cluster stores in a room.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use futures::StreamExt;
use roomkeeper_auth::Role;
use roomkeeper_client::protocol::{ErrorCode, From};
use roomkeeper_client::types::RoomName;
use roomkeeper_client::{Event, LogItem, Room};
use roomkeeper_owner::audit::{Access, Act, AuditEvent, AuditRecord, FurtherAccesses, LeftOut};

use crate::cli::trouble::FINE;
use crate::cli::{ConnectArgs, print};

/// Flags of `audit show`.
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// Show only the newest N records
    #[arg(long, default_value_t = LAST, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    last: u32,
    /// Keep printing new records
    #[arg(long)]
    follow: bool,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

const LAST: u32 = 50;

impl Default for ShowArgs {
    fn default() -> Self {
        Self { last: LAST, follow: false, json: false }
    }
}

pub(super) async fn run(args: ShowArgs, connect: &ConnectArgs) -> Result<u8> {
    let room = connect.client("cli").await?.room(RoomName::audit());
    let next = match room.history(From::Last(args.last.into()), args.last).await {
        Ok(history) => {
            show(&history.items, args.json)?;
            Some(history.next)
        }
        // It is created with the first record.
        Err(error) if error.code() == Some(ErrorCode::NotFound) => {
            eprintln!("The audit log is empty");
            None
        }
        Err(error) => return Err(error.into()),
    };
    if args.follow {
        follow(&room, next.map_or(From::Beginning, From::Offset), args.json).await?;
    }
    Ok(FINE)
}

/// How often a room is looked for that is not there yet.
const LOOK: Duration = Duration::from_secs(1);

async fn follow(room: &Room, from: From, json: bool) -> Result<()> {
    let mut subscription = loop {
        match room.subscribe(from).await {
            Err(error) if error.code() == Some(ErrorCode::NotFound) => tokio::time::sleep(LOOK).await,
            subscribed => break subscribed?,
        }
    };
    while let Some(event) = subscription.next().await {
        if let Event::Items(items) = event? {
            show(&items, json)?;
        }
    }
    Ok(())
}

fn show(items: &[LogItem], json: bool) -> Result<()> {
    for item in items {
        let data = item.data.bytes();
        match serde_json::from_slice::<AuditRecord>(data) {
            Ok(record) if !json => println!("{}", words(&record)),
            // Or a record of a newer version.
            _ => println!("{}", String::from_utf8_lossy(data)),
        }
    }
    Ok(())
}

/// `2026-12-20T18:30:00Z n2 ann (operator) from 10.0.0.5: done: POST /v1/nodes/3/drain`.
fn words(AuditRecord { at, node, event }: &AuditRecord) -> String {
    let at = print::time(at.millis());
    let what = match event {
        AuditEvent::LeftOut(LeftOut { refusals, acts }) => {
            let acts = match acts {
                0 => String::new(),
                acts => format!(", and {} that only the node's log has", print::count(*acts, "act")),
            };
            format!("not listed: {}{acts}", print::count(*refusals, "further refusal"))
        }
        AuditEvent::Act(Act { request, user, role, from, status, note }) => {
            let caller = caller(user.as_ref().map_or("somebody", |user| user.as_str()), *role, *from);
            let result = match status {
                200..=299 => "done",
                500.. => "not known to be done",
                _ => "refused",
            };
            let note = note.as_ref().map_or(String::new(), |note| format!(": {note}"));
            format!("{caller}: {result}: {request}{note}")
        }
        AuditEvent::Access(Access { kind, rooms, user, role, from }) => {
            format!("{}: privileged {}: {rooms}", caller(user.as_str(), *role, *from), kind.name())
        }
        AuditEvent::FurtherAccesses(FurtherAccesses { kind, user, count }) => {
            format!("{user}: privileged {}: {count} more in the last hour, not listed", kind.name())
        }
    };
    format!("{at} {node} {what}")
}

/// `ann (operator) from 10.0.0.5`.
fn caller(user: &str, role: Option<Role>, from: Option<IpAddr>) -> String {
    let role = role.map_or(String::new(), |role| format!(" ({role})"));
    let from = from.map_or(String::new(), |from| format!(" from {from}"));
    format!("{user}{role}{from}")
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::types::{NodeId, Timestamp};

    use super::*;

    #[test]
    fn record_is_told_in_one_line() {
        let shown = |json: &str| words(&serde_json::from_str(json).unwrap());
        let act = r#"{"at":1797791400000,"node":2,"act":{"request":"POST /v1/nodes/3/drain","user":"ann","role":"operator",
            "from":"10.0.0.5","status":409,"note":"add a node first"}}"#;
        assert_eq!(
            shown(act),
            "2026-12-20T18:30:00Z n2 ann (operator) from 10.0.0.5: refused: POST /v1/nodes/3/drain: add a node first"
        );
        let access = r#"{"at":0,"node":1,"access":{"kind":"self_grant","rooms":"group:board","user":"sam"}}"#;
        assert_eq!(shown(access), "1970-01-01T00:00:00Z n1 sam: privileged self_grant: group:board");
        let event = AuditEvent::LeftOut(LeftOut { refusals: 1_200, acts: 0 });
        let left_out = AuditRecord { at: Timestamp(0), node: NodeId(1), event };
        assert!(words(&left_out).ends_with("n1 not listed: 1,200 further refusals"), "{}", words(&left_out));
    }
}
