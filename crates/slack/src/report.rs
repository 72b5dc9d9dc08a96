//! What a conversion has written, and what it has left out.

use std::collections::BTreeMap;

/// Most problems that one report describes, and most characters of each.
const PROBLEMS_MAX: usize = 100;
const PROBLEM_CHARS_MAX: usize = 300;

/// Something of Slack's that the rooms do not get.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    /// A message that cannot be converted. Each is among the [problems](Report::problems).
    OddMessage,
    /// A message of Slack itself, such as that a user has joined.
    Notice,
    /// A record of an edit. The message itself has its latest text.
    EditHistory,
    /// The bytes of a file.
    File,
    /// The preview of a link or of a shared message.
    Preview,
    /// A reaction with a workspace's own emoji, or by a user whom the export does not name.
    Reaction,
    /// A mention beyond the 50 of one message.
    Mention,
    /// A pin.
    Pin,
    /// That every member of the workspace can join a channel.
    PublicAccess,
    /// That a channel is archived.
    ArchivedState,
}

impl Omission {
    /// A heading for its count.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::OddMessage => "messages that cannot be converted",
            Self::Notice => "notices, such as of joins",
            Self::EditHistory => "earlier versions of edited messages",
            Self::File => "files; their messages name them",
            Self::Preview => "previews of links",
            Self::Reaction => "reactions with custom emoji or without a user",
            Self::Mention => "mentions beyond 50 in a message",
            Self::Pin => "pins",
            Self::PublicAccess => "public access to channels; only their members can read them",
            Self::ArchivedState => "archived states of channels; their members can write",
        }
    }
}

/// The result of converting one conversation, or the sum of several.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Report {
    /// The messages that were written, with the replies in threads.
    pub messages: u64,
    /// Their reactions.
    pub reactions: u64,
    /// Their files.
    pub files: u64,
    /// How much of each kind is left out.
    pub omissions: BTreeMap<Omission, u64>,
    /// The first problems, each in one line.
    pub problems: Vec<String>,
    /// How many further problems there were.
    pub more_problems: u64,
}

impl Report {
    /// Adds the counts of another report, without its problems.
    pub fn add_counts(&mut self, other: &Self) {
        self.messages += other.messages;
        self.reactions += other.reactions;
        self.files += other.files;
        for (omission, count) in &other.omissions {
            self.omit(*omission, *count);
        }
    }

    pub(crate) fn omit(&mut self, omission: Omission, count: u64) {
        if count > 0 {
            let sum = self.omissions.entry(omission).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    pub(crate) fn add_problem(&mut self, problem: String) {
        match self.problems.len() < PROBLEMS_MAX {
            true => self.problems.push(problem.chars().take(PROBLEM_CHARS_MAX).collect()),
            false => self.more_problems += 1,
        }
    }
}
