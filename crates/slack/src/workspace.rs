//! The users and conversations of an export.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::{Seek, Write};

use roomkeeper_types::UserId;
use serde::de::DeserializeOwned;

use crate::archive::{Archive, Error, Index};
use crate::conversation::{self, Conversation, Kind};
use crate::convert::Converter;
use crate::files::FileSource;
use crate::report::Report;
use crate::text::Names;
use crate::users::Users;

const USER_LISTS: [&str; 2] = ["users.json", "org_users.json"];
const CONVERSATION_LISTS: [(&str, Kind); 4] = [
    ("channels.json", Kind::Public),
    ("groups.json", Kind::Private),
    ("mpims.json", Kind::Group),
    ("dms.json", Kind::Direct),
];
/// Most users, and most conversations.
const LISTED_MAX: usize = 500_000;
/// Longest id of a conversation, which becomes a part of its room's name.
const ID_BYTES_MAX: usize = 32;

/// An export that is open. Several threads may convert its conversations at once.
pub struct Workspace {
    pub(crate) archive: Archive,
    pub(crate) users: Users,
    conversations: Vec<Conversation>,
    /// The names of the public channels, by id. A link to a private one must not tell its name.
    channels: HashMap<String, String>,
    report: Report,
}

impl Workspace {
    /// Reads the lists of users and conversations. `users` maps Slack's ids, names or email addresses to users of the cluster. The names
    /// of all others begin with `prefix`.
    ///
    /// # Errors
    /// The file is no export, is damaged, or exceeds a bound.
    pub fn open(file: File, users: BTreeMap<String, UserId>, prefix: &str) -> Result<Self, Error> {
        let (archive, Index { lists, mut days }) = Archive::open(file)?;
        // An export that was unpacked and packed again is inside a folder.
        let folders = lists.keys().filter(|(_, name)| !USER_LISTS.contains(name)).map(|(folder, _)| folder);
        let root = folders.min_by_key(|folder| folder.len()).ok_or(Error::NotAnExport)?.clone();
        let list = |name: &'static str| lists.get(&(root.clone(), name)).map(|entry| (name, *entry));
        let mut report = Report::default();

        let mut users = Users::new(users, prefix);
        for file in USER_LISTS.into_iter().filter_map(list) {
            archive.read_array(file, |element| {
                if let Some(user) = parse(file.0, element.get(), &mut report) {
                    users.add(user);
                }
                check_count(users.len(), "users")
            })?;
        }

        let (mut conversations, mut ids) = (Vec::new(), HashSet::new());
        for (file, kind) in
            CONVERSATION_LISTS.into_iter().filter_map(|(name, kind)| Some((list(name)?, kind)))
        {
            archive.read_array(file, |element| {
                let Some(listed) = parse::<conversation::Listed>(file.0, element.get(), &mut report) else {
                    return Ok(());
                };
                let is_id = (1..=ID_BYTES_MAX).contains(&listed.id.len())
                    && listed.id.bytes().all(|byte| byte.is_ascii_alphanumeric());
                if !is_id || !ids.insert(listed.id.clone()) {
                    report
                        .add_problem(format!("{}: the id {:.40} is invalid or repeated", file.0, listed.id));
                    return Ok(());
                }
                let folders = listed.name.iter().chain([&listed.id]);
                let found = folders.into_iter().find_map(|name| days.remove_entry(&format!("{root}{name}/")));
                conversations.push(Conversation::new(listed, kind, found.unwrap_or_default(), &mut users));
                check_count(users.len(), "users").and(check_count(conversations.len(), "conversations"))
            })?;
        }

        for folder in days.keys() {
            report.add_problem(format!("{folder}: no list names this folder, so its messages are left out"));
        }
        for key in &users.unused {
            report.add_problem(format!("the map of users has {key}, whom the export does not list"));
        }
        let public = conversations.iter().filter(|conversation| conversation.kind == Kind::Public);
        let channels = public.map(|channel| (channel.id.clone(), channel.title.clone())).collect();
        Ok(Self { archive, users, conversations, channels, report })
    }

    /// Channels first, and direct conversations last.
    #[must_use]
    pub fn conversations(&self) -> &[Conversation] {
        &self.conversations
    }

    /// Slack's names of the active users whom the map lacks.
    #[must_use]
    pub fn unmapped_users(&self) -> &[String] {
        &self.users.unmapped
    }

    /// The problems of the export as a whole.
    #[must_use]
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Writes the file of one room. Without a source of `files`, messages get links to them.
    ///
    /// # Errors
    /// One of the conversation's files is damaged or too large, or `files` or `out` has failed.
    pub fn convert(
        &self,
        conversation: &Conversation,
        files: Option<&dyn FileSource>,
        out: impl Write + Seek,
    ) -> Result<Report, Error> {
        Converter::new(self, conversation, files, out)?.run()
    }

    pub(crate) fn names(&self) -> Names<'_> {
        Names { users: &self.users, channels: &self.channels }
    }
}

fn parse<T: DeserializeOwned>(file: &str, element: &str, report: &mut Report) -> Option<T> {
    let unreadable = |error| report.add_problem(format!("{file}: an element is left out: {error}"));
    serde_json::from_str(element).map_err(unreadable).ok()
}

fn check_count(count: usize, what: &str) -> Result<(), Error> {
    if count > LISTED_MAX {
        Err(Error::TooLarge(format!("it has more than {LISTED_MAX} {what}")))
    } else {
        Ok(())
    }
}
