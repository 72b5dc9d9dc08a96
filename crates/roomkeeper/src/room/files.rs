//! The files of `roomkeeper room publish --file`, and how other commands show a message's files.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use indicatif::{HumanBytes, ProgressBar, ProgressFinish, ProgressStyle};
use roomkeeper_client::protocol::PublishOk;
use roomkeeper_client::types::{Attachment, FILES_MAX, MessageId};
use roomkeeper_client::{Draft, LogItem, NewFile, Room};

use super::outage::unless_outage;

/// Opens all files before it uploads any, and then publishes the message.
pub(super) async fn publish_files(
    room: &Room,
    draft: Draft,
    paths: &[PathBuf],
    is_original: bool,
) -> Result<PublishOk> {
    ensure!(paths.len() <= FILES_MAX, "--file: a message has at most {FILES_MAX} files, not {}", paths.len());
    let opened = try_join_all(paths.iter().map(NewFile::open)).await?;
    // The search for a location reads a whole photo.
    let attachments: Vec<Attachment> = opened.iter().map(|file| file.attachment().clone()).collect();
    room.check_file_sizes(&attachments).await?;
    let bar = progress_bar();
    let mut files = Vec::new();
    let mut total: u64 = 0;
    for mut file in opened {
        if is_original {
            file = file.original();
        } else if file.may_keep_location().await? {
            let name = &file.attachment().name;
            eprintln!("warning: {name} may show where it was taken: not all of its metadata can be cleaned");
        }
        let before = total;
        total += file.attachment().size;
        let bar = bar.clone();
        files.push(file.on_progress(move |sent| bar.set_position(before + sent)));
    }
    bar.set_length(total);
    unless_outage(room, room.publish_with_files(MessageId::generate(), draft, &mut files)).await
}

/// Counts bytes on standard error, if that is a terminal. It vanishes when its last clone is dropped.
pub(super) fn progress_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{wide_bar} {bytes} of {total_bytes}  {elapsed}");
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::no_length().with_style(style).with_finish(ProgressFinish::AndClear)
}

/// A line for each file, to print below its message. No line of a message's text is indented by two blanks, so none can pose as a file.
pub(super) fn file_lines(item: &LogItem) -> Vec<String> {
    let line = |file: &Attachment| {
        format!("  file {}  {}  {}  {}", file.id, HumanBytes(file.size), file.media_type, file.name)
    };
    item.files().iter().map(line).collect()
}
