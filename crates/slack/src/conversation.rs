//! A channel or a direct conversation, apart from its messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use roomkeeper_types::{Action, Actions, UserId};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::archive::{Date, Entry};
use crate::message::{Ts, lenient_ts};
use crate::report::{Omission, Report};
use crate::text;
use crate::users::{User, Users};

/// Most characters of each text in a description, as in Slack. Three such texts fit into a room's `meta`.
const TEXT_CHARS_MAX: usize = 250;

/// What kind of conversation it is in Slack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A channel that every member of the workspace can join.
    Public,
    /// A channel for invited members.
    Private,
    /// Direct messages among three or more users.
    Group,
    /// Direct messages between two users, or a user's notes.
    Direct,
}

/// An element of `channels.json`, `groups.json`, `mpims.json` or `dms.json`.
#[derive(Deserialize)]
pub(crate) struct Listed {
    pub(crate) id: String,
    pub(crate) name: Option<String>,
    #[serde(default, deserialize_with = "lenient_ts")]
    created: Option<Ts>,
    creator: Option<String>,
    is_archived: Option<bool>,
    members: Option<Vec<String>>,
    pins: Option<Vec<IgnoredAny>>,
    topic: Option<Topic>,
    purpose: Option<Topic>,
}

#[derive(Deserialize)]
struct Topic {
    value: Option<String>,
}

/// A conversation of an export.
#[derive(Debug)]
pub struct Conversation {
    /// Slack's id, which stays when a channel is renamed.
    pub id: String,
    /// Its kind.
    pub kind: Kind,
    /// A channel's name, or the names of the members.
    pub title: String,
    pub(crate) created: Option<Ts>,
    pub(crate) folder: String,
    pub(crate) days: Vec<(Date, Entry)>,
    members: Vec<Arc<User>>,
    creator: Option<UserId>,
    topic: String,
    purpose: String,
    pins: u64,
    is_archived: bool,
}

impl Conversation {
    pub(crate) fn new(
        listed: Listed,
        kind: Kind,
        (folder, days): (String, Vec<(Date, Entry)>),
        users: &mut Users,
    ) -> Self {
        let members: Vec<_> = listed.members.iter().flatten().map(|id| users.member(id)).collect();
        let is_channel = matches!(kind, Kind::Public | Kind::Private);
        let title = match listed.name.filter(|_| is_channel) {
            Some(name) => name,
            None => members
                .iter()
                .take(TEXT_CHARS_MAX)
                .map(|user| user.shown.as_str())
                .collect::<Vec<_>>()
                .join(", "),
        };
        let text_of = |topic: Option<Topic>| {
            let value = topic.filter(|_| is_channel).and_then(|topic| topic.value);
            shortened(&text::unescape(&value.unwrap_or_default()))
        };
        Self {
            id: listed.id,
            kind,
            title: shortened(&title),
            created: listed.created,
            folder,
            days,
            members,
            creator: listed.creator.map(|id| users.get(&id).name.clone()),
            topic: text_of(listed.topic),
            purpose: text_of(listed.purpose),
            pins: listed.pins.map_or(0, |pins| pins.len() as u64),
            is_archived: listed.is_archived == Some(true),
        }
    }

    /// The two users of a direct conversation, who are the same for a user's notes.
    #[must_use]
    pub fn pair(&self) -> Option<(&UserId, &UserId)> {
        match (self.kind, &self.members[..]) {
            (Kind::Direct, [user, other]) => Some((&user.name, &other.name)),
            (Kind::Direct, [user]) => Some((&user.name, &user.name)),
            _ => None,
        }
    }

    /// Whether its file names the room's members. The cluster decides those of a pair, and Slack lists none for some archived channels.
    #[must_use]
    pub fn has_grants(&self) -> bool {
        self.pair().is_none() && self.readers().next().is_some()
    }

    /// The members whose accounts are not deactivated.
    pub fn readers(&self) -> impl Iterator<Item = &UserId> {
        self.members.iter().filter(|user| user.is_active).map(|user| &user.name)
    }

    /// The creator manages the room, or else its first member.
    pub(crate) fn grants(&self) -> BTreeMap<&UserId, Actions> {
        if !self.has_grants() {
            return BTreeMap::new();
        }
        let manager =
            self.readers().find(|user| Some(*user) == self.creator.as_ref()).or(self.readers().next());
        let managing = Actions::MEMBER.and([Action::Manage].into_iter().collect());
        self.readers()
            .map(|user| (user, if Some(user) == manager { managing } else { Actions::MEMBER }))
            .collect()
    }

    /// The room's `meta`. `None`: the cluster writes it.
    pub(crate) fn meta(&self) -> Option<Value> {
        let mut meta = json!({ "title": self.title });
        for (field, text) in [("topic", &self.topic), ("purpose", &self.purpose)] {
            if !text.is_empty() {
                meta[field] = text.as_str().into();
            }
        }
        self.pair().is_none().then_some(meta)
    }

    /// Reports the properties that a room cannot have.
    pub(crate) fn report_omissions(&self, report: &mut Report) {
        report.omit(Omission::PublicAccess, u64::from(self.kind == Kind::Public));
        report.omit(Omission::Pin, self.pins);
        report.omit(Omission::ArchivedState, u64::from(self.is_archived));
    }
}

fn shortened(text: &str) -> String {
    text.chars()
        .take(TEXT_CHARS_MAX)
        .map(|character| if character.is_control() { ' ' } else { character })
        .collect()
}
