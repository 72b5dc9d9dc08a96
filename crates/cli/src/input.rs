//! Paths, values and standard input as people really give them. `roomkeeper_platform::text` decodes the text.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::builder::{PathBufValueParser, TypedValueParser};
use nix::unistd::User;
use roomkeeper_platform::text::{Line, Lines, trim};
use roomkeeper_types::Token;
use tokio::sync::mpsc;

/// Lines of standard input that are read ahead.
const READ_AHEAD: usize = 64;

/// Reads a text file.
pub fn read(path: &Path) -> Result<String> {
    roomkeeper_platform::text::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// The lines of standard input.
pub struct Stdin(mpsc::Receiver<io::Result<Line>>);

impl Stdin {
    /// Begins to read on a thread of its own.
    pub fn open() -> Self {
        let (sender, lines) = mpsc::channel(READ_AHEAD);
        tokio::task::spawn_blocking(move || {
            for line in Lines::new(io::stdin().lock()) {
                if sender.blocking_send(line).is_err() {
                    break;
                }
            }
        });
        Self(lines)
    }

    /// The next line's number and text.
    pub async fn next(&mut self) -> Result<Option<(usize, String)>> {
        let numbered = |line: Line| Ok((line.number, line.into_text()?));
        let line = self.0.recv().await.map(|line| line.and_then(numbered));
        line.transpose().context("cannot read standard input")
    }
}

/// What is wrong with one line of JSON. The parser's own text would call every line "line 1".
pub fn json_fault(error: &serde_json::Error) -> String {
    error.to_string().replace(" at line 1 column ", " at column ")
}

/// A value without the blanks, line ends and quotes around it. Docker's `--env-file` keeps all three.
pub fn bare(text: &str) -> &str {
    let text = trim(text);
    let inside = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote).filter(|it| !it.contains(quote));
    inside('"').or_else(|| inside('\'')).map_or(text, trim)
}

/// Parses a flag's [`bare`] value.
pub fn value<T: std::str::FromStr>(text: &str) -> Result<T, T::Err> {
    bare(text).parse()
}

/// Parses a token, which may have been copied with `Bearer` or across wrapped lines. It never fails, because clap would print the token.
pub fn token(text: &str) -> Result<Token, !> {
    let text = bare(text);
    let text = text.strip_prefix("Bearer ").unwrap_or(text);
    Ok(text.replace(|c: char| c.is_whitespace() || c.is_control(), "").into())
}

/// Parses a flag that names a file or folder: see [`resolve`].
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| resolve(&path))
}

/// The path that a person means: [`bare`], with `~`, `~user` or `$HOME` at its start expanded.
///
/// A path that exists as it is written stays so. Releases up to 0.2 expanded nothing, and a node's data may be in a folder named `~`.
///
/// # Errors
/// It begins with another variable, or the home folder is unknown.
pub fn resolve(written: &Path) -> Result<PathBuf, String> {
    let Some(text) = written.to_str() else { return Ok(written.to_owned()) };
    let meant = expand(bare(text));
    if meant.as_deref() == Ok(written) || !written.try_exists().unwrap_or(true) {
        return meant;
    }
    let found = std::path::absolute(written).unwrap_or_else(|_| written.to_owned());
    eprintln!(
        "warning: {written:?} exists under exactly this name, so {found:?} is used. To end this warning, move it and name the new place"
    );
    Ok(written.to_owned())
}

fn expand(text: &str) -> Result<PathBuf, String> {
    let (first, rest) = text.split_once('/').unwrap_or((text, ""));
    let home = match first {
        "~" | "$HOME" | "${HOME}" => {
            std::env::home_dir().ok_or_else(|| format!("{text}: HOME is not set: write the full path"))?
        }
        _ if first.starts_with('$') => {
            return Err(format!("{text}: variables other than $HOME are not expanded: write the full path"));
        }
        _ => match first.strip_prefix('~').map(User::from_name) {
            Some(Ok(Some(user))) => user.dir,
            Some(Err(error)) => return Err(format!("{text}: cannot look up the user: {error}")),
            // As in a shell, `~name` of no user is an ordinary name.
            Some(Ok(None)) | None => return Ok(text.into()),
        },
    };
    Ok(home.join(rest.trim_start_matches('/')))
}
