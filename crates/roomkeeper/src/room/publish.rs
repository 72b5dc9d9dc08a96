//! `roomkeeper room publish`, `edit`, `redact`, `confirm`, `rollback` and `signal`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use clap::Args;
use roomkeeper_client::protocol::{Data, ErrorCode, From, Limits};
use roomkeeper_client::types::{MessageId, Offset, RoomName, UserId};
use roomkeeper_client::{Client, Draft, Room, message};
use serde::de::IgnoredAny;

use super::caption::read_caption;
use super::files::publish_files;
use super::outage::unless_outage;
use crate::cli::input::{self, Stdin, json_fault};

/// Flags of `room publish`.
#[derive(Debug, Args)]
pub(super) struct PublishArgs {
    /// The room
    room: RoomName,
    /// The text; defaults to standard input. With --file it defaults to an empty text, and - reads all of standard input
    text: Option<String>,
    /// Treat the text as JSON instead of wrapping it in a JSON string
    #[arg(long)]
    data: bool,
    /// Publish all lines as one hold that stays open for at most this long (10s, 5m), and print the ids for `room confirm` and
    /// `room rollback`
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    hold: Option<Duration>,
    /// Publish standard input as one message that grows with each line
    #[arg(long, conflicts_with_all = ["text", "hold"])]
    stream: bool,
    /// Reply in the thread of this message; an offset or an id
    #[arg(long, value_name = "MESSAGE", conflicts_with = "hold")]
    thread: Option<String>,
    /// Keep the reply in its thread, so that it does not count as unread in the room
    #[arg(long, requires = "thread")]
    thread_only: bool,
    /// Mention this user; repeat it for up to 50
    #[arg(long = "mention", value_name = "USER", conflicts_with = "hold")]
    mentions: Vec<UserId>,
    /// Mention everyone. Requires the manage action in a room with more than 100 grants
    #[arg(long, conflicts_with = "hold")]
    mention_all: bool,
    /// Attach this file; repeat it for up to 10. A photo is sent without its coordinates
    #[arg(long = "file", value_name = "PATH", value_parser = input::path(), conflicts_with_all = ["hold", "stream"])]
    files: Vec<PathBuf>,
    /// Send the files byte for byte, so photos and videos keep their location
    #[arg(long, requires = "files")]
    original: bool,
}

/// Whom the messages of one `room publish` address.
struct Audience {
    root: Option<MessageId>,
    stays_in_thread: bool,
    mentions: Vec<UserId>,
    mentions_all: bool,
}

impl Audience {
    fn address(&self, draft: Draft) -> Draft {
        let draft = draft.mentioning(self.mentions.iter().cloned());
        let draft = if self.mentions_all { draft.mentioning_all() } else { draft };
        match self.root {
            Some(root) if self.stays_in_thread => draft.in_thread(root),
            Some(root) => draft.referring_to(root),
            None => draft,
        }
    }

    /// Marks the thread as read up to the user's last reply. The client's own mark may not have left when this process ends.
    async fn mark_read(&self, room: &Room, last: Option<&Offset>) {
        if self.stays_in_thread
            && let Some((root, last)) = self.root.zip(last)
            && let Err(error) = room.mark_thread_read(root, *last).await
            // A user who may only publish has no read position.
            && error.code() != Some(ErrorCode::Forbidden)
        {
            eprintln!("-- the reply is stored, but its thread was not marked as read: {error}");
        }
    }
}

/// A stored message.
#[derive(Debug, Args)]
pub(super) struct TargetArgs {
    /// The room
    room: RoomName,
    /// The message's offset, or its id
    message: String,
}

/// Flags of `room edit`.
#[derive(Debug, Args)]
pub(super) struct EditArgs {
    #[command(flatten)]
    pub(super) target: TargetArgs,
    /// The new text
    pub(super) text: String,
    /// Treat the text as JSON instead of wrapping it in a JSON string
    #[arg(long)]
    pub(super) data: bool,
}

/// A hold.
#[derive(Debug, Args)]
pub(super) struct HoldArgs {
    /// The room
    room: RoomName,
    /// The ids of all messages in the hold, as printed by `room publish --hold`
    #[arg(required = true, value_name = "ID")]
    ids: Vec<MessageId>,
}

/// Flags of `room signal`.
#[derive(Debug, Args)]
pub(super) struct SignalArgs {
    /// The room
    room: RoomName,
    /// The text
    text: String,
    /// Treat the text as JSON instead of wrapping it in a JSON string
    #[arg(long)]
    data: bool,
}

/// Appends a message, or one per line, and prints offsets and what the room's app answers; held, prints ids.
pub(super) async fn publish(client: &Client, args: PublishArgs) -> Result<()> {
    let new = |text: &str| anyhow::Ok(message(data_of(text, args.data)?));
    let room = client.room(args.room);
    let root = match &args.thread {
        Some(root) => Some(find_id(&room, "--thread", root).await?),
        None => None,
    };
    let audience = Audience {
        root,
        stays_in_thread: args.thread_only,
        mentions: args.mentions,
        mentions_all: args.mention_all,
    };
    let text =
        if args.files.is_empty() { args.text } else { Some(read_caption(args.text, args.data).await?) };
    match (text, args.hold) {
        (Some(text), None) => {
            let draft = audience.address(Draft::message(data_of(&text, args.data)?));
            let ok = if args.files.is_empty() {
                unless_outage(&room, room.publish(vec![draft])).await?
            } else {
                publish_files(&room, draft, &args.files, args.original).await?
            };
            show_stored(&ok.offsets, &ok.answers);
            audience.mark_read(&room, ok.offsets.last()).await;
            Ok(())
        }
        (Some(text), Some(time)) => hold(&room, vec![new(&text)?], time).await,
        (None, None) if args.stream => publish_stream(&room, &audience, args.data).await,
        (None, None) => publish_lines(client, &room, &audience, args.data).await,
        (None, Some(time)) => hold(&room, read_hold(&room, args.data).await?, time).await,
    }
}

/// One message per line. Stops reading as soon as they do not fit into one publish.
async fn read_hold(room: &Room, is_json: bool) -> Result<Vec<Draft>> {
    let Limits { max_batch, max_frame, .. } = room.connect().await?.limits.requests;
    let mut lines = Stdin::open();
    let mut messages = Vec::new();
    let mut bytes = 0;
    while let Some((number, data)) = next_data(&mut lines, is_json).await? {
        bytes += data.bytes().len();
        if messages.len() == max_batch as usize || bytes > max_frame as usize {
            bail!("{}: a hold has at most {max_batch} messages and {max_frame} bytes", place(number));
        }
        messages.push(message(data));
    }
    Ok(messages)
}

/// One message per line, several on their way at a time, offsets printed in order.
async fn publish_lines(client: &Client, room: &Room, audience: &Audience, is_json: bool) -> Result<()> {
    let mut lines = Stdin::open();
    let (sender, mut tickets) = tokio::sync::mpsc::channel(client.config().window);
    let publishing = async move {
        loop {
            let sent = match next_data(&mut lines, is_json).await {
                Ok(Some((number, data))) => {
                    let ticket = room.publish_pipelined(vec![audience.address(Draft::message(data))]).await;
                    ticket.map(|ticket| (number, ticket)).with_context(|| place(number))
                }
                Ok(None) => break,
                Err(error) => Err(error),
            };
            // An error waits its turn, so that the lines before it are stored and their offsets are printed.
            let has_failed = sent.is_err();
            if sender.send(sent).await.is_err() || has_failed {
                break;
            }
        }
        anyhow::Ok(())
    };
    let printing = async move {
        let mut last = None;
        while let Some(sent) = tickets.recv().await {
            let (number, ticket) = sent?;
            let ok = unless_outage(room, ticket).await.with_context(|| place(number))?;
            show_stored(&ok.offsets, &ok.answers);
            last = ok.offsets.last().copied();
        }
        audience.mark_read(room, last.as_ref()).await;
        anyhow::Ok(())
    };
    tokio::try_join!(publishing, printing).map(drop)
}

/// The first line opens the stream, and each further one is a part. After an error the stream gets no end, so that no reader takes it
/// for whole.
async fn publish_stream(room: &Room, audience: &Audience, is_json: bool) -> Result<()> {
    let mut lines = Stdin::open();
    let first = next_data(&mut lines, is_json).await?;
    let (number, data) = first.context("there is nothing to stream: standard input has no line")?;
    let opening = audience.address(Draft::stream(data));
    let id = opening.id;
    let ok = unless_outage(room, room.publish(vec![opening])).await.with_context(|| place(number))?;
    show_stored(&ok.offsets, &ok.answers);
    let rest = async {
        let mut parts = 0;
        while let Some((number, data)) = next_part(&mut lines, is_json).await? {
            unless_outage(room, room.publish(vec![Draft::part(id, data).at_part_index(parts)]))
                .await
                .with_context(|| place(number))?;
            parts += 1;
        }
        let nothing = data_of(if is_json { "null" } else { "" }, is_json)?;
        unless_outage(room, room.publish(vec![Draft::end(id, nothing).at_part_index(parts)])).await?;
        anyhow::Ok(())
    };
    rest.await.context("the stream is unfinished")
}

/// A text begins with the line break before it, so that the parts add up to the input.
async fn next_part(lines: &mut Stdin, is_json: bool) -> Result<Option<(usize, Data)>> {
    if is_json {
        return next_data(lines, is_json).await;
    }
    Ok(lines.next().await?.map(|(number, line)| (number, Data::json_string(&format!("\n{line}")))))
}

/// The id of the message that an argument names by offset or id.
pub(super) async fn find_id(room: &Room, argument: &str, name: &str) -> Result<MessageId> {
    match (name.parse::<MessageId>(), super::parse_offset(name)) {
        (Ok(id), _) => Ok(id),
        (_, Ok(offset @ Offset(1..))) => {
            let page = room.history(From::Range(offset, offset), 1).await?;
            Ok(page.items.first().with_context(|| format!("{} has no offset {name}", room.name()))?.id)
        }
        _ => bail!("{argument}: \"{name}\" is neither an offset from 1 on nor a message's id"),
    }
}

async fn hold(room: &Room, messages: Vec<Draft>, time: Duration) -> Result<()> {
    if messages.is_empty() {
        bail!("there is nothing to hold: standard input has no line");
    }
    let ids: Vec<MessageId> = messages.iter().map(|message| message.id).collect();
    unless_outage(room, room.hold(messages, time)).await?;
    ids.iter().for_each(|id| println!("{id}"));
    Ok(())
}

/// Edits a message, or redacts it if there is no `text`, and prints the offset of the change. `text` says whether it is JSON.
pub(super) async fn change(client: &Client, target: TargetArgs, text: Option<(&str, bool)>) -> Result<()> {
    let room = client.room(target.room);
    let id = find_id(&room, "MESSAGE", &target.message).await?;
    let ok = match text {
        Some((text, is_json)) => unless_outage(&room, room.edit(id, data_of(text, is_json)?)).await?,
        None => unless_outage(&room, room.redact(id)).await?,
    };
    show_stored(&ok.offsets, &ok.answers);
    Ok(())
}

/// Appends a hold and prints the offsets of its messages.
pub(super) async fn confirm(client: &Client, HoldArgs { room, ids }: HoldArgs) -> Result<()> {
    let room = client.room(room);
    show_stored(&unless_outage(&room, room.confirm(ids)).await?.offsets, &[]);
    Ok(())
}

/// Drops a hold.
pub(super) async fn rollback(client: &Client, HoldArgs { room, ids }: HoldArgs) -> Result<()> {
    let room = client.room(room);
    unless_outage(&room, room.rollback(ids)).await?;
    println!("rolled back");
    Ok(())
}

/// Tells those who are there.
pub(super) async fn signal(client: &Client, args: SignalArgs) -> Result<()> {
    client.room(args.room).signal(data_of(&args.text, args.data)?).await?;
    Ok(())
}

/// One line per message: its offset, then what the room's app answered, if it did.
fn show_stored(offsets: &[Offset], answers: &[Bytes]) {
    for (index, offset) in offsets.iter().enumerate() {
        match answers.get(index).filter(|answer| answer.as_ref() != b"null") {
            Some(answer) => println!("{} {}", offset.get(), String::from_utf8_lossy(answer)),
            None => println!("{}", offset.get()),
        }
    }
}

/// The next message of standard input, with the number of its line. A blank line is an empty text, but no JSON.
async fn next_data(lines: &mut Stdin, is_json: bool) -> Result<Option<(usize, Data)>> {
    while let Some((number, line)) = lines.next().await? {
        if is_json && roomkeeper_platform::text::trim(&line).is_empty() {
            continue;
        }
        let data = data_of(&line, is_json).map_err(|error| match serde_json::from_str::<IgnoredAny>(&line) {
            Err(error) => anyhow!("--data expects one JSON value per line: {}", json_fault(&error)),
            Ok(_) => error,
        });
        return Ok(Some((number, data.with_context(|| place(number))?)));
    }
    Ok(None)
}

fn place(number: usize) -> String {
    format!("line {number} of standard input")
}

fn data_of(text: &str, is_json: bool) -> Result<Data> {
    if is_json {
        Ok(Data::json(roomkeeper_platform::text::trim(text).to_owned())?)
    } else {
        Ok(Data::json_string(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_published_as_a_json_string_unless_it_is_json() {
        assert_eq!(data_of("a\"b", false).unwrap(), Data::Json(r#""a\"b""#.into()));
        assert_eq!(data_of(r#"{"a":1}"#, true).unwrap(), Data::Json(r#"{"a":1}"#.into()));
        assert!(data_of("{", true).is_err());
    }
}
