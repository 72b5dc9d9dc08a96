//! `roomkeeper import slack`. Each conversation becomes a temporary file, which is appended to its room. An append skips what the room
//! has, so a repeated run continues an interrupted one, and takes a later export as a delta.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use futures::{Stream, StreamExt, stream};
use indicatif::{ProgressBar, ProgressFinish};
use reqwest::Url;
use roomkeeper_client::types::{RoomName, UserId};
use roomkeeper_client::{Client, ClientConfig, Error, Imported};
use roomkeeper_slack::{Conversation, FileSource, Report, Workspace};

use super::slack_files::{Downloads, NoDownloads, RoomDownloads};
use super::summary::Summary;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input};
use crate::room::transfer::{Grants, Mode, upload};

/// Conversations in progress. A node runs up to eight imports at once.
const CONCURRENCY: usize = 4;
/// Attempts at a request whose node or owner has failed. The pause before each grows by a second.
const ATTEMPTS: u64 = 6;
/// So many failed conversations have a common cause, and end the run.
const FAILURES_MAX: u64 = 10;
const READ_BYTES: usize = 256 << 10;

/// Flags of `import slack`.
#[derive(Debug, Args)]
pub(crate) struct SlackArgs {
    /// The ZIP archive that Slack has made
    #[arg(value_parser = input::path())]
    export: PathBuf,
    /// A JSON object that maps Slack's ids, names or email addresses to your users [default: each is named slack:NAME]
    #[arg(long, value_name = "FILE", value_parser = input::path())]
    users: Option<PathBuf>,
    /// Import direct conversations too, under the names that this user, your backend, gets for them
    #[arg(long, value_name = "USER")]
    backend: Option<UserId>,
    /// What the rooms' names begin with, before `group:` and `dm:`
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// Fetch the messages' files from Slack
    #[arg(long)]
    files: bool,
    /// The only origin from which files are fetched
    #[arg(long, value_name = "URL", default_value = "https://files.slack.com")]
    files_origin: Url,
    /// `current` keeps the members and descriptions of existing rooms; `saved` also undoes later removals [default: the export decides]
    #[arg(long, value_name = "WHICH")]
    grants: Option<Grants>,
    /// Read the whole export and print the report, without contacting a cluster or Slack
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// What all conversations of a run share.
struct Run {
    args: SlackArgs,
    workspace: Workspace,
    /// `None` in a dry run.
    client: Option<Client>,
    downloads: Option<Downloads>,
}

pub(super) async fn run(args: SlackArgs) -> Result<u8> {
    // The longest name, which also shows whether the prefix is valid.
    channel_room(&args.prefix, &"0".repeat(32)).context("--prefix")?;
    let users = args.users.as_deref().map(read_users).transpose()?.unwrap_or_default();
    let name = args.export.display().to_string();
    let file = File::open(&args.export).with_context(|| format!("cannot read {name}"))?;
    let workspace =
        Workspace::open(file, users, &args.prefix).with_context(|| format!("cannot import {name}"))?;
    let client = if args.dry_run { None } else { Some(connect(&args).await?) };
    let downloads = (args.files && !args.dry_run).then(|| Downloads::new(&args.files_origin)).transpose()?;
    let run = &Arc::new(Run { args, workspace, client, downloads });

    let conversations = run.workspace.conversations();
    let is_wanted = |index: &usize| run.args.backend.is_some() || conversations[*index].pair().is_none();
    let wanted: Vec<_> = (0..conversations.len()).filter(is_wanted).collect();
    let mut summary = Summary::begin(&run.workspace, (conversations.len() - wanted.len()) as u64);
    let progress = ProgressBar::new(wanted.len() as u64).with_finish(ProgressFinish::AndClear);
    let imports = stream::iter(wanted).map(|index| async move { (index, run.import(index).await) });
    let mut imports = imports.buffer_unordered(CONCURRENCY);
    while summary.failures() < FAILURES_MAX
        && let Some((index, outcome)) = imports.next().await
    {
        progress.suspend(|| summary.add(&conversations[index], outcome));
        progress.inc(1);
    }
    drop(progress);
    summary.print(run.args.dry_run);
    Ok(if summary.failures() == 0 { FINE } else { NO })
}

fn read_users(path: &Path) -> Result<BTreeMap<String, UserId>> {
    let invalid =
        || format!("--users: {} is no JSON object such as {{\"ann@example.com\": \"ann\"}}", path.display());
    let users: BTreeMap<String, UserId> = serde_json::from_str(&input::read(path)?).with_context(invalid)?;
    for user in users.values() {
        ensure!(!user.is_alias(), "--users: {user} stands for an erased user");
    }
    Ok(users)
}

fn channel_room(prefix: &str, id: &str) -> Result<RoomName> {
    Ok(format!("{prefix}group:{id}").parse()?)
}

/// A client that continues at another node if one fails.
async fn connect(SlackArgs { connect, backend, prefix, .. }: &SlackArgs) -> Result<Client> {
    let (_, config) = connect.all_nodes().await?;
    let user = backend.clone().map_or_else(|| "cli".parse(), Ok)?;
    let client = Client::new(ClientConfig { user: Some(user), ..config })?;
    if let Some(backend) = backend {
        // Each caller gets other names, and the backend would never find those of another one.
        let user = client.room(channel_room(prefix, "0")?).connect().await?.user;
        ensure!(
            user == *backend,
            "--backend: the token is that of {user}. Pass one for {backend} with the role admin"
        );
    }
    Ok(client)
}

impl Run {
    /// Converts and imports one conversation. A dry run only converts it.
    async fn import(self: &Arc<Self>, index: usize) -> Result<(Report, Option<Imported>)> {
        let run = self.clone();
        let Some(client) = &self.client else {
            let files = self.args.files.then_some::<&(dyn FileSource + Sync)>(&NoDownloads);
            let convert = move || {
                run.workspace.convert(
                    &run.workspace.conversations()[index],
                    files.map(|it| it as &dyn FileSource),
                    io::empty(),
                )
            };
            return Ok((tokio::task::spawn_blocking(convert).await??, None));
        };
        let conversation = &self.workspace.conversations()[index];
        let room = with_retries(|| self.room_of(client, conversation)).await?;
        // Without tokens, only a member may read the room. A token decides the user itself.
        let reader =
            conversation.readers().next().map_or_else(|| client.clone(), |it| client.as_user(it.clone()));
        let files =
            self.downloads.clone().map(|downloads| RoomDownloads::new(downloads, reader, room.clone()));
        let convert = move || {
            let file = tempfile::tempfile().context("cannot create a temporary file")?;
            let conversation = &run.workspace.conversations()[index];
            let report =
                run.workspace.convert(conversation, files.as_ref().map(|it| it as &dyn FileSource), &file)?;
            anyhow::Ok((report, Arc::new(file)))
        };
        let (report, file) = tokio::task::spawn_blocking(convert).await??;
        let grants = if conversation.has_grants() { self.args.grants } else { Some(Grants::Current) };
        let imported =
            with_retries(|| upload(client, &room, pieces(file.clone()), Mode::Append, grants)).await?;
        Ok((report, Some(imported)))
    }

    /// The cluster names and creates the room of a direct conversation.
    async fn room_of(&self, client: &Client, conversation: &Conversation) -> Result<RoomName> {
        let Some((user, other)) = conversation.pair() else {
            return channel_room(&self.args.prefix, &conversation.id);
        };
        Ok(client.open_direct(user, other, &format!("{}dm:", self.args.prefix)).await?)
    }
}

async fn with_retries<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    let is_transient = |error: &anyhow::Error| {
        error.downcast_ref().is_some_and(|error: &Error| error.is_retryable() || error.is_unknown())
    };
    for attempt in 1..ATTEMPTS {
        match request().await {
            Err(error) if is_transient(&error) => tokio::time::sleep(Duration::from_secs(attempt)).await,
            ended => return ended,
        }
    }
    request().await
}

/// Reads by position, so that an earlier attempt cannot move a later one's place.
fn pieces(file: Arc<File>) -> impl Stream<Item = Result<Bytes>> + Send + 'static {
    stream::try_unfold((file, 0), async |(file, position): (Arc<File>, u64)| {
        let mut piece = vec![0; READ_BYTES];
        let count = file.read_at(&mut piece, position).context("cannot read a temporary file")?;
        piece.truncate(count);
        anyhow::Ok((count > 0).then(|| (Bytes::from(piece), (file, position + count as u64))))
    })
}
