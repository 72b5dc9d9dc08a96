//! Reads text as editors, shells and Windows save it. All files and standard input that people write are read here.
//!
//! Text is UTF-8, or UTF-16 with a byte order mark. Lines end with LF or CRLF, or with CR if there is no LF at all. Byte order marks are
//! dropped at the start of every line, because `cat` joins files that have one.

mod duration;
mod lines;
mod size;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub use duration::duration_text;
use lines::LINE_MAX;
pub use lines::{Line, Lines};
pub use size::parse_size;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Reads a text file. Every line of the result ends with LF, and keeps its number.
///
/// # Errors
/// The file cannot be read, or is neither UTF-8 nor UTF-16. The error names the line, but not the file.
pub fn read(path: &Path) -> io::Result<String> {
    decode_lines(File::open(path)?)
}

/// Reads a small file, such as a key or a certificate, byte for byte.
///
/// # Errors
/// The file cannot be read, or is larger than the longest line.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?.take(LINE_MAX + 1);
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        let fault = format!("it is larger than {} MiB", LINE_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, fault));
    }
    Ok(bytes)
}

/// As [`read`], for the content of a file.
///
/// # Errors
/// It is neither UTF-8 nor UTF-16.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    decode_lines(bytes)
}

fn decode_lines(input: impl Read) -> io::Result<String> {
    Lines::new(input).map(|line| Ok(line?.into_text()? + "\n")).collect()
}

/// Reads a file that may hold a secret. UTF-8 is returned byte for byte, because any change would make it another secret.
///
/// # Errors
/// As [`read`].
pub fn read_secret(path: &Path) -> io::Result<String> {
    String::from_utf8(read_bytes(path)?).or_else(|error| decode(error.as_bytes()))
}

/// The content of a PEM file without indentation. The comments around its blocks may be in any encoding.
///
/// # Errors
/// A line is too long.
pub fn decode_pem(bytes: &[u8]) -> io::Result<String> {
    Lines::new(bytes).map(|line| Ok(format!("{}\n", trim(&String::from_utf8_lossy(&line?.bytes))))).collect()
}

/// A value without the blanks, line ends and byte order mark that `$(cat FILE)` or a file of variables leaves around it.
#[must_use]
pub fn trim(value: &str) -> &str {
    value.trim_matches(|c: char| c.is_whitespace() || c == BYTE_ORDER_MARK)
}
