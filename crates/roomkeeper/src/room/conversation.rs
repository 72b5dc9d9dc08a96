//! `roomkeeper room describe`, `notify`, `restrict` and `unread`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::Args;
use roomkeeper_client::types::{NotifyLevel, NotifySetting, RoomName, Timestamp, UserId};
use roomkeeper_client::{Badge, Client, Description};
use serde_json::{Map, Value, json};

use crate::cli::input::json_fault;
use crate::cli::print;

/// Flags of `room describe`.
#[derive(Debug, Args)]
pub(super) struct DescribeArgs {
    /// The room
    room: RoomName,
    #[command(flatten)]
    change: DescriptionArgs,
}

#[derive(Debug, Args)]
#[group(required = true)]
struct DescriptionArgs {
    /// Replace the whole description by this JSON object, such as '{"title": "Lunch"}'; '{}' removes it
    #[arg(long, value_name = "JSON", value_parser = parse_meta)]
    meta: Option<Bytes>,
    /// Let members see how far the others have read
    #[arg(long)]
    receipts: bool,
    /// Stop showing how far members have read
    #[arg(long, conflicts_with = "receipts")]
    no_receipts: bool,
}

/// Flags of `room notify`.
#[derive(Debug, Args)]
pub(super) struct NotifyArgs {
    /// The room
    room: RoomName,
    #[command(flatten)]
    setting: SettingArgs,
    /// The user whose setting it is, if not you. Requires the manage action
    #[arg(long, value_name = "USER")]
    of: Option<UserId>,
}

#[derive(Debug, Args)]
#[group(required = true)]
struct SettingArgs {
    /// Which messages notify: all, mentions or none. Without it, or with `default`: all up to 100 members, and otherwise mentions
    #[arg(long, value_parser = parse_level)]
    level: Option<NotifyLevel>,
    /// Notify of nothing for this long: 8h, 7d. Without it, a mute ends
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    mute_for: Option<Duration>,
}

/// Flags of `room restrict`.
#[derive(Debug, Args)]
pub(super) struct RestrictArgs {
    /// The room
    room: RoomName,
    /// The user who may not write
    #[arg(value_name = "USER")]
    member: UserId,
    #[command(flatten)]
    period: PeriodArgs,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct PeriodArgs {
    /// For this long: 10m, 7d
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration)]
    duration: Option<Duration>,
    /// End the restriction now
    #[arg(long)]
    lift: bool,
}

/// Flags of `room unread`.
#[derive(Debug, Args)]
pub(super) struct UnreadArgs {
    /// Up to 100 users; defaults to you. Others require the manage action
    #[arg(value_name = "USER")]
    users: Vec<UserId>,
    /// Count only the rooms whose names have this prefix
    #[arg(long)]
    prefix: Option<String>,
}

pub(super) async fn describe(client: &Client, args: DescribeArgs, json: bool) -> Result<()> {
    let DescribeArgs { room, change } = args;
    let mut description = Description::default();
    description.meta = change.meta;
    description.receipts = (change.receipts || change.no_receipts).then_some(change.receipts);
    client.describe(&room, description).await?;
    if json {
        println!("{}", json!({ "room": room }));
    } else {
        println!("{room} described");
    }
    Ok(())
}

pub(super) async fn notify(client: &Client, args: NotifyArgs, json: bool) -> Result<()> {
    let NotifyArgs { room, setting, of } = args;
    let muted_until = setting.mute_for.map(from_now);
    let wanted = NotifySetting { level: setting.level.unwrap_or_default(), muted_until };
    let NotifySetting { level, muted_until } = client.notify(&room, of, wanted).await?;
    if json {
        println!("{}", json!({ "room": room, "level": level, "muted_until": muted_until }));
    } else {
        let mute = muted_until.map(|until| format!(", muted until {}", print::time(until.millis())));
        println!("{room}: level {}{}", level.name(), mute.unwrap_or_default());
    }
    Ok(())
}

pub(super) async fn restrict(client: &Client, args: RestrictArgs, json: bool) -> Result<()> {
    let RestrictArgs { room, member, period } = args;
    let until = period.duration.filter(|_| !period.lift).map(from_now);
    client.restrict(&room, member.clone(), until).await?;
    if json {
        println!("{}", json!({ "room": room, "user": member, "restricted_until": until }));
    } else if let Some(until) = until {
        println!("{member} cannot write to {room} until {}", print::time(until.millis()));
    } else {
        println!("{member} is not restricted in {room}");
    }
    Ok(())
}

pub(super) async fn unread(client: &Client, args: UnreadArgs, json: bool) -> Result<()> {
    let users = (!args.users.is_empty()).then_some(args.users);
    let badges = client.unread(users, args.prefix).await?;
    let mut table = print::table(["USER", ">ROOMS", ">MESSAGES", ">MENTIONS"]);
    for (user, Badge { rooms, messages, mentions, .. }) in badges.users {
        if json {
            println!(
                "{}",
                json!({ "user": user, "rooms": rooms, "messages": messages, "mentions": mentions })
            );
        } else {
            table.add_row([
                user.to_string(),
                print::number(rooms),
                print::number(messages),
                print::number(mentions),
            ]);
        }
    }
    if !json {
        print::show(&table);
    }
    ensure!(
        !badges.is_incomplete,
        "the counts may be too low, because some owners do not answer: see `roomkeeper status`"
    );
    Ok(())
}

/// The time after this duration, by this machine's clock.
fn from_now(duration: Duration) -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_epoch.saturating_add(duration).as_millis()).unwrap_or(u64::MAX))
}

fn parse_level(text: &str) -> Result<NotifyLevel, String> {
    NotifyLevel::from_name(text).ok_or_else(|| "expected default, all, mentions or none".to_owned())
}

pub(super) fn parse_meta(text: &str) -> Result<Bytes, String> {
    let text = roomkeeper_platform::text::trim(text);
    match serde_json::from_str::<Map<String, Value>>(text) {
        Ok(_) => Ok(Bytes::copy_from_slice(text.as_bytes())),
        Err(error) => {
            Err(format!(r#"expected a JSON object such as {{"title": "Lunch"}}: {}"#, json_fault(&error)))
        }
    }
}

/// A room's description as JSON. One that `Value` cannot hold becomes a string.
pub(super) fn meta_json(meta: &[u8]) -> Value {
    serde_json::from_slice(meta).unwrap_or_else(|_| Value::from(String::from_utf8_lossy(meta)))
}

/// The title in a room's description, as one short line.
pub(super) fn title(meta: Option<&[u8]>) -> Option<String> {
    let meta = meta_json(meta?);
    Some(format!("{:.60}", meta["title"].as_str()?.replace('\n', " ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meta_is_an_object_whose_title_may_be_missing() {
        let meta = parse_meta(" {\"title\": \"a\\nb\"}\n").unwrap();
        assert_eq!(meta, r#"{"title": "a\nb"}"#);
        assert_eq!(title(Some(meta.as_ref())).as_deref(), Some("a b"));
        assert_eq!(title(Some(br#"{"title": 1}"#.as_slice())), None);
        for wrong in ["", "[]", "Lunch", "{} {}"] {
            assert!(parse_meta(wrong).is_err(), "{wrong}");
        }
    }
}
