//! `roomkeeper room deleted`, `undelete`, `purge` and `keep-deleted`: the deleted rooms that the cluster keeps for a day.

use anyhow::{Error, Result, bail};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use reqwest::Method;
use roomkeeper_client::types::{LifeId, RoomName};
use roomkeeper_transfer::trash::{DeletedRoom, DeletedRooms, Trash, Undeleted};
use serde_json::{Value, json};

use super::confirm_by_name;
use crate::cli::admin::{AdminArgs, percent_encode};
use crate::cli::{ConnectArgs, print};

const PATH: &str = "/v1/deleted-rooms";
const NOT_KEEPING: &str =
    "This cluster deletes rooms at once: `roomkeeper room keep-deleted on` keeps them for a day.";

/// Flags of `room deleted`.
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// List only names with this prefix
    #[arg(long)]
    prefix: Option<String>,
    /// List at most this many rooms
    #[arg(long, default_value_t = 1_000)]
    limit: usize,
    #[command(flatten)]
    admin: AdminArgs,
}

/// A deleted room.
#[derive(Debug, Args)]
struct Target {
    /// The name that the room had
    room: RoomName,
    /// The room's life from `room deleted`, if several deleted rooms have that name
    #[arg(long)]
    life: Option<LifeId>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Flags of `room undelete`.
#[derive(Debug, Args)]
pub(super) struct UndeleteArgs {
    #[command(flatten)]
    target: Target,
    /// Bring it back under this name
    #[arg(long = "as", value_name = "NAME")]
    name: Option<RoomName>,
}

/// Flags of `room purge`.
#[derive(Debug, Args)]
pub(super) struct PurgeArgs {
    #[command(flatten)]
    target: Target,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// Flags of `room keep-deleted`.
#[derive(Debug, Args)]
pub(super) struct KeepArgs {
    /// The new setting; without it, the present one is shown
    setting: Option<Switch>,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Switch {
    On,
    Off,
}

/// Prints the deleted rooms of the shards that can be read, and then fails if any cannot.
pub(super) async fn list(
    connect: &ConnectArgs,
    ListArgs { prefix, limit, admin }: ListArgs,
    json: bool,
) -> Result<()> {
    let prefix = prefix.unwrap_or_default();
    let mut all = read_pages(connect, &admin, &prefix, |rooms| rooms.len() >= limit).await?;
    let has_more = all.next.is_some() || all.rooms.len() > limit;
    all.rooms.truncate(limit);
    if json {
        for room in &all.rooms {
            println!("{}", serde_json::to_string(room)?);
        }
    } else {
        show(&all.rooms);
        let count = print::count(all.rooms.len() as u64, "deleted room");
        println!("{count}{}", if has_more { ", and more (--limit)" } else { "" });
        if !all.keeping {
            println!("{NOT_KEEPING}");
        }
    }
    check_complete(&all)
}

pub(super) async fn undelete(
    connect: &ConnectArgs,
    UndeleteArgs { target, name }: UndeleteArgs,
    json: bool,
) -> Result<()> {
    let rooms = target.find(connect).await?;
    let [room] = rooms.as_slice() else {
        if !json {
            show(&rooms);
        }
        bail!("{} deleted rooms had the name {}: choose one with --life", rooms.len(), target.room);
    };
    let query = name.map(|name| format!("?as={}", percent_encode(name.as_str()))).unwrap_or_default();
    let path = format!("{PATH}/{}/undelete{query}", room.life);
    let mut is_announced = false;
    let undeleted: Undeleted = loop {
        // The node waits for a few seconds, and answers `{}` if the undelete is still running.
        let answer: Value = serde_json::from_slice(&target.send(connect, Method::POST, &path).await?)?;
        if answer.get("life").is_some() {
            break serde_json::from_value(answer)?;
        }
        if !std::mem::replace(&mut is_announced, true) {
            eprintln!(
                "Bringing back {}. That continues if you stop this command.",
                print::count(room.bytes, "byte")
            );
        }
    };
    if json {
        return print::json(&undeleted);
    }
    println!("{} is back, with {}.", undeleted.room, print::count(undeleted.messages, "item"));
    Ok(())
}

pub(super) async fn purge(connect: &ConnectArgs, PurgeArgs { target, yes }: PurgeArgs) -> Result<()> {
    let rooms = target.find(connect).await?;
    let purged = format!("{} named {}", print::count(rooms.len() as u64, "deleted room"), target.room);
    if !yes {
        show(&rooms);
        confirm_by_name(&target.room, "purging cannot be undone", &format!("Remove {purged} for good?"))?;
    }
    for room in &rooms {
        target.send(connect, Method::DELETE, &format!("{PATH}/{}", room.life)).await?;
    }
    println!("Purged {purged}.");
    Ok(())
}

pub(super) async fn keep(
    connect: &ConnectArgs,
    KeepArgs { setting, admin }: KeepArgs,
    json: bool,
) -> Result<()> {
    let is_keeping = match setting {
        Some(setting) => {
            let body = json!({ "keeping": setting == Switch::On });
            admin.send(connect, Method::PUT, PATH, &body).await?.map_err(Error::msg)?;
            setting == Switch::On
        }
        None => admin.get::<DeletedRooms>(connect, &format!("{PATH}?limit=1")).await?.keeping,
    };
    match is_keeping {
        _ if json => println!("{}", json!({ "keeping": is_keeping })),
        true => println!("Deleted rooms are kept for a day."),
        false => println!(
            "Rooms are deleted at once. Those that `roomkeeper room deleted` lists stay until they expire."
        ),
    }
    Ok(())
}

impl Target {
    /// At least one room, the oldest deletion first.
    async fn find(&self, connect: &ConnectArgs) -> Result<Vec<DeletedRoom>> {
        let name = &self.room;
        // Longer names follow the name itself.
        let is_past = |rooms: &[DeletedRoom]| rooms.last().is_some_and(|last| last.room != *name);
        let mut all = read_pages(connect, &self.admin, name.as_str(), is_past).await?;
        all.rooms.retain(|room| room.room == *name && self.life.is_none_or(|life| life == room.life));
        all.rooms.sort_by_key(|room| room.deleted);
        if all.rooms.is_empty() {
            check_complete(&all)?;
            let life = self.life.map(|life| format!(" and the life {life}")).unwrap_or_default();
            let advice = match all.keeping {
                true => "`roomkeeper room deleted` lists those that are kept",
                false => "this cluster deletes rooms at once",
            };
            bail!(
                "no deleted room has the name {name}{life}: {advice}. A backup may have it: see `roomkeeper backup restore --help`"
            );
        }
        Ok(all.rooms)
    }

    async fn send(&self, connect: &ConnectArgs, method: Method, path: &str) -> Result<Bytes> {
        self.admin.send(connect, method, path, &()).await?.map_err(Error::msg)
    }
}

/// Reads pages until the rooms so far are enough.
async fn read_pages(
    connect: &ConnectArgs,
    admin: &AdminArgs,
    prefix: &str,
    is_enough: impl Fn(&[DeletedRoom]) -> bool,
) -> Result<DeletedRooms> {
    let path = format!("{PATH}?limit={}&prefix={}", Trash::PAGE_MAX, percent_encode(prefix));
    let mut all: DeletedRooms = admin.get(connect, &path).await?;
    while let Some(after) = all.next.as_deref().filter(|_| !is_enough(&all.rooms)) {
        let page: DeletedRooms =
            admin.get(connect, &format!("{path}&after={}", percent_encode(after))).await?;
        all.rooms.extend(page.rooms);
        all.errors.extend(page.errors);
        all.next = page.next;
    }
    Ok(all)
}

fn check_complete(all: &DeletedRooms) -> Result<()> {
    match all.errors.first() {
        Some(error) => bail!("some deleted rooms are missing, because {error}"),
        None => Ok(()),
    }
}

fn show(rooms: &[DeletedRoom]) {
    let mut table = print::table(["ROOM", ">ITEMS", ">BYTES", "DELETED", "KEPT UNTIL", "LIFE"]);
    for DeletedRoom { room, life, deleted, expires, messages, bytes } in rooms {
        table.add_row([
            room.to_string(),
            print::number(*messages),
            print::number(*bytes),
            print::time(deleted.millis()),
            print::time(expires.millis()),
            life.to_string(),
        ]);
    }
    print::show(&table);
}
