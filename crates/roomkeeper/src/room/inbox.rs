//! `roomkeeper room inbox`: the user's rooms with their unread counts, once or as they change.

use std::time::Duration;

use anyhow::{Result, ensure};
use roomkeeper_client::types::{NotifyLevel, NotifySetting, RoomName};
use roomkeeper_client::{Client, Inbox, Summary, ViewStatus};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::timeout;

use super::conversation::{meta_json, title};
use super::read::{message_json, message_text};
use super::tail::time;
use crate::cli::print;

/// After this long without news, the rooms that are known are printed. A node waits 5 s for a shard's owner.
const QUIET: Duration = Duration::from_secs(12);
const INCOMPLETE: &str = "some rooms may be missing or out of date, because their owner does not answer";

pub(super) async fn inbox(client: &Client, follow: bool, json: bool) -> Result<()> {
    let mut updates = client.inbox().await?;
    let mut shown = read(&mut updates)?;
    while !is_live(&shown) {
        let has_news = |inbox: &Inbox| {
            inbox.rooms.len() > shown.rooms.len() || !matches!(inbox.status, ViewStatus::Stale)
        };
        let is_late = timeout(QUIET, updates.wait_for(has_news)).await.is_err();
        shown = read(&mut updates)?;
        if is_late {
            break;
        }
    }
    show_all(&shown, json);
    if !follow {
        ensure!(is_live(&shown), "{INCOMPLETE}: see `roomkeeper status`");
        return Ok(());
    }
    if !is_live(&shown) {
        eprintln!("-- {INCOMPLETE}");
    }
    loop {
        updates.changed().await?;
        let inbox = read(&mut updates)?;
        show_changes(&shown, &inbox, json);
        shown = inbox;
    }
}

fn is_live(inbox: &Inbox) -> bool {
    matches!(inbox.status, ViewStatus::Live)
}

fn read(updates: &mut watch::Receiver<Inbox>) -> Result<Inbox> {
    let inbox = updates.borrow_and_update().clone();
    match inbox.status {
        ViewStatus::Failed(error) => Err(error.into()),
        _ => Ok(inbox),
    }
}

fn show_all(inbox: &Inbox, json: bool) {
    let rooms = inbox.by_recency();
    if json {
        return rooms.iter().for_each(|(room, summary)| println!("{}", line(room, summary, json)));
    }
    let is_wide = rooms.iter().any(|(_, summary)| summary.meta.is_some() || summary.mentions > 0);
    let mut table = match is_wide {
        true => print::table(["ROOM", "TITLE", ">UNREAD", ">MENTIONS", "TIME", "LAST MESSAGE"]),
        false => print::table(["ROOM", ">UNREAD", "TIME", "LAST MESSAGE"]),
    };
    for (room, summary) in &rooms {
        let time = summary.time().map_or("-".to_owned(), time);
        let cells = [
            Some(room.to_string()),
            is_wide.then(|| title(summary.meta.as_deref()).unwrap_or_else(|| "-".to_owned())),
            Some(print::number(summary.counts().total())),
            is_wide.then(|| print::number(summary.mentions)),
            Some(time),
            Some(preview(summary)),
        ];
        table.add_row(cells.into_iter().flatten());
    }
    super::show_rooms(&table, rooms.len(), false);
}

fn show_changes(before: &Inbox, now: &Inbox, json: bool) {
    for room in before.rooms.keys().filter(|room| !now.rooms.contains_key(*room)) {
        match json {
            true => println!("{}", json!({ "room": room, "removed": true })),
            false => println!("{room}: removed"),
        }
    }
    for (room, summary) in now.rooms.iter().filter(|(room, summary)| before.rooms.get(*room) != Some(summary))
    {
        let changed = line(room, summary, json);
        if before.rooms.get(room).is_none_or(|former| line(room, former, json) != changed) {
            println!("{}", changed.trim_end());
        }
    }
    let is_outdated = |inbox: &Inbox| inbox.stale.iter().any(|room| inbox.rooms.contains_key(room));
    match (is_outdated(before), is_outdated(now)) {
        (false, true) => eprintln!("-- waiting for the owners of some rooms"),
        (true, false) => eprintln!("-- up to date again"),
        _ => {}
    }
}

fn line(room: &RoomName, summary: &Summary, json: bool) -> String {
    let Summary { committed, unread, mentions, last, meta, .. } = summary;
    if !json {
        let title = title(meta.as_deref()).map(|title| format!(" {}", json!(title))).unwrap_or_default();
        let mentions =
            if *mentions > 0 { format!(", {}", print::count(*mentions, "mention")) } else { String::new() };
        return format!(
            "{room}{title}: {} unread{mentions}  {}",
            print::number(summary.counts().total()),
            preview(summary)
        );
    }
    let last = last.as_ref().map_or_else(|| "null".to_owned(), message_json);
    format!(
        r#"{{"committed":{},"last":{last},"room":{},"unread":{unread}{}}}"#,
        committed.get(),
        json!(room),
        conversation_fields(summary)
    )
}

/// The JSON fields that a summary has only where they apply, each after a comma.
fn conversation_fields(summary: &Summary) -> String {
    let fields = [
        ("mentions", json!((summary.mentions > 0).then_some(summary.mentions))),
        ("replies", json!((summary.replies > 0).then_some(summary.replies))),
        ("thread_unread", json!((summary.thread_unread > 0).then_some(summary.thread_unread))),
        ("thread_mentions", json!((summary.thread_mentions > 0).then_some(summary.thread_mentions))),
        ("threads", json!((!summary.threads.is_empty()).then_some(&summary.threads))),
        ("meta", json!(summary.meta.as_deref().map(meta_json))),
        ("members", json!((!summary.first_members.is_empty()).then_some(&summary.first_members))),
        ("member_count", json!((summary.member_count > 0).then_some(summary.member_count))),
        ("receipts", json!(summary.receipts.then_some(true))),
        (
            "default_level",
            json!((summary.default_level != NotifyLevel::All).then_some(summary.default_level)),
        ),
        ("notify", json!((summary.notify != NotifySetting::default()).then_some(summary.notify))),
        ("restricted_until", json!(summary.restricted_until)),
    ];
    let present = fields.into_iter().filter(|(_, value)| !value.is_null());
    present.map(|(key, value)| format!(r#","{key}":{value}"#)).collect()
}

fn preview(summary: &Summary) -> String {
    let Some(last) = &summary.last else { return String::new() };
    let count = last.item.files().len() as u64;
    let files = if count > 0 { format!("[{}] ", print::count(count, "file")) } else { String::new() };
    format!("{files}<{}> {:.60}", last.item.from, message_text(last).replace('\n', " "))
}
