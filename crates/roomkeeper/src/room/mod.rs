//! `roomkeeper room …`: manages, reads and writes rooms.

mod activity;
mod caption;
mod conversation;
mod create;
mod deleted;
mod download;
mod files;
mod grants;
mod inbox;
mod largest;
mod outage;
mod own_rooms;
mod publish;
mod read;
mod search;
pub(crate) mod set;
mod tail;
mod top;
pub(crate) mod transfer;

use std::io::{IsTerminal, Write};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::{Args, Subcommand};
use roomkeeper_client::protocol::{RoomOptions, Rooms};
use roomkeeper_client::types::{Access, ConsumerId, Offset, RoomName, UserId};
use roomkeeper_client::{Client, LocalCopy, RoomInfo};
use serde_json::json;

use self::conversation::{meta_json, title};
use self::outage::{unless_outage, until_outage};
use self::own_rooms::Retry;
use self::tail::{members_json, since};
use crate::cli::admin::AdminArgs;
use crate::cli::{ConnectArgs, print};

/// Rooms of one page of the list.
const PAGE: u32 = 1_000;

/// `roomkeeper room`.
#[derive(Debug, Args)]
pub(crate) struct RoomArgs {
    #[command(subcommand)]
    command: RoomCommand,
    #[command(flatten)]
    connect: ConnectArgs,
    /// User name to act as, in a cluster without tokens [default: cli]
    #[arg(long, global = true)]
    user: Option<String>,
    /// Print JSON, one object per room or message
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum RoomCommand {
    /// List the rooms, sorted by name; `room largest` lists them by size
    List {
        /// List only names with this prefix
        #[arg(long)]
        prefix: Option<String>,
        /// List at most this many rooms
        #[arg(long, default_value_t = 1_000)]
        limit: usize,
        /// List only the rooms in which you have a grant, with unread count and last message
        #[arg(long)]
        granted: bool,
    },
    /// List the rooms by size, the largest first. Requires the role operator
    Largest(largest::LargestArgs),
    /// Show a room's title, owner, options, offsets and replicas
    #[command(alias = "info")]
    Show {
        /// The room
        room: RoomName,
    },
    /// Create a room
    Create(create::CreateArgs),
    /// Change a room's description, or whether it has read receipts
    Describe(conversation::DescribeArgs),
    /// Let a user into a room that was created with --access granted, or change the user's actions
    Grant(grants::GrantArgs),
    /// Remove a user's grant
    Revoke {
        /// The room
        room: RoomName,
        /// The user who loses the grant
        member: UserId,
    },
    /// List a room's grants
    Grants {
        /// The room
        room: RoomName,
    },
    /// Keep a user from writing to a room for a time
    Restrict(conversation::RestrictArgs),
    /// Change a room's limits. It first says how many messages the new limits delete for good
    Set(set::SetArgs),
    /// Write a room with its messages, cursors and app state as JSON Lines
    Export(transfer::ExportArgs),
    /// Create a room from an export, with the same ids, authors, times and offsets
    Import(transfer::ImportArgs),
    /// Show the busiest rooms and users, and the clients that reach a limit
    Top(top::TopArgs),
    /// Delete a room and all its messages. `room undelete` brings it back for a day, unless `room keep-deleted` is off
    Delete {
        /// The room
        room: RoomName,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List the deleted rooms that can be brought back. Requires the role operator
    Deleted(deleted::ListArgs),
    /// Bring a deleted room back, with its messages, files, members and app state. Requires the role admin
    Undelete(deleted::UndeleteArgs),
    /// Remove the deleted rooms of a name for good, now. Requires the role admin
    Purge(deleted::PurgeArgs),
    /// Show or set whether the cluster keeps deleted rooms for a day. Setting it requires the role admin
    KeepDeleted(deleted::KeepArgs),
    /// Print messages in their latest state: the newest, around one, from a time on, or of a thread
    Read(read::ReadArgs),
    /// List the rooms in which you have a grant by their last message, with unread counts
    Inbox {
        /// Keep running, and print a line whenever a room changes
        #[arg(long)]
        follow: bool,
    },
    /// Count users' unread messages and mentions, in their granted rooms that are not muted
    Unread(conversation::UnreadArgs),
    /// Replace your notification setting in a room: its level and its mute
    Notify(conversation::NotifyArgs),
    /// Find messages by their text, newest first
    Search(search::SearchArgs),
    /// Print a room's messages as they arrive
    Tail(tail::TailArgs),
    /// Append a message, or one per line of standard input
    Publish(publish::PublishArgs),
    /// Save a message's file
    Download(download::DownloadArgs),
    /// Give one of your messages new content
    Edit(publish::EditArgs),
    /// Remove the content of a message and of its edits for good
    Redact(publish::TargetArgs),
    /// Append the messages of a hold, and print their offsets
    Confirm(publish::HoldArgs),
    /// Discard the messages of a hold
    Rollback(publish::HoldArgs),
    /// Send a signal to the room's current subscribers, without storing it
    Signal(publish::SignalArgs),
    /// Show who is in the room
    Presence {
        /// The room
        room: RoomName,
    },
    /// Move a consumer's durable cursor, and print it
    Commit(CommitArgs),
    /// Print a consumer's durable cursor, or 0 if it has committed nothing
    Cursor(CursorArgs),
}

/// Runs `roomkeeper room`.
pub(crate) async fn run(args: RoomArgs) -> Result<()> {
    ensure!(
        args.user.is_none() || !args.connect.is_token_from_profile,
        "--user: the profile's token decides who you are. Leave out --user, or pass that user's token with --token"
    );
    let client = args.connect.client(args.user.as_deref().unwrap_or("cli")).await?;
    match args.command {
        RoomCommand::List { prefix, limit, granted: true } => {
            grants::list(&client, prefix, limit, args.json).await
        }
        RoomCommand::List { prefix, limit, .. } => list(&client, prefix, limit, args.json).await,
        RoomCommand::Largest(largest) => largest::largest(&args.connect, largest, args.json).await,
        RoomCommand::Show { room } => show(&client, &room, args.json).await,
        RoomCommand::Create(create) => create::create(&client, create, args.json).await,
        RoomCommand::Describe(describe) => conversation::describe(&client, describe, args.json).await,
        RoomCommand::Grant(grant) => grants::grant(&client, grant, args.json).await,
        RoomCommand::Revoke { room, member } => grants::revoke(&client, &room, member, args.json).await,
        RoomCommand::Grants { room } => grants::grants(&client, &room, args.json).await,
        RoomCommand::Restrict(restrict) => conversation::restrict(&client, restrict, args.json).await,
        RoomCommand::Set(set) => set::set(&client, &args.connect, set, args.json).await,
        RoomCommand::Export(export) => transfer::export(&client, export).await,
        RoomCommand::Import(import) => transfer::import(&client, import, args.json).await,
        RoomCommand::Top(top) => top::top(&client, &args.connect, top, args.json).await,
        RoomCommand::Delete { room, yes, admin } => delete(&client, &args.connect, &admin, room, yes).await,
        RoomCommand::Deleted(list) => deleted::list(&args.connect, list, args.json).await,
        RoomCommand::Undelete(undelete) => deleted::undelete(&args.connect, undelete, args.json).await,
        RoomCommand::Purge(purge) => deleted::purge(&args.connect, purge).await,
        RoomCommand::KeepDeleted(keep) => deleted::keep(&args.connect, keep, args.json).await,
        RoomCommand::Read(read) => read::read(&client, read, args.json).await,
        RoomCommand::Inbox { follow } => inbox::inbox(&client, follow, args.json).await,
        RoomCommand::Unread(unread) => conversation::unread(&client, unread, args.json).await,
        RoomCommand::Notify(notify) => conversation::notify(&client, notify, args.json).await,
        RoomCommand::Search(search) => search::search(&client, search, args.json).await,
        RoomCommand::Tail(tail) => tail::tail(&client, tail, args.json).await,
        RoomCommand::Publish(publish) => publish::publish(&client, publish).await,
        RoomCommand::Download(download) => download::download(&client, download, args.json).await,
        RoomCommand::Edit(edit) => publish::change(&client, edit.target, Some((&edit.text, edit.data))).await,
        RoomCommand::Redact(target) => publish::change(&client, target, None).await,
        RoomCommand::Confirm(hold) => publish::confirm(&client, hold).await,
        RoomCommand::Rollback(hold) => publish::rollback(&client, hold).await,
        RoomCommand::Signal(signal) => publish::signal(&client, signal).await,
        RoomCommand::Presence { room } => show_members(&client, room, args.json).await,
        RoomCommand::Commit(commit) => move_cursor(&client, commit, args.json).await,
        RoomCommand::Cursor(cursor) => show_cursor(&client, cursor, args.json).await,
    }
}

async fn list(client: &Client, prefix: Option<String>, limit: usize, json: bool) -> Result<()> {
    let mut table = print::table(["ROOM", ">MESSAGES", ">FIRST", ">NEXT", ">MEMBERS", "OWNER"]);
    let mut after = None;
    let mut listed = 0;
    while listed < limit {
        let left = u32::try_from(limit - listed).unwrap_or(PAGE).min(PAGE);
        let query = Rooms { prefix: prefix.clone(), after, limit: Some(left), ..Rooms::default() };
        let page = client.rooms(&query).await?;
        listed += page.rooms.len();
        for room in page.rooms {
            let owner = room.owner.map_or("-".to_owned(), |owner| owner.to_string());
            if json {
                let object = json!({
                    "room": room.room, "messages": room.messages, "first": room.first, "next": room.next,
                    "members": room.members, "owner": room.owner, "life": room.life.to_string(),
                });
                println!("{object}");
            } else {
                let members = room.members.map_or("-".to_owned(), print::number);
                table.add_row([
                    room.room.to_string(),
                    print::number(room.messages),
                    room.first.get().to_string(),
                    room.next.get().to_string(),
                    members,
                    owner,
                ]);
            }
        }
        after = page.next.map(String::from);
        if after.is_none() {
            break;
        }
    }
    if !json {
        show_rooms(&table, listed, after.is_some());
    }
    Ok(())
}

fn show_rooms(table: &print::Table, listed: usize, has_more: bool) {
    print::show(table);
    println!("{}{}", print::count(listed as u64, "room"), if has_more { ", and more (--limit)" } else { "" });
}

async fn show(client: &Client, room: &RoomName, json: bool) -> Result<()> {
    let info = client.room_info(room).await?;
    let (access, meta, receipts) = (info.options.access.unwrap_or_default(), &info.meta, info.receipts);
    let map = client.cluster_map().await?;
    let copies = map.nodes.iter().map(|node| async {
        // A node that does not answer has no copy to show; `status` is about nodes.
        let copy = match client.copy_at(node, room).await {
            // Its URL is a load balancer's.
            Ok(Some(copy)) if copy.node != node.node => Err(format!("{} answers at {}", copy.node, node.url)),
            copy => copy.map_err(|error| error.to_string()),
        };
        (node.node, copy)
    });
    let copies: Vec<_> = futures::future::join_all(copies).await;
    let copies: Vec<(_, Result<LocalCopy, String>)> =
        copies.into_iter().filter_map(|(node, copy)| Some((node, copy.transpose()?))).collect();
    if json {
        let copies: Vec<_> = copies.iter().filter_map(|(_, copy)| copy.as_ref().ok()).collect();
        let meta = meta.as_deref().map(meta_json);
        return print::json(
            &json!({ "info": info, "access": access, "meta": meta, "receipts": receipts, "copies": copies }),
        );
    }
    show_info(&info);
    println!("access    {}", if access == Access::Granted { "granted: users need a grant" } else { "token" });
    if let Some(title) = title(meta.as_deref()) {
        println!("title     {title}");
    }
    if let Some(meta) = meta {
        println!("meta      {}", meta_json(meta));
    }
    if receipts {
        println!("receipts  members see how far the others have read");
    }
    let mut table = print::table(["COPY ON", ">NEXT", ">LAG", "HASH"]);
    for (node, copy) in copies {
        let lag = info.replicas.iter().find(|replica| replica.node == node).and_then(|replica| replica.lag);
        let lag = lag.map_or("-".to_owned(), print::number);
        match copy {
            Ok(copy) => table.add_row([node.to_string(), copy.next.get().to_string(), lag, copy.hash]),
            Err(error) => table.add_row([node.to_string(), "-".to_owned(), lag, error]),
        };
    }
    println!();
    print::show(&table);
    Ok(())
}

fn show_info(info: &RoomInfo) {
    let owner = info.owner.map_or("none, one is being elected".to_owned(), |owner| owner.to_string());
    println!("room      {}", info.room);
    println!("owner     {owner}, epoch {}", info.epoch.get());
    if let Some(life) = info.life {
        println!("life      {life}");
    }
    if let Some(shard) = info.shard {
        println!("shard     {shard}{}", if info.placed { ", where it was put at its creation" } else { "" });
    }
    let messages = info.messages.unwrap_or_else(|| info.next.get().saturating_sub(info.first.get()));
    println!(
        "messages  {}: offsets from {}, next {}",
        print::number(messages),
        info.first.get(),
        info.next.get()
    );
    if let Some(bytes) = info.bytes {
        println!("data      {} bytes", print::number(bytes));
    }
    println!("options   {}", options_in_words(&info.options));
}

fn options_in_words(options: &RoomOptions) -> String {
    let retained = [
        options.retain_ms.map(|ms| humantime::format_duration(Duration::from_millis(ms)).to_string()),
        options.retain_messages.map(|items| print::count(items, "item")),
        options.retain_bytes.map(|bytes| print::count(bytes, "byte")),
    ];
    let retained: Vec<String> = retained.into_iter().flatten().collect();
    let retained = match retained.as_slice() {
        [] => "keeps everything".to_owned(),
        bounds => format!("keeps at most {}", bounds.join(", ")),
    };
    let presence = if options.presence == Some(false) { ", no presence" } else { "" };
    let members = options
        .max_members
        .map_or(String::new(), |most| format!(", at most {}", print::count(most.into(), "user")));
    let proofs = if options.proofs == Some(true) { ", with proofs" } else { "" };
    retained + presence + &members + proofs
}

async fn delete(
    client: &Client,
    connect: &ConnectArgs,
    admin: &AdminArgs,
    room: RoomName,
    yes: bool,
) -> Result<()> {
    if !yes {
        let warning = format!("deleting {room} loses all its messages");
        confirm_by_name(&room, &warning, &format!("Delete {room} and all its messages?"))?;
    }
    let handle = client.room(room.clone());
    if let Err(refusal) = until_outage(&handle, handle.delete()).await? {
        Retry { admin, connect, room: &room, refusal }.delete().await?;
    }
    println!("{room} deleted");
    Ok(())
}

/// Asks the operator to type the room's name. Without a terminal, fails with the `warning`.
fn confirm_by_name(room: &RoomName, warning: &str, question: &str) -> Result<()> {
    if !std::io::stdin().is_terminal() {
        bail!("{warning}: pass --yes to skip the confirmation");
    }
    print!("{question} Type the room's name: ");
    std::io::stdout().flush()?;
    let mut typed = String::new();
    std::io::stdin().read_line(&mut typed)?;
    ensure!(typed.trim() == room.as_str(), "the name does not match: nothing was deleted");
    Ok(())
}

/// A consumer's cursor.
#[derive(Debug, Args)]
struct CursorArgs {
    /// The room
    room: RoomName,
    /// The consumer's name
    consumer: ConsumerId,
    /// The consumer's user, if not you. Requires the manage action
    #[arg(long, value_name = "USER")]
    of: Option<UserId>,
}

/// Flags of `room commit`.
#[derive(Debug, Args)]
struct CommitArgs {
    #[command(flatten)]
    cursor: CursorArgs,
    /// The last message that counts as processed
    #[arg(value_parser = parse_offset)]
    offset: Offset,
    /// Set the cursor unconditionally, even backwards; 0 removes it. Requires the manage action
    #[arg(long, visible_alias = "back")]
    reset: bool,
}

/// Prints who is there.
async fn show_members(client: &Client, room: RoomName, json: bool) -> Result<()> {
    let members = client.room(room).presence().await?;
    if json {
        members_json(&members).iter().for_each(|member| println!("{member}"));
        return Ok(());
    }
    let mut table = print::table(["USER", "DEVICE", "SINCE"]);
    for member in &members {
        let device = member.device.as_deref().unwrap_or("-").to_owned();
        table.add_row([member.user.to_string(), device, since(member)]);
    }
    print::show(&table);
    println!("{}", print::count(members.len() as u64, "member"));
    Ok(())
}

/// Moves a cursor and prints it.
async fn move_cursor(client: &Client, args: CommitArgs, json: bool) -> Result<()> {
    let CursorArgs { room, consumer, of } = args.cursor;
    let room = client.room(room);
    let committed = match (args.reset, args.offset) {
        (true, offset) => unless_outage(&room, room.reset_cursor(of, consumer.clone(), offset)).await?,
        _ if of.is_some() => bail!("--of: another user's cursor can be set only with --reset"),
        (false, Offset(0)) => bail!("OFFSET: expected 1 or more; with --reset, 0 removes the cursor"),
        (false, offset) => unless_outage(&room, room.commit(consumer.clone(), offset)).await?,
    };
    print_cursor(&consumer, committed, json);
    Ok(())
}

/// Prints a cursor.
async fn show_cursor(client: &Client, args: CursorArgs, json: bool) -> Result<()> {
    let CursorArgs { room, consumer, of } = args;
    let room = client.room(room);
    let committed = match of {
        Some(user) => room.cursor_of(user, consumer.clone()).await?,
        None => room.cursor(consumer.clone()).await?,
    };
    print_cursor(&consumer, committed, json);
    Ok(())
}

fn print_cursor(consumer: &ConsumerId, committed: Offset, json: bool) {
    if json {
        println!("{}", json!({ "consumer": consumer, "committed": committed }));
    } else {
        println!("{}", committed.get());
    }
}

fn parse_offset(text: &str) -> Result<Offset, String> {
    match text.trim_start_matches('o').parse() {
        Ok(offset) => Ok(Offset(offset)),
        Err(_) => Err("expected an offset".to_owned()),
    }
}
