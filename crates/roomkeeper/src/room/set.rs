//! `roomkeeper room set`: changes the limits of an existing room.

use std::fmt::Display;
use std::num::{NonZeroU32, NonZeroU64};
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use roomkeeper_client::Client;
use roomkeeper_client::types::{OptionsChange, RoomName};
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
    /// In a terminal, do not ask before a --retain of less than an hour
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
    /// Keep only the newest N messages, or none for no limit; edits, reactions and grants count too
    #[arg(long, value_name = "N")]
    retain_messages: Option<Limit<NonZeroU64>>,
    /// Keep only the newest messages, up to this much data, such as 10MB, or none for no limit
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
    let bytes = NonZeroU64::new(roomkeeper_text::parse_size(text)?)
        .ok_or("expected more than zero bytes; `none` removes the limit")?;
    Ok(Limit(Some(bytes)))
}

/// Asks before a retention of less than an hour, because `6m` means minutes and not months.
async fn confirm_retention(room: &RoomName, time: Duration) -> Result<()> {
    if time >= Duration::from_hours(1) {
        return Ok(());
    }
    let age = roomkeeper_text::duration_text(time.as_secs_f64() * 1_000.0);
    let question = format!(
        "Delete the messages of {room} for good once they are {age} old? Type yes or no. Silence for a minute means yes: "
    );
    let Some(typed) = prompt::ask(&question).await? else { return Ok(()) };
    ensure!(matches!(typed.trim().to_lowercase().as_str(), "y" | "yes"), "nothing was changed");
    Ok(())
}

pub(super) async fn set(client: &Client, connect: &ConnectArgs, args: SetArgs, json: bool) -> Result<()> {
    let SetArgs { room, limits, yes, admin } = args;
    if let Some(Limit(Some(time))) = &limits.retain
        && !yes
    {
        confirm_retention(&room, **time).await?;
    }
    let millis = |time: humantime::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let mut change = OptionsChange::default();
    change.retain_ms = limits.retain.map(|limit| limit.0.map(millis));
    change.retain_messages = limits.retain_messages.map(|limit| limit.0.map(NonZeroU64::get));
    change.retain_bytes = limits.retain_bytes.map(|limit| limit.0.map(NonZeroU64::get));
    change.max_members = limits.max_members.map(|limit| limit.0.map(NonZeroU32::get));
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
