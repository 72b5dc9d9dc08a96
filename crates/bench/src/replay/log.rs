//! Chat logs: a file as lines with a speaker and a time, and each line as a message.
//!
//! Two formats, both byte strings rather than text, as old logs mix UTF-8 and Latin-1:
//!
//! ```text
//! [21:20] <nick> text                          a message; the text may be empty
//! [21:20]  * nick text                         an action
//! === nick [~host] has joined #ubuntu          a line of the channel itself
//! rust 2018-05-29 [21:20:37] <nick> text       the same with a channel, a date and seconds in front
//! ```

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use roomkeeper_client::Draft;
use roomkeeper_client::protocol::Data;
use roomkeeper_client::types::{MessageId, RoomName, UserId};
use xxhash_rust::xxh3::xxh3_64;

/// The most bytes of one message's data.
const MESSAGE_MAX: usize = 64 << 10;

/// A log and the room it goes into.
#[derive(Debug)]
pub(super) struct LogFile {
    /// The room.
    pub(super) room: RoomName,
    /// The ids of its messages.
    pub(super) ids: Ids,
    bytes: Vec<u8>,
    lines: Vec<Line>,
    /// Speakers, in the order they first speak.
    pub(super) nicks: Vec<UserId>,
    /// The sender of all lines, if they are sent with a token: its user.
    sender: Option<UserId>,
}

/// One line: where it stands in the file, and who says it when.
#[derive(Debug)]
struct Line {
    start: usize,
    end: usize,
    nick: usize,
    /// Seconds since the log's first midnight.
    second: Option<u32>,
}

impl LogFile {
    /// Reads a log.
    ///
    /// # Errors
    /// The file cannot be read, has no lines, or has one that is too long for a message.
    pub(super) fn read(path: &Path, room: RoomName) -> Result<Self> {
        let file = std::fs::File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
        Self::from_input(BufReader::new(file), room)
            .with_context(|| format!("cannot play {}", path.display()))
    }

    #[cfg(test)]
    pub(super) fn new(saved: Vec<u8>, room: RoomName) -> Result<Self> {
        Self::from_input(saved.as_slice(), room)
    }

    /// Splits a log into its lines. A last line without a line feed is one too.
    fn from_input(input: impl BufRead, room: RoomName) -> Result<Self> {
        let mut bytes = Vec::new();
        for line in roomkeeper_platform::text::Lines::new(input) {
            bytes.extend(line?.bytes);
            bytes.push(b'\n');
        }
        let mut log = Self {
            ids: Ids::of(&room),
            room,
            bytes: Vec::new(),
            lines: Vec::new(),
            nicks: Vec::new(),
            sender: None,
        };
        let mut known: HashMap<&[u8], usize> = HashMap::new();
        let mut days = Days::default();
        let mut start = 0;
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let line = piece.strip_suffix(b"\n").unwrap_or(piece);
            let number = log.lines.len() + 1;
            if data(line).bytes().len() > MESSAGE_MAX {
                bail!("line {number} does not fit into a message of {MESSAGE_MAX} bytes");
            }
            let spoken = parse(line);
            let nick = *known.entry(spoken.by).or_insert_with(|| {
                log.nicks.push(user(spoken.by));
                log.nicks.len() - 1
            });
            let second = spoken.second.map(|second| days.since_start(second));
            log.lines.push(Line { start, end: start + line.len(), nick, second });
            start += piece.len();
        }
        if log.lines.is_empty() {
            bail!("the file is empty");
        }
        if u32::try_from(log.lines.len()).is_err() {
            bail!("the file has more than {} lines", u32::MAX);
        }
        log.bytes = bytes;
        Ok(log)
    }

    /// Lines in the file.
    pub(super) fn len(&self) -> u32 {
        // `new` refuses more.
        u32::try_from(self.lines.len()).unwrap_or(u32::MAX)
    }

    /// The bytes of a line, counted from 0.
    pub(super) fn line(&self, number: u32) -> Option<&[u8]> {
        let line = self.lines.get(number as usize)?;
        Some(&self.bytes[line.start..line.end])
    }

    /// Who says a line.
    pub(super) fn nick(&self, number: u32) -> Option<&UserId> {
        self.nicks.get(self.lines.get(number as usize)?.nick)
    }

    /// Makes this user the sender of all lines.
    pub(super) fn sent_by(self, sender: Option<UserId>) -> Self {
        Self { sender, ..self }
    }

    /// By whom a line is sent.
    pub(super) fn sender(&self, number: u32) -> Option<&UserId> {
        self.sender.as_ref().or(self.nick(number))
    }

    /// By whom any of its lines is sent.
    pub(super) fn senders(&self) -> BTreeSet<UserId> {
        match &self.sender {
            Some(sender) => BTreeSet::from([sender.clone()]),
            None => self.nicks.iter().cloned().collect(),
        }
    }

    /// When a line was said, in seconds since the log's first midnight.
    pub(super) fn second(&self, number: u32) -> Option<u32> {
        self.lines.get(number as usize)?.second
    }
}

/// Turns times of day into times since the first midnight: going back by half a day or more means that
/// another day has begun.
#[derive(Debug, Default)]
struct Days {
    days: u32,
    last: u32,
}

impl Days {
    const DAY: u32 = 86_400;

    fn since_start(&mut self, second: u32) -> u32 {
        if second + Self::DAY / 2 <= self.last {
            self.days += 1;
        }
        self.last = second;
        self.days * Self::DAY + second
    }
}

/// The rooms of some files: prefix, dot, the file's name without its ending, in the grammar of room names.
/// Files of the same name get rooms of their own.
///
/// # Errors
/// The prefix is no beginning of a room name.
pub(super) fn rooms_for(paths: &[PathBuf], prefix: &str) -> Result<Vec<RoomName>> {
    let mut taken: HashMap<String, u32> = HashMap::new();
    paths
        .iter()
        .map(|path| {
            let stem = path.file_stem().unwrap_or_default().to_string_lossy();
            let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '~' | ':' | '-');
            let stem: String = stem.chars().map(|c| if allowed(c) { c } else { '-' }).collect();
            // Room for a number behind it.
            let mut name = format!("{prefix}.{stem}");
            name.truncate(name.floor_char_boundary(RoomName::MAX_LEN - 6));
            let count = taken.entry(name.clone()).or_default();
            *count += 1;
            if *count > 1 {
                name = format!("{name}.{count}");
            }
            name.parse().with_context(|| format!("cannot name a room '{name}': choose another --room-prefix"))
        })
        .collect()
}

/// Who says what nobody says: joins, parts, modes, and lines in no known format.
pub(super) const CHANNEL: &str = "===";
/// Longest user name, in bytes.
const USER_MAX: usize = 128;

/// What replay needs to know of a line. Its bytes are published as they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Spoken<'a> {
    /// The speaker's name, or [`CHANNEL`].
    pub(super) by: &'a [u8],
    /// Second of the day, where the line says it.
    pub(super) second: Option<u32>,
}

/// Reads a line, without its line feed. Every line is one, whatever its format.
pub(super) fn parse(line: &[u8]) -> Spoken<'_> {
    let channel = |second| Spoken { by: CHANNEL.as_bytes(), second };
    let Some((second, rest)) = clock(skip_channel_and_date(line)) else { return channel(None) };
    let rest = rest.trim_ascii_start();
    let by = match rest {
        [b'<', rest @ ..] => rest.split(|byte| *byte == b'>').next().filter(|by| by.len() < rest.len()),
        [b'*', b' ', rest @ ..] => rest.trim_ascii_start().split(|byte| *byte == b' ').next(),
        _ => None,
    };
    match by.map(<[u8]>::trim_ascii) {
        Some(by) if !by.is_empty() => Spoken { by, second: Some(second) },
        _ => channel(Some(second)),
    }
}

/// The name as a user name: what is not UTF-8 or not allowed becomes `?`.
pub(super) fn user(by: &[u8]) -> UserId {
    let mut name: String = String::from_utf8_lossy(by)
        .chars()
        .map(|c| if c.is_control() || c == char::REPLACEMENT_CHARACTER { '?' } else { c })
        .collect();
    while name.len() > USER_MAX {
        name.pop();
    }
    name.parse().unwrap_or_else(|_| {
        // The rules for names are kept above; a name that breaks them all the same is the channel's.
        #[allow(clippy::expect_used, reason = "a constant that the tests parse")]
        CHANNEL.parse().expect("the channel's name is a user name")
    })
}

/// What follows `channel 2018-05-29 `, or all of the line.
fn skip_channel_and_date(line: &[u8]) -> &[u8] {
    let mut words = line.splitn(3, |byte| *byte == b' ');
    match (words.next(), words.next(), words.next()) {
        (Some(_), Some(date), Some(rest)) if is_date(date) => rest,
        _ => line,
    }
}

fn is_date(word: &[u8]) -> bool {
    word.len() == 10
        && word.iter().enumerate().all(|(index, byte)| match index {
            4 | 7 => *byte == b'-',
            _ => byte.is_ascii_digit(),
        })
}

/// `[HH:MM]` or `[HH:MM:SS]`, and what follows.
fn clock(line: &[u8]) -> Option<(u32, &[u8])> {
    let rest = line.strip_prefix(b"[")?;
    let end = rest.iter().position(|byte| *byte == b']')?;
    let (inside, rest) = (&rest[..end], &rest[end + 1..]);
    let mut parts = inside.split(|byte| *byte == b':').map(two_digits);
    let (hours, minutes) = (parts.next()??, parts.next()??);
    let seconds = match parts.next() {
        None => 0,
        Some(seconds) => seconds?,
    };
    let in_range = hours < 24 && minutes < 60 && seconds <= 60 && parts.next().is_none();
    in_range.then_some((hours * 3600 + minutes * 60 + seconds, rest))
}

fn two_digits(digits: &[u8]) -> Option<u32> {
    match digits {
        [a @ b'0'..=b'9', b @ b'0'..=b'9'] => Some(u32::from(a - b'0') * 10 + u32::from(b - b'0')),
        _ => None,
    }
}

/// The line as data: a JSON string where it is UTF-8, so that any client can show it, else its bytes.
pub(super) fn data(line: &[u8]) -> Data {
    match std::str::from_utf8(line) {
        Ok(text) => Data::json_string(text),
        Err(_) => Data::Binary(line.to_vec().into()),
    }
}

/// The line that [`data`] made this of; `None` if it made none such.
pub(super) fn line_of(data: &Data) -> Option<Cow<'_, [u8]>> {
    match data {
        Data::Json(text) => {
            serde_json::from_slice::<String>(text).ok().map(|line| Cow::Owned(line.into_bytes()))
        }
        Data::Binary(bytes) => Some(Cow::Borrowed(bytes)),
        Data::Withheld => None,
    }
}

/// The message of a room's line, counted from 0.
pub(super) fn message(ids: Ids, number: u32, line: &[u8]) -> Draft {
    Draft::message(data(line)).with_id(ids.id(number))
}

/// The ids of one room's messages: the same in every run against the same room, so that a second run stores
/// nothing.
///
/// ```text
/// hash of the room's name (8, with the version) │ variant, zeros (4) │ line u32, big-endian
/// ```
#[derive(Debug, Clone, Copy)]
pub(super) struct Ids {
    head: [u8; 12],
}

impl Ids {
    pub(super) fn of(room: &RoomName) -> Self {
        let mut head = [0; 12];
        head[..8].copy_from_slice(&xxh3_64(room.as_str().as_bytes()).to_be_bytes());
        // Version 8 is the one whose bits are the application's own; the variant is RFC 9562's.
        head[6] = (head[6] & 0x0f) | 0x80;
        head[8] = 0x80;
        Self { head }
    }

    /// The id of a line.
    pub(super) fn id(self, number: u32) -> MessageId {
        let mut id = [0; 16];
        id[..12].copy_from_slice(&self.head);
        id[12..].copy_from_slice(&number.to_be_bytes());
        MessageId(id)
    }

    /// The line of an id; `None` for a message that replay did not publish.
    pub(super) fn number(self, id: MessageId) -> Option<u32> {
        let [head @ .., a, b, c, d] = id.0;
        (head == self.head).then_some(u32::from_be_bytes([a, b, c, d]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(bytes: &[u8]) -> LogFile {
        LogFile::new(bytes.to_vec(), "r".parse().unwrap()).unwrap()
    }

    #[test]
    fn file_splits_into_every_line_as_it_is() {
        let log = log(b"[09:14] <a> one\r\n\n=== x has joined\n[09:15] <caf\xe9> \xe9\n[09:16] <a> last");
        let lines: Vec<&[u8]> = (0..log.len()).filter_map(|n| log.line(n)).collect();
        let expected: [&[u8]; 5] =
            [b"[09:14] <a> one", b"", b"=== x has joined", b"[09:15] <caf\xe9> \xe9", b"[09:16] <a> last"];
        assert_eq!(lines, expected);
        let nicks: Vec<&str> = (0..log.len()).filter_map(|n| Some(log.nick(n)?.as_str())).collect();
        assert_eq!(nicks, ["a", "===", "===", "caf?", "a"]);
        assert_eq!(log.nicks.len(), 3);
    }

    #[test]
    fn log_saved_on_windows_has_the_lines_of_the_clean_one() {
        let saved = "\u{feff}[09:14] <a> one\r\n[09:15] <b> two\r\n\r\n";
        for bytes in [saved.as_bytes().to_vec(), saved.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            let log = log(&bytes);
            let lines: Vec<&[u8]> = (0..log.len()).filter_map(|n| log.line(n)).collect();
            assert_eq!(lines, [b"[09:14] <a> one", b"[09:15] <b> two"]);
        }
    }

    #[test]
    fn clock_past_midnight_goes_on() {
        let log = log(b"[23:58] <a> x\n[00:01] <a> y\n[00:00] <b> slightly back\n=== z\n[23:59] <a> w\n");
        let seconds: Vec<Option<u32>> = (0..log.len()).map(|n| log.second(n)).collect();
        let day = 86_400;
        assert_eq!(seconds, [Some(86_280), Some(day + 60), Some(day), None, Some(day + 86_340)]);
    }

    #[test]
    fn file_without_lines_or_with_one_too_long_is_refused() {
        assert!(LogFile::new(Vec::new(), "r".parse().unwrap()).is_err());
        let error = LogFile::new(vec![b'x'; MESSAGE_MAX], "r".parse().unwrap()).unwrap_err();
        assert!(error.to_string().contains("line 1"), "{error}");
    }

    #[test]
    fn rooms_are_named_after_files_each_once() {
        let paths = ["logs/ubuntu-2004.txt", "more/ubuntu-2004.txt", "x/#rust café.log"].map(PathBuf::from);
        let rooms = rooms_for(&paths, "replay").unwrap();
        let names: Vec<&str> = rooms.iter().map(RoomName::as_str).collect();
        assert_eq!(names, ["replay.ubuntu-2004", "replay.ubuntu-2004.2", "replay.-rust-caf-"]);
        assert!(rooms_for(&paths, "no spaces").is_err());
        assert_eq!(rooms_for(&[PathBuf::from("x".repeat(300))], "replay").unwrap()[0].as_str().len(), 122);
    }

    #[test]
    fn line_of_each_format_names_its_speaker_and_second() {
        let at = |h: u32, m: u32, s: u32| Some(h * 3600 + m * 60 + s);
        for (line, by, second) in [
            (&b"[09:14] <crimsun> kleedrac: I'm afraid not"[..], &b"crimsun"[..], at(9, 14, 0)),
            (b"[09:14] <|QuaD-> totem", b"|QuaD-", at(9, 14, 0)),
            (b"[00:00] <a>", b"a", at(0, 0, 0)),
            (b"[00:00] <a> ", b"a", at(0, 0, 0)),
            (b"[23:59] <a> x > y <b> z", b"a", at(23, 59, 0)),
            (b"[07:00]  * Seveas waves", b"Seveas", at(7, 0, 0)),
            (b"rust 2018-05-29 [21:20:37] <steveklabnik> hi", b"steveklabnik", at(21, 20, 37)),
            (b"rust 2018-05-29 [21:20:37] * nick shrugs", b"nick", at(21, 20, 37)),
            (b"#rust-beginners 2018-05-29 [21:20:37] <n> ", b"n", at(21, 20, 37)),
            (b"[10:00] <caf\xe9> latin \xe9 text", b"caf\xe9", at(10, 0, 0)),
            (b"[10:00] < op> padded", b"op", at(10, 0, 0)),
        ] {
            assert_eq!(parse(line), Spoken { by, second }, "{}", String::from_utf8_lossy(line));
        }
    }

    #[test]
    fn line_of_the_channel_or_of_no_format_is_the_channels() {
        for (line, second) in [
            (&b"=== L0sT [~waa3@raptor.ukc.ac.uk]  has joined #ubuntu"[..], None),
            (b"", None),
            (b"\xff\xfe", None),
            (b"[25:00] <a> no such hour", None),
            (b"[1:00] <a> short", None),
            (b"[10:00:00:00] <a> long", None),
            (b"[10:00", None),
            (b"[10:00] <a no end", Some(36_000)),
            (b"[10:00] <> nobody", Some(36_000)),
            (b"[10:00] <\t> nobody", Some(36_000)),
            (b"[10:00] ", Some(36_000)),
            (b"rust 2018-05-29 === n has joined", None),
        ] {
            let expected = Spoken { by: CHANNEL.as_bytes(), second };
            assert_eq!(parse(line), expected, "{}", String::from_utf8_lossy(line));
        }
    }

    #[test]
    fn name_of_any_bytes_becomes_a_user_name() {
        assert_eq!(user(b"crimsun").as_str(), "crimsun");
        assert_eq!(user("dvořák".as_bytes()).as_str(), "dvořák");
        assert_eq!(user(b"caf\xe9").as_str(), "caf?");
        assert_eq!(user(b"a\x02b").as_str(), "a?b");
        assert_eq!(user(&[b'x'; 200]).as_str().len(), 128);
        assert_eq!(user("ř".repeat(100).as_bytes()).as_str().len(), 128);
        assert_eq!(user(b"").as_str(), CHANNEL);
    }

    #[test]
    fn line_of_any_bytes_comes_back_the_same() {
        let lines = [
            &b""[..],
            b"[09:14] <a> plain",
            b"quotes \" and \\ and \t and \x01",
            "ěščř \u{2028} \u{fffd} 🦀".as_bytes(),
            b"latin \xe9",
            b"\xff\xfe\x00",
        ];
        for bytes in lines {
            let data = data(bytes);
            assert_eq!(line_of(&data).as_deref(), Some(bytes));
            if let Data::Json(text) = &data {
                assert_eq!(Data::json(text.clone()), Ok(data.clone()), "what is sent is JSON");
            }
        }
        assert_eq!(line_of(&Data::Json("{}".into())), None);
    }

    #[test]
    fn id_names_its_line_in_its_room_only() {
        let of = |name: &str| Ids::of(&name.parse().unwrap());
        let ids = of("replay.ubuntu");
        assert_eq!(ids.number(ids.id(55_255)), Some(55_255));
        assert_eq!(of("replay.debian").number(ids.id(1)), None);
        assert_eq!(ids.id(7), of("replay.ubuntu").id(7), "the same in every run");
        let text = ids.id(7).to_string();
        assert_eq!(&text[14..15], "8", "{text}");
        assert!(["8", "9", "a", "b"].contains(&&text[19..20]), "{text}");
    }
}
