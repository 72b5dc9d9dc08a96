//! `history` and `page`. They share their fields, because a `history` that asks for current messages is a `page`.

use roomkeeper_types::{LifeId, MessageId, RoomName, Timestamp};
use serde::de::{Error, Unexpected};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::{Command, CurrentMessage, Direction, From, History, Isolation, Only, Page, RoomRef, Start};

#[derive(Deserialize)]
struct Fields {
    room: Option<RoomName>,
    life: Option<LifeId>,
    from: Option<AnyStart>,
    limit: Option<u32>,
    isolation: Option<Isolation>,
    current: Option<bool>,
    direction: Option<Direction>,
    #[serde(rename = "ref")]
    thread: Option<MessageId>,
    only: Option<Only>,
    threads: Option<bool>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(remote = "Self", rename_all = "snake_case")]
enum AnyStart {
    Id(MessageId),
    Time(Timestamp),
    #[serde(untagged)]
    Log(From),
}

impl<'de> Deserialize<'de> for AnyStart {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const FORMS: &str = r#""latest", "beginning", {"offset": n}, {"range": [a, b]}, {"last": n}, {"id": UUID} or {"time": ms}"#;
        let start = serde_json::Value::deserialize(deserializer)?;
        AnyStart::deserialize(start)
            .map_err(|_| D::Error::invalid_value(Unexpected::Other("another"), &FORMS))
    }
}

impl Fields {
    fn into_page<E: Error>(self) -> Result<Page, E> {
        let Self { room, life, direction, thread, only, mut limit, .. } = self;
        if self.isolation == Some(Isolation::Uncommitted) {
            return Err(E::custom("a page of current messages has no holds: leave out isolation"));
        }
        let from = match self.from.unwrap_or(AnyStart::Log(From::Beginning)) {
            AnyStart::Id(id) => Start::Id(id),
            AnyStart::Time(time) => Start::Time(time),
            AnyStart::Log(From::Beginning) => Start::Beginning,
            AnyStart::Log(From::Latest) => Start::Latest,
            AnyStart::Log(From::Offset(offset)) => Start::Offset(offset),
            AnyStart::Log(From::Last(count)) => {
                limit = Some(Page::limit_of_last(count, limit));
                Start::Latest
            }
            AnyStart::Log(From::Committed | From::Range(..)) => {
                return Err(E::custom("a page of current messages starts at neither a range nor a cursor"));
            }
        };
        let threads = self.threads.unwrap_or_default();
        Ok(Page { room: RoomRef { room, life }, from, direction, limit, thread, only, threads })
    }
}

impl<'de> Deserialize<'de> for Page {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Fields::deserialize(deserializer)?.into_page()
    }
}

/// The command that a `history` stands for.
pub(super) struct HistoryOrPage(pub(super) Command);

impl<'de> Deserialize<'de> for HistoryOrPage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Fields::deserialize(deserializer)?;
        let is_current = fields.current == Some(true) || fields.thread.is_some();
        match fields.from {
            None if !is_current => Err(D::Error::missing_field("from")),
            Some(AnyStart::Log(from)) if !is_current => Ok(Self(Command::History(History {
                room: RoomRef { room: fields.room, life: fields.life },
                from,
                limit: fields.limit,
                isolation: fields.isolation.unwrap_or_default(),
            }))),
            _ => fields.into_page().map(|page| Self(Command::Page(page))),
        }
    }
}

impl<'de> Deserialize<'de> for CurrentMessage {
    /// Reads the object twice, because `flatten` would lose the text of its data.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <&RawValue>::deserialize(deserializer)?.get();
        Ok(Self {
            item: serde_json::from_str(text).map_err(D::Error::custom)?,
            relations: serde_json::from_str(text).map_err(D::Error::custom)?,
        })
    }
}
