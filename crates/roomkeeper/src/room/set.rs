//! `roomkeeper room set`: changes the limits of an existing room.

use std::fmt::Display;
use std::num::{NonZeroU32, NonZeroU64};
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use roomkeeper_client::Client;
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_client::types::{OptionsChange, RoomName};
use roomkeeper_protocol::admin::Deletions;
use serde_json::json;

use super::options_in_words;
use super::own_rooms::Retry;
use crate::cli::admin::AdminArgs;
use crate::cli::{ConnectArgs, print};
use crate::prompt;

/// Flags of `room set`.
#[derive(Debug, Args)]
pub(super) struct SetArgs {
    /// The room
    room: RoomName,
    #[command(flatten)]
    limits: LimitArgs,
    /// Do not ask before deleting messages, or before a --retain of less than an hour. Without a terminal, deleting needs it
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Args)]
#[group(required = true)]
struct LimitArgs {
    /// Trim messages older than this: 6months, 7d, 12h, 30min, or none
    #[arg(long, value_name = "TIME")]
    retain: Option<Limit<humantime::Duration>>,
    /// Keep only the newest N items, or none for no limit. Messages, edits, reactions and grants are all items
    #[arg(long, value_name = "N")]
    retain_messages: Option<Limit<NonZeroU64>>,
    /// Keep only the newest items, up to this much data, such as 10MB, or none for no limit
    #[arg(long, value_name = "SIZE", value_parser = size_limit)]
    retain_bytes: Option<Limit<NonZeroU64>>,
    /// Refuse new users once this many users are members, or none for no limit
    #[arg(long, value_name = "N")]
    max_members: Option<Limit<NonZeroU32>>,
}

/// A limit, or the word `none`.
#[derive(Debug, Clone)]
pub(crate) struct Limit<T>(pub(crate) Option<T>);

impl<T: FromStr<Err: Display>> FromStr for Limit<T> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self(None));
        }
        text.parse()
            .map(|limit| Self(Some(limit)))
            .map_err(|error| format!("{error}; `none` removes the limit"))
    }
}

pub(crate) fn size_limit(text: &str) -> Result<Limit<NonZeroU64>, String> {
    if text == "none" {
        return Ok(Limit(None));
    }
    let bytes = NonZeroU64::new(roomkeeper_platform::text::parse_size(text)?)
        .ok_or("expected more than zero bytes; `none` removes the limit")?;
    Ok(Limit(Some(bytes)))
}

/// Says what a change deletes, and asks. Without a terminal, it refuses a change that may delete messages now.
async fn confirm(client: &Client, room: &RoomName, change: OptionsChange, is_confirmed: bool) -> Result<()> {
    let limits = [change.retain_ms, change.retain_messages, change.retain_bytes];
    if limits.iter().all(|limit| limit.flatten().is_none()) {
        return Ok(());
    }
    let warning = match client.count_deletions(room, change).await {
        Ok(deletions) => describe(room, deletions),
        // The change will be refused, with the reason.
        Err(error) if error.code() == Some(ErrorCode::Forbidden) && room.user().is_none() => return Ok(()),
        Err(_) if is_missing(client, room).await => return Ok(()),
        Err(error) => {
            Some(format!("This may delete messages of {room} for good. They were not counted: {error}."))
        }
    };
    if let Some(warning) = &warning {
        eprintln!("{warning}");
    }
    // `6m` means minutes and not months.
    let short_ms =
        change.retain_ms.flatten().filter(|ms| Duration::from_millis(*ms) < Duration::from_hours(1));
    let question = match (short_ms, &warning) {
        _ if is_confirmed => return Ok(()),
        (Some(ms), _) => {
            let age = roomkeeper_platform::text::duration_text(ms as f64);
            format!("Delete the messages of {room} for good once they are {age} old?")
        }
        (None, Some(_)) => "Go on?".to_owned(),
        (None, None) => return Ok(()),
    };
    if !prompt::is_interactive() {
        ensure!(warning.is_none(), "nothing was changed: pass --yes to skip the confirmation");
        return Ok(());
    }
    let typed = prompt::ask(&format!("{question} Type yes or no: ")).await?.unwrap_or_default();
    ensure!(
        matches!(typed.trim().to_lowercase().as_str(), "y" | "yes"),
        "nothing was changed: type yes, or pass --yes"
    );
    Ok(())
}

async fn is_missing(client: &Client, room: &RoomName) -> bool {
    client.room_info(room).await.is_err_and(|error| error.code() == Some(ErrorCode::NotFound))
}

/// `None`: no visible message goes.
fn describe(room: &RoomName, deletions: Deletions) -> Option<String> {
    let Deletions { messages, items, partial, .. } = deletions;
    let at_least = if partial { "at least " } else { "" };
    let (visible, all) = (print::count(messages, "visible message"), print::count(items, "item"));
    (messages > 0 || partial).then(|| {
        format!("This deletes {at_least}{visible} of {room} for good: {at_least}{all} with edits, reactions and grants.")
    })
}

pub(super) async fn set(client: &Client, connect: &ConnectArgs, args: SetArgs, json: bool) -> Result<()> {
    let SetArgs { room, limits, yes, admin } = args;
    let millis = |time: humantime::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let mut change = OptionsChange::default();
    change.retain_ms = limits.retain.map(|limit| limit.0.map(millis));
    change.retain_messages = limits.retain_messages.map(|limit| limit.0.map(NonZeroU64::get));
    change.retain_bytes = limits.retain_bytes.map(|limit| limit.0.map(NonZeroU64::get));
    change.max_members = limits.max_members.map(|limit| limit.0.map(NonZeroU32::get));
    confirm(client, &room, change, yes).await?;
    let options = match client.set_options(&room, change).await {
        Ok(options) => options,
        Err(refusal) => Retry { admin: &admin, connect, room: &room, refusal }.set_options(change).await?,
    };
    if json {
        return print::json(&json!({ "room": room, "options": options }));
    }
    println!("{room} {}", options_in_words(&options));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_is_described_unless_it_surely_deletes_no_visible_message() {
        let text = |messages, partial| describe(&"a".parse().unwrap(), Deletions::new(messages, 4, partial));
        assert_eq!(
            text(3, false).unwrap(),
            "This deletes 3 visible messages of a for good: 4 items with edits, reactions and grants."
        );
        assert!(text(0, true).unwrap().contains("at least 0 visible") && text(0, false).is_none());
    }
}
