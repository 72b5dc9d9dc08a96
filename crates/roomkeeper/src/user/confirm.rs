//! Shows what an erasure will remove, and asks whether to go on.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use indicatif::{ProgressBar, ProgressFinish};
use roomkeeper_erasure::{PREVIEW_PATH, Preview, PreviewLine, PreviewRequest, USERS_MAX};
use roomkeeper_types::UserId;

use super::{Cluster, open_stream};

/// Fails unless the operator agrees.
pub(super) async fn confirm(cluster: Cluster<'_>, names: &[UserId], delay: Option<Duration>) -> Result<()> {
    let who = if let [name] = names { name.to_string() } else { format!("{} users", names.len()) };
    ensure!(io::stdin().is_terminal(), "erasing {who} cannot be undone: pass --yes to skip the confirmation");
    eprintln!("Counting what will be removed …");
    // An erasure waits for a shard without an owner, and works during an upgrade. A count that fails must not prevent it.
    if let Err(error) = show_previews(cluster, names).await {
        eprintln!("warning: cannot count what will be removed: {error:#}");
    }
    if let Some(delay) = delay {
        eprintln!(
            "The erasure begins in {}, and can be cancelled only until then.",
            humantime::format_duration(delay)
        );
    }
    eprintln!("Erasing {who} cannot be undone. Type \"{who}\" to go on:");
    let mut typed = String::new();
    io::stdin().read_line(&mut typed)?;
    ensure!(typed.trim() == who.trim(), "the text does not match: nobody was erased");
    Ok(())
}

async fn show_previews(cluster: Cluster<'_>, names: &[UserId]) -> Result<()> {
    let mut seen = BTreeSet::new();
    let different: Vec<UserId> = names.iter().filter(|name| seen.insert(*name)).cloned().collect();
    for users in different.chunks(USERS_MAX) {
        for (user, preview) in users.iter().zip(fetch_previews(cluster, users).await?) {
            eprintln!("  {}", preview.report(user));
        }
    }
    Ok(())
}

async fn fetch_previews(cluster: Cluster<'_>, users: &[UserId]) -> Result<Vec<Preview>> {
    let mut response = open_stream(cluster, PREVIEW_PATH, &PreviewRequest { users: users.to_vec() }).await?;
    let bar = ProgressBar::no_length().with_finish(ProgressFinish::AndClear);
    let mut unread = Vec::new();
    loop {
        let Some(end) = unread.iter().position(|byte| *byte == b'\n') else {
            let chunk = response.chunk().await?.context("the connection ended before the last line")?;
            unread.extend_from_slice(&chunk);
            continue;
        };
        match serde_json::from_slice(&unread[..end])? {
            PreviewLine::ShardsLeft(left) => {
                bar.inc(1);
                bar.set_length(bar.position() + u64::from(left));
            }
            PreviewLine::Previews(previews) => return Ok(previews),
            PreviewLine::Error(why) => bail!("{why}"),
        }
        unread.drain(..=end);
    }
}
