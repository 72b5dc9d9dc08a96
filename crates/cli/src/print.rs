//! Output: tables and numbers for people, one JSON object for programs.

use std::io::{Write, stderr, stdout};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, bail};
use comfy_table::{CellAlignment, presets};
use nix::sys::signal::{SigSet, Signal};
pub use roomkeeper_bench::numbers::{count, grouped as number};
use serde::Serialize;

use crate::trouble::NO_ANSWER;

/// Whether [`defer_failure`] is running.
static IS_DEFERRING: AtomicBool = AtomicBool::new(false);
/// Why standard output first failed.
static DEFERRED: OnceLock<String> = OnceLock::new();

/// A table whose cells are [`harmless`].
pub struct Table(comfy_table::Table);

impl Table {
    /// Appends a row.
    pub fn add_row(&mut self, cells: impl IntoIterator<Item = impl AsRef<str>>) {
        self.0.add_row(cells.into_iter().map(|cell| harmless(cell.as_ref())));
    }

    /// The head, then one line per row.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.0.lines()
    }
}

/// A table without lines. Columns whose head begins with `>` are aligned to the right.
pub fn table<const N: usize>(heads: [&str; N]) -> Table {
    let mut table = comfy_table::Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(heads.map(|head| head.trim_start_matches('>')));
    for (head, column) in heads.iter().zip(table.column_iter_mut()) {
        column.set_padding((0, 2));
        if head.starts_with('>') {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    Table(table)
}

/// Prints a table without the blanks that its last column would leave at the end of lines.
pub fn show(table: &Table) {
    for line in table.lines() {
        println!("{}", line.trim_end());
    }
}

/// Escapes control characters and bidirectional overrides in a line of untrusted text or JSON, so that it cannot control the
/// terminal.
pub fn harmless(line: &str) -> String {
    let steers = |c: char| {
        let turns = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        (c.is_control() && c != '\t') || turns
    };
    let mut out = String::with_capacity(line.len());
    for c in line.chars() {
        if steers(c) {
            // As JSON writes them; all of them have four digits.
            out.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    out
}

/// `text`, which was formatted from `template`, made [`harmless`] but for the template's own line breaks. If an argument has brought one,
/// only those that begin and end the template can be told from it, and stay.
pub fn harmless_arguments(template: &str, text: &str) -> String {
    if text.matches('\n').count() == template.matches('\n').count() {
        return text.split('\n').map(harmless).collect::<Vec<_>>().join("\n");
    }
    let before = template.len() - template.trim_start_matches('\n').len();
    let behind = template.len() - template.trim_end_matches('\n').len();
    let end = text.len() - behind;
    [&text[..before], &harmless(&text[before..end]), &text[end..]].concat()
}

/// Writes to standard output. If that fails, as on a full disk, the program ends with an error where `std` would panic.
pub fn write(text: &str) {
    if let Err(error) = stdout().write_all(text.as_bytes()) {
        let failure = DEFERRED.get_or_init(|| format!("cannot write to standard output: {error}"));
        if !IS_DEFERRING.load(Ordering::Relaxed) {
            eprintln!("error: {failure}");
            std::process::exit(NO_ANSWER.into());
        }
    }
}

/// Writes to standard error. A failure cannot be reported anywhere, so it is ignored where `std` would panic.
pub fn write_error(text: &str) {
    let _ = stderr().write_all(text.as_bytes());
}

/// Runs a command that prints between its changes. A closed or full output ends the program only after the last change.
///
/// Await it on the main thread: the runtime's threads always block SIGPIPE.
///
/// # Errors
/// The command fails, or standard output did.
pub async fn defer_failure<T>(command: impl Future<Output = Result<T>>) -> Result<T> {
    let closed_pipe = SigSet::from(Signal::SIGPIPE);
    closed_pipe.thread_block()?;
    IS_DEFERRING.store(true, Ordering::Relaxed);
    let result = command.await;
    IS_DEFERRING.store(false, Ordering::Relaxed);
    let value = result?;
    // Delivers a pending signal.
    closed_pipe.thread_unblock()?;
    if let Some(failure) = DEFERRED.get() {
        bail!("{failure}");
    }
    Ok(value)
}

/// Prints several lines. Other people's text in them must be [`harmless`] already, or it could add lines.
pub fn lines(text: &str) {
    text.split_terminator('\n').for_each(|line| println!("{line}"));
}

/// As [`lines`], to standard error.
pub fn error_lines(text: &str) {
    text.split_terminator('\n').for_each(|line| eprintln!("{line}"));
}

/// Milliseconds since 1970 as `2026-12-20T18:30:00Z`.
pub fn time(millis: u64) -> String {
    time_as(millis, humantime::format_rfc3339_seconds)
}

/// Milliseconds since 1970 as `2026-12-20T18:30:00.123Z`.
pub fn exact_time(millis: u64) -> String {
    time_as(millis, humantime::format_rfc3339_millis)
}

/// Tokens and imports may name any time, but RFC 3339 ends with the year 9999.
fn time_as(millis: u64, format: fn(SystemTime) -> humantime::Rfc3339Timestamp) -> String {
    const YEAR_10000_MS: u64 = 253_402_300_800_000;
    if millis >= YEAR_10000_MS {
        return format!("{millis} ms after 1970");
    }
    format(UNIX_EPOCH + Duration::from_millis(millis)).to_string()
}

/// Prints one JSON object, indented.
pub fn json(value: &impl Serialize) -> Result<()> {
    lines(&serde_json::to_string_pretty(value)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_of_somebody_else_cannot_steer_the_terminal() {
        let title_clear_and_forged_line = "\u{1b}]0;owned\u{7}\u{1b}[2J\u{9b}31m\n7 <root> hi\u{202e}";
        let shown = harmless(title_clear_and_forged_line);
        assert_eq!(shown, r"\u001b]0;owned\u0007\u001b[2J\u009b31m\u000a7 <root> hi\u202e");
        let json = serde_json::Value::from(title_clear_and_forged_line);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&harmless(&json.to_string())).unwrap(), json);
        assert_eq!(harmless("Zoë 👩‍💻\tשלום"), "Zoë 👩‍💻\tשלום");
    }

    #[test]
    fn every_time_is_printed() {
        assert_eq!(time(1_797_791_400_123), "2026-12-20T18:30:00Z");
        assert_eq!(exact_time(253_402_300_799_999), "9999-12-31T23:59:59.999Z");
        assert_eq!(time(253_402_300_800_000), "253402300800000 ms after 1970");
        assert_eq!(exact_time(u64::MAX), "18446744073709551615 ms after 1970");
    }

    #[test]
    fn only_line_breaks_of_the_template_begin_lines() {
        let (plain, forging) = ("a\u{1b}", "\na\n");
        assert_eq!(formatted!("\n1 {plain}\n2\n"), "\n1 a\\u001b\n2\n");
        assert_eq!(formatted!("\n{forging}\n"), "\n\\u000aa\\u000a\n");
        let mut table = table(["A", "B"]);
        table.add_row([forging, "b"]);
        let lines: Vec<String> = table.lines().map(|line| line.trim_end().to_owned()).collect();
        assert_eq!(lines, ["A              B", "\\u000aa\\u000a  b"]);
    }
}
