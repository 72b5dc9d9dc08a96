//! The table of commands: how a server treats each one, on every transport.

use crate::{Command, Conversation};

/// How a server treats a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Properties {
    /// What running it does.
    pub effect: Effect,
    /// How large its reply can be.
    pub reply: ReplySize,
    /// How much it counts against the message rates.
    pub messages: usize,
    /// Whether a server of format 4 would ignore a part of it.
    pub needs_format_5: bool,
}

/// What running a command does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It reads. It waits for admission, and its result counts only if the node still owns the room afterwards.
    Read,
    /// It changes something, and a second run changes nothing more.
    Idempotent,
    /// A second run could do harm, so it is never repeated after an unknown outcome.
    AtMostOnce,
}

/// How large a reply can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplySize {
    /// In proportion to the command.
    Short,
    /// Rarely long. It counts against the node's budget once its size is known, because many clients ask at once when they reconnect.
    Varying,
    /// A page. It also counts against the node's budget for unread replies.
    Page,
}

impl Properties {
    const fn of(effect: Effect) -> Self {
        Self { effect, reply: ReplySize::Short, messages: 0, needs_format_5: false }
    }

    /// Whether the next owner may run the command although a former one may have run it.
    #[must_use]
    pub fn is_repeatable(self) -> bool {
        self.effect != Effect::AtMostOnce
    }
}

impl Command {
    /// The command's row in the table.
    #[must_use]
    pub fn properties(&self) -> Properties {
        let read = Properties::of(Effect::Read);
        let page = Properties { reply: ReplySize::Page, ..read };
        let idempotent = Properties::of(Effect::Idempotent);
        let once = Properties::of(Effect::AtMostOnce);
        match self {
            Self::Join(_) | Self::Life(_) => read,
            Self::Watch(watch) => Properties {
                reply: ReplySize::Varying,
                needs_format_5: watch.summary_args().is_some_and(|args| args.seen || args.user.is_some()),
                ..read
            },
            // Each of its watches is admitted and charged by itself.
            Self::Summaries(_) => read,
            Self::Page(query) => Properties { needs_format_5: query.threads, ..page },
            Self::Unread(_) | Self::Search(_) => Properties { needs_format_5: true, ..page },
            Self::Links(_) => Properties { reply: ReplySize::Varying, needs_format_5: true, ..read },
            Self::History(_) | Self::Presence(_) | Self::Grants(_) | Self::Rooms(_) => page,
            Self::Publish(publish) => Properties {
                messages: publish.messages.len(),
                needs_format_5: publish.has_files()
                    || publish.messages.iter().any(|it| it.mentions().is_some() || it.in_thread()),
                ..idempotent
            },
            // A reset might undo a commit that came in between.
            Self::Commit(commit) if commit.reset => once,
            Self::Commit(_) | Self::Confirm(_) | Self::Rollback(_) => idempotent,
            Self::Hello(_) | Self::Heartbeat(_) | Self::Leave(_) | Self::Unwatch(_) => idempotent,
            Self::Signal(_) => Properties { messages: 1, ..once },
            Self::Grant(_) | Self::Revoke(_) => Properties { messages: 1, ..once },
            // A repetition might undo a change that came in between.
            Self::Describe(_) | Self::Notify(_) | Self::Restrict(_) => {
                Properties { messages: 1, needs_format_5: true, ..once }
            }
            Self::Create(create) => Properties {
                messages: create.conversation.members.as_ref().map_or(0, Vec::len),
                needs_format_5: create.if_missing || *create.conversation != Conversation::default(),
                ..if create.if_missing { idempotent } else { once }
            },
            Self::Credit(_) | Self::Delete(_) => once,
        }
    }
}
