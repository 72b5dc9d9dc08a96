//! The scenario that provokes each bug, and the invariant that the bug must violate there.

use roomkeeper_sabotage::Bug;

/// These invariants compare recorded events with each other, so a violation in the first part of a history is final. The others
/// also report missing events, and would mistake a run that hangs for one that has lost messages.
const FINAL_ON_A_PREFIX: &[&str] = &["I2", "I5", "I9", "I11", "I12", "I17", "I40"];

/// How a bug must show itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct Expected {
    pub(super) scenario: &'static str,
    pub(super) invariant: &'static str,
}

impl Expected {
    pub(super) const fn of(bug: Bug) -> Self {
        match bug {
            Bug::AckBeforeCommit => Self { scenario: "lost-quorum", invariant: "I1" },
            Bug::AckBeforeWrite => Self { scenario: "blackouts", invariant: "I2" },
            Bug::AckBeforeFsync => Self { scenario: "dark", invariant: "I14" },
            Bug::HeapNotFlushed => Self { scenario: "flushes", invariant: "I40" },
            Bug::FollowerLosesValue => Self { scenario: "calm", invariant: "I22" },
            Bug::VoteNotKept => Self { scenario: "blackouts", invariant: "I12" },
            Bug::DedupeInMemory => Self { scenario: "kills", invariant: "I5" },
            Bug::DedupeNotInSnapshot => Self { scenario: "long-absence", invariant: "I5" },
            Bug::DeliverBeforeCommit => Self { scenario: "lost-quorum", invariant: "I2" },
            Bug::ZombieKeepsAcking => Self { scenario: "zombies", invariant: "I1" },
            // An owner that wakes hears of its successor before it answers a new read.
            Bug::StaleRead => Self { scenario: "deposed", invariant: "I10" },
            Bug::PartialBulk => Self { scenario: "kills", invariant: "I15" },
            Bug::ShortLogVotes => Self { scenario: "late-blackout", invariant: "I2" },
            Bug::ReplicaIdReused => Self { scenario: "lost-log", invariant: "I2" },
            Bug::BatchOutOfOrder => Self { scenario: "kills", invariant: "I9" },
            Bug::ResumeResets => Self { scenario: "kills", invariant: "I11" },
            Bug::OffsetReused => Self { scenario: "kills", invariant: "I2" },
            Bug::CommitNotStored => Self { scenario: "kills", invariant: "I11" },
            Bug::CreditIgnored => Self { scenario: "kills", invariant: "I25" },
            Bug::RollbackNotDone => Self { scenario: "kills", invariant: "I26" },
            Bug::LeftAtOnce => Self { scenario: "kills", invariant: "I19" },
            Bug::TokenLivesOn => Self { scenario: "kills", invariant: "I18" },
            Bug::ToldTwice => Self { scenario: "apps", invariant: "I29" },
            Bug::TellDropped => Self { scenario: "apps", invariant: "I29" },
            Bug::GuessedRefusal => Self { scenario: "apps", invariant: "I30" },
            Bug::RowLost => Self { scenario: "apps", invariant: "I28" },
            Bug::OldVersionStays => Self { scenario: "apps", invariant: "I31" },
            Bug::PrivateShown => Self { scenario: "apps", invariant: "I17" },
            Bug::RelayIgnoresRevocation => Self { scenario: "chat", invariant: "I33" },
            Bug::SignalAfterRevocation => Self { scenario: "chat", invariant: "I33" },
            Bug::ChannelOutOfOrder => Self { scenario: "relays", invariant: "I9" },
            Bug::EditNotRedacted => Self { scenario: "chat", invariant: "I34" },
            Bug::WebhookBacklogDropped => Self { scenario: "chat", invariant: "I35" },
            Bug::ResultStoredTwice => Self { scenario: "chat", invariant: "I36" },
            Bug::RevocationMissedInFailover => Self { scenario: "readers", invariant: "I33" },
            Bug::GapAfterResume => Self { scenario: "readers", invariant: "I6" },
            Bug::WrongUnread => Self { scenario: "readers", invariant: "I38" },
            Bug::DownloadIgnoresSince => Self { scenario: "chat", invariant: "I33" },
            Bug::DroppedBlockEvent => Self { scenario: "chat", invariant: "I41" },
            Bug::OlderBlocksWin => Self { scenario: "chat", invariant: "I42" },
        }
    }

    /// Whether a run that has not ended can prove the violation.
    pub(super) fn is_final_on_a_prefix(self) -> bool {
        FINAL_ON_A_PREFIX.contains(&self.invariant)
    }
}
