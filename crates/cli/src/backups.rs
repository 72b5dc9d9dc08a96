//! What `roomkeeper backup` and a node share about backups.

use std::path::Path;
use std::sync::Arc;

use indicatif::{HumanBytes, ProgressBar, ProgressFinish, ProgressStyle};
use roomkeeper_backup::{Credentials, Error, Key, Place, Progress, Repository};
use roomkeeper_tls::Roots;

use crate::{http, input};

/// The admin route that takes a cut.
pub const CUT_PATH: &str = "/v1/backup";
/// The admin route that reads it.
pub const STEP_PATH: &str = "/v1/backup/step";
/// The admin route that records a complete backup.
pub const NEWEST_PATH: &str = "/v1/backup/newest";

/// Parses a flag or setting that names a place.
pub fn place(text: &str) -> Result<Place, String> {
    match input::value(text)? {
        Place::Folder(_) => input::resolve(Path::new(text)).map(Place::Folder),
        bucket => Ok(bucket),
    }
}

/// Opens a place. S3's certificate is checked against the system's CAs.
pub fn open(
    place: &Place,
    key_file: Option<&Path>,
    credentials: Credentials,
    may_create: bool,
) -> Result<Repository, Error> {
    let key = key_file.map(Key::read).transpose()?;
    if may_create {
        place.prepare()?;
    }
    let name = place.to_string();
    let report = move |cause: Option<&str>| match cause {
        Some(cause) => {
            eprintln!("warning: {name} is unavailable, and is tried again for up to 15 minutes: {cause}")
        }
        None => eprintln!("{name} answers again."),
    };
    Ok(place.open(key, credentials, http(&Roots::default()))?.on_outage(Arc::new(report)))
}

/// A progress bar on standard error, if that is a terminal. It vanishes when it is dropped.
pub struct Bar(ProgressBar);

impl Default for Bar {
    fn default() -> Self {
        let style = ProgressStyle::with_template("{wide_bar} {percent:>3} %  {msg}  {elapsed}");
        let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
        Self(ProgressBar::no_length().with_style(style).with_finish(ProgressFinish::AndClear))
    }
}

impl Bar {
    /// Moves the bar.
    pub fn show(&self, Progress { done, total, bytes }: Progress) {
        self.0.set_length(total as u64);
        self.0.set_position(done as u64);
        self.0.set_message(HumanBytes(bytes).to_string());
    }
}
