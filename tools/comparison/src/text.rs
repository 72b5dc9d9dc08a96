//! The chat text that messages carry, so that storage compresses it as it would in production.

use std::borrow::Cow;
use std::io::Cursor;
use std::ops::Range;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

/// The longest text of a message. Longer lines are cut.
const LENGTH_MAX: usize = 1024;
const GENERATED_LINES: usize = 50_000;
const GENERATED_WORDS: f64 = 50_000.0;

/// The lines of chat logs. Bytes that JSON would escape or that are not ASCII are replaced, so every protocol carries the same bytes.
#[derive(Debug, Default)]
pub(crate) struct Text {
    /// The lines, each followed by a space; then their start again, so that [`LENGTH_MAX`] bytes follow the start of any line.
    bytes: Vec<u8>,
    lines: Vec<Range<usize>>,
}

impl Text {
    /// Without paths, the text is generated.
    pub(crate) fn read(paths: &[PathBuf]) -> Result<Self> {
        let mut text = Self::default();
        if paths.is_empty() {
            text.append(&generate())?;
        }
        for path in paths {
            let appended = std::fs::read(path).map_err(Into::into).and_then(|log| text.append(&log));
            appended.with_context(|| format!("--text: cannot use {}", path.display()))?;
        }
        Ok(text.wrapped())
    }

    fn append(&mut self, log: &[u8]) -> Result<()> {
        let known = self.lines.len();
        for line in roomkeeper_platform::text::Lines::new(Cursor::new(log)) {
            let line = line?;
            if line.is_blank() {
                continue;
            }
            let start = self.bytes.len();
            self.bytes.extend(line.bytes.iter().take(LENGTH_MAX).map(|byte| match byte {
                b'"' | b'\\' | ..b' ' | 0x7f.. => b'?',
                _ => *byte,
            }));
            self.lines.push(start..self.bytes.len());
            self.bytes.push(b' ');
        }
        ensure!(self.lines.len() > known, "it has no text; name a chat log with one message per line");
        Ok(())
    }

    fn wrapped(mut self) -> Self {
        let start: Vec<u8> = self.bytes.iter().copied().cycle().take(LENGTH_MAX).collect();
        self.bytes.extend(start);
        self
    }

    pub(crate) fn line_count(&self) -> usize {
        self.lines.len()
    }

    /// After the last line, the numbers continue with the first.
    pub(crate) fn line(&self, number: usize) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.bytes[self.lines[number % self.lines.len()].clone()])
    }

    /// A random line, or `length` bytes from its start on.
    pub(crate) fn pick(&self, length: Option<usize>) -> &[u8] {
        let line = &self.lines[rand::random_range(..self.lines.len())];
        let length = length.unwrap_or(line.len());
        assert!(length <= LENGTH_MAX, "a load asks for {length} bytes of text, of at most {LENGTH_MAX}");
        &self.bytes[line.start..][..length]
    }
}

/// Lines of made-up words. As in a language, a word's frequency is inverse to its rank, and frequent words are short.
fn generate() -> Vec<u8> {
    let mut log = Vec::new();
    for _ in 0..GENERATED_LINES {
        for _ in 0..rand::random_range(2..24_u32) {
            let rank = GENERATED_WORDS.powf(rand::random::<f64>()) as u64;
            let bits = rank.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let letter = |at: u32| b"etaoinshrdlucmpk"[((bits >> (60 - 4 * at)) & 15) as usize];
            log.extend((0..2 + rank.ilog2() / 2).map(letter));
            log.push(b' ');
        }
        log.push(b'\n');
    }
    log
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_log_fills_any_length_with_plain_ascii() {
        let mut text = Text::default();
        assert!(text.append(b"\n \n").is_err());
        text.append(b"\n<a> \"caf\xe9\"\r\n").unwrap();
        let text = text.wrapped();
        assert_eq!(text.pick(None), b"<a> ?caf??");
        assert_eq!(text.pick(Some(14)), b"<a> ?caf?? <a>");
        assert_eq!(text.pick(Some(LENGTH_MAX)).len(), LENGTH_MAX);
    }
}
