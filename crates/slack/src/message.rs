//! A message as Slack exports it. Any field may be missing or `null`.

use std::fmt;

use roomkeeper_types::Timestamp;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

/// Slack's `ts` in microseconds since 1970. It identifies a message within its conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ts(pub(crate) u64);

impl Ts {
    const PER_SECOND: u64 = 1_000_000;

    pub(crate) fn of_second(second: u64) -> Self {
        Self(second.saturating_mul(Self::PER_SECOND))
    }

    /// Takes times from 1973 to the year 5138, as an import does.
    fn parse(text: &str) -> Option<Self> {
        let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
        let seconds =
            seconds.parse::<u64>().ok().filter(|seconds| (100_000_000..100_000_000_000).contains(seconds))?;
        let micros: u64 = format!("{fraction:0<6.6}").parse().ok()?;
        Some(Self(Self::of_second(seconds).0 + micros))
    }

    pub(crate) fn time(self) -> Timestamp {
        Timestamp(self.0 / 1_000)
    }
}

impl fmt::Display for Ts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.0 / Self::PER_SECOND, self.0 % Self::PER_SECOND)
    }
}

/// Slack writes a time as a string or a number, and a missing one as zero.
pub(crate) fn lenient_ts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Ts>, D::Error> {
    Ok(match Value::deserialize(deserializer)? {
        Value::String(text) => Ts::parse(&text),
        Value::Number(number) => Ts::parse(&number.to_string()),
        _ => None,
    })
}

#[derive(Deserialize)]
pub(crate) struct Message {
    #[serde(default, deserialize_with = "lenient_ts")]
    pub(crate) ts: Option<Ts>,
    pub(crate) subtype: Option<String>,
    user: Option<String>,
    username: Option<String>,
    bot_id: Option<String>,
    bot_profile: Option<Related>,
    /// A comment on a file, in exports before 2019.
    comment: Option<Related>,
    text: Option<String>,
    blocks: Option<Box<RawValue>>,
    attachments: Option<Vec<Card>>,
    #[serde(default, deserialize_with = "lenient_ts")]
    pub(crate) thread_ts: Option<Ts>,
    edited: Option<Related>,
    pub(crate) reactions: Option<Vec<Reaction>>,
    files: Option<Vec<File>>,
    /// In place of `files`, in exports before 2019.
    file: Option<File>,
    /// The message that was deleted, in the three forms that Slack has used.
    #[serde(default, deserialize_with = "lenient_ts")]
    deleted_ts: Option<Ts>,
    #[serde(default, deserialize_with = "lenient_ts")]
    original_ts: Option<Ts>,
    original: Option<Related>,
}

/// The few fields that matter of an object inside a message.
#[derive(Deserialize)]
struct Related {
    #[serde(default, deserialize_with = "lenient_ts")]
    ts: Option<Ts>,
    user: Option<String>,
    name: Option<String>,
}

/// What Slack calls an attachment: a part of a bot's message, or a preview.
#[derive(Deserialize)]
struct Card {
    from_url: Option<String>,
    pretext: Option<String>,
    title: Option<String>,
    title_link: Option<String>,
    text: Option<String>,
    fields: Option<Vec<Value>>,
    fallback: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Reaction {
    pub(crate) name: String,
    /// Slack may list fewer than `count`.
    #[serde(default)]
    pub(crate) users: Vec<String>,
    #[serde(default)]
    pub(crate) count: u64,
}

#[derive(Deserialize)]
pub(crate) struct File {
    pub(crate) name: Option<String>,
    pub(crate) mimetype: Option<String>,
    pub(crate) is_external: Option<bool>,
    /// It has a token that opens the workspace's files, so it must reach no room and no report.
    pub(crate) url_private: Option<String>,
    pub(crate) permalink: Option<String>,
    #[serde(default)]
    pub(crate) original_w: Value,
    #[serde(default)]
    pub(crate) original_h: Value,
}

/// What a record does.
pub(crate) enum Role {
    Message,
    Notice,
    EditHistory,
    /// `None`: it names no message.
    Deletion(Option<Ts>),
}

pub(crate) enum Author<'a> {
    User(&'a str),
    Bot(&'a str),
}

impl Message {
    pub(crate) fn role(&self) -> Role {
        match self.subtype.as_deref().unwrap_or_default() {
            // It stands for the deleted first message of a thread.
            "tombstone" => Role::Deletion(self.ts),
            "message_deleted" => Role::Deletion(
                self.deleted_ts.or(self.original_ts).or(self.original.as_ref().and_then(|it| it.ts)),
            ),
            "message_changed" => Role::EditHistory,
            "pinned_item" | "unpinned_item" | "bot_add" | "bot_remove" | "bot_enable" | "bot_disable" => {
                Role::Notice
            }
            subtype if subtype.starts_with("channel_") || subtype.starts_with("group_") => Role::Notice,
            _ => Role::Message,
        }
    }

    pub(crate) fn author(&self) -> Author<'_> {
        let user = self.user.as_deref().or_else(|| self.comment.as_ref()?.user.as_deref());
        let bot = || {
            self.username
                .as_deref()
                .or_else(|| self.bot_profile.as_ref()?.name.as_deref())
                .or(self.bot_id.as_deref())
        };
        user.map_or_else(|| Author::Bot(bot().unwrap_or("unknown")), Author::User)
    }

    pub(crate) fn edited(&self) -> Option<Ts> {
        self.edited.as_ref()?.ts
    }

    /// A comment on a file repeats the file of an earlier message.
    pub(crate) fn files(&self) -> impl Iterator<Item = &File> {
        let shared = self.file.iter().filter(|_| self.subtype.as_deref() == Some("file_share"));
        self.files.iter().flatten().chain(shared.filter(|_| self.files.is_none()))
    }

    pub(crate) fn previews(&self) -> u64 {
        self.attachments.iter().flatten().filter(|card| card.from_url.is_some()).count() as u64
    }

    /// All its text, in Slack's markup. A user's `text` has all that the blocks have, but a bot's may be only a summary.
    pub(crate) fn markup(&self) -> String {
        let text = self.text.as_deref().unwrap_or_default();
        let mut parts = Vec::new();
        if let Some(blocks) = self.blocks.as_ref().filter(|_| text.is_empty() || self.bot_id.is_some())
            && let Ok(blocks) = serde_json::from_str(blocks.get())
        {
            collect_texts(&blocks, text.is_empty(), &mut parts);
        }
        if parts.is_empty() {
            parts.push(text.to_owned());
        }
        parts.extend(
            self.attachments.iter().flatten().filter(|card| card.from_url.is_none()).flat_map(Card::lines),
        );
        parts.retain(|part| !part.is_empty());
        parts.join("\n")
    }
}

impl Card {
    fn lines(&self) -> Vec<String> {
        let title = self.title.as_ref().map(|title| match &self.title_link {
            Some(link) => format!("<{link}|{title}>"),
            None => title.clone(),
        });
        let fields = self.fields.iter().flatten().map(|field| {
            let parts = [&field["title"], &field["value"]].map(|part| match part {
                Value::String(text) => Some(text.clone()),
                Value::Null => None,
                other => Some(other.to_string()),
            });
            parts.into_iter().flatten().collect::<Vec<_>>().join(": ")
        });
        let mut lines: Vec<_> =
            [self.pretext.clone(), title, self.text.clone()].into_iter().flatten().chain(fields).collect();
        lines.retain(|line| !line.is_empty());
        if lines.is_empty() { self.fallback.iter().cloned().collect() } else { lines }
    }
}

/// Adds the texts of blocks, without the labels of their buttons. The parser has bounded the depth.
fn collect_texts(value: &Value, takes_rich_text: bool, texts: &mut Vec<String>) {
    match (value, value["type"].as_str(), value["text"].as_str()) {
        (Value::Array(values), ..) => {
            values.iter().for_each(|value| collect_texts(value, takes_rich_text, texts))
        }
        (_, Some("actions" | "button"), _) => {}
        (_, Some("rich_text"), _) if !takes_rich_text => {}
        (_, Some("mrkdwn"), Some(text)) => texts.push(text.to_owned()),
        (_, _, Some(text)) => {
            texts.push(text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"))
        }
        (Value::Object(_), ..) => {
            ["text", "fields", "elements"]
                .into_iter()
                .for_each(|field| collect_texts(&value[field], takes_rich_text, texts));
        }
        _ => {}
    }
}
