//! The forms in which people save text.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

use std::io::{self, Read};

use roomkeeper_platform::text::{Lines, decode, decode_pem, parse_size, trim};

/// In UTF-16, `Ċ` and `ਊ` contain the byte of a line feed, and `ਊĀ` and `Āਊ` even both of its bytes.
const CLEAN: &str = "[a] Zoë Ċ ਊĀਊ 🦀\n\n  indented \nlast\n";

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn every_form_gives_the_clean_text() {
    let ends = ["\n", "\r\n", "\r\r\n", "\r"].into_iter();
    for (end, last) in ends.flat_map(|end| ["", "\n", "\n\n \t\n"].map(|last| (end, last))) {
        let plain = format!("{}{last}", CLEAN.trim_end()).replace('\n', end);
        let text = format!("\u{feff}{plain}");
        let (little, big) = (utf16(&text, u16::to_le_bytes), utf16(&text, u16::to_be_bytes));
        for bytes in [plain.as_bytes(), text.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).unwrap(), CLEAN, "{text:?} as {bytes:x?}");
        }
    }
}

#[test]
fn joined_files_lose_each_byte_order_mark_and_content_stays() {
    assert_eq!(decode("\u{feff}a\r\n\u{feff}b\u{feff}\rc\n".as_bytes()).unwrap(), "a\nb\u{feff}\rc\n");
    assert_eq!(decode("\u{feff}".as_bytes()).unwrap(), "");
    assert_eq!(decode(b"\n").unwrap(), "\n", "a blank line that follows no text is content");
}

#[test]
fn other_encodings_are_refused_by_their_line() {
    let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
    assert_eq!(error(b"a\r\n\r\ncaf\xe9\r\n"), "line 3 is not UTF-8 text: save the file as UTF-8");
    assert_eq!(
        decode_pem(b"caf\xe9\r\n  -----BEGIN X----- \r\n").unwrap(),
        "caf\u{fffd}\n-----BEGIN X-----\n"
    );
}

#[test]
fn line_is_returned_before_more_input_arrives() {
    struct Silent;
    impl Read for Silent {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }
    for bytes in
        [b"ab\n".to_vec(), utf16("\u{feff}ab\n", u16::to_le_bytes), utf16("\u{feff}ab\n", u16::to_be_bytes)]
    {
        let mut lines = Lines::new(bytes.as_slice().chain(Silent));
        assert_eq!(lines.next().unwrap().unwrap().bytes, b"ab");
        assert_eq!(lines.next().unwrap().unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }
}

#[test]
fn value_loses_only_what_is_around_it() {
    assert_eq!(trim("\u{feff} a b\u{a0}\r\n"), "a b");
}

#[test]
fn endless_line_is_refused_by_every_reader() {
    for start in [b"first\n".to_vec(), utf16("\u{feff}first\n", u16::to_le_bytes)] {
        let mut lines = Lines::new(start.as_slice().chain(io::repeat(b'a')));
        assert_eq!(lines.nth(1).unwrap().unwrap_err().to_string(), "line 2 is longer than 32 MiB");
        assert!(lines.next().is_none());
    }
    for read in [roomkeeper_platform::text::read, roomkeeper_platform::text::read_secret] {
        assert_eq!(read(std::path::Path::new("/dev/zero")).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }
}

#[test]
fn sizes_have_decimal_or_binary_units() {
    for (text, bytes) in
        [("0", 0), ("7 B", 7), ("10MB", 10_000_000), ("1.1kb", 1_100), ("1.5 GiB", 3 << 29), ("2Mi", 2 << 20)]
    {
        assert_eq!(parse_size(text), Ok(bytes), "{text}");
    }
    for text in ["", "MB", "-1", "1.5", "1,5MB", "1.2.3MB", "1e3", "0.0001kB", "10 apples", "99999999TiB"] {
        assert!(parse_size(text).is_err(), "{text}");
    }
}
