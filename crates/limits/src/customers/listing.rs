//! The limits with their usage in the whole cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::LocalNode;
use super::exchange::{Asked, Exchange, Question, Reports};
use super::rules::{AccountId, Limit, Subject};

/// Users that are listed under the limit of all own rooms.
const OWN_ROOMS_LISTED: usize = 10;

/// The response to `GET /v1/limits`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing {
    /// The limits that operators have set.
    pub limits: Vec<Listed>,
    /// The users who are nearest to the limit `own-rooms`, among those who have published lately. A subject here is `~USER:`.
    pub own_rooms: Vec<Listed>,
    /// What the figures lack.
    pub errors: Vec<String>,
}

/// A limit with its usage.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listed {
    /// A [`Subject`] as text.
    pub subject: String,
    /// A user's limit without bytes shows those of `own-rooms`.
    pub limit: Limit,
    /// `None` for `own-rooms`, which each user has separately.
    pub usage: Option<Usage>,
}

/// What a subject uses in the whole cluster.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Usage {
    /// Messages admitted in the last second.
    pub messages_per_second: f64,
    /// Stored bytes.
    pub bytes: u64,
    /// Publishes refused, as far as the running nodes remember.
    pub refused: u64,
}

impl Listed {
    /// The larger of the fractions that it uses of its two bounds.
    fn fullness(&self) -> f64 {
        let Some(usage) = self.usage else { return 0.0 };
        let of_rate =
            self.limit.messages_per_second.map(|rate| usage.messages_per_second / f64::from(rate.get()));
        let of_bytes = self.limit.bytes.map(|bytes| usage.bytes as f64 / bytes.get() as f64);
        of_rate.unwrap_or(0.0).max(of_bytes.unwrap_or(0.0))
    }
}

impl Exchange {
    /// Asks all nodes for the usage of each limit. Takes about two seconds at most.
    pub async fn list(&self) -> Listing {
        let rules = self.local.customers.ledger.rules.load_full();
        let mut listing = Listing { limits: Vec::new(), own_rooms: Vec::new(), errors: rules.errors.clone() };
        if rules.limits.is_empty() {
            return listing;
        }
        let of_each = rules.limits.get(&Subject::OwnRooms).copied();
        let mut busy = BTreeSet::new();
        if let Some(limit) = of_each {
            listing.limits.push(Listed { subject: Subject::OwnRooms.to_string(), limit, usage: None });
            // The next question reports the nodes that do not answer.
            let (answers, _) = self.ask::<Vec<String>>(&Question::BusyOwnRooms, Duration::ZERO).await;
            busy.extend(answers.into_iter().flat_map(|(_, prefixes)| prefixes).map(AccountId::OwnRooms));
            busy.retain(|account| !rules.names(account));
        }

        let named = rules.named().flat_map(|named| [named.messages, named.bytes]);
        let accounts: BTreeSet<AccountId> = named.chain(busy.iter().cloned()).collect();
        let accounts: Vec<AccountId> = accounts.into_iter().collect();
        let asked = accounts.iter().map(|account| Asked { account: account.clone(), wants_bytes: true });
        let reports = self.ask_usage(asked.collect()).await;
        let usage =
            |account: &AccountId| usage_at(&reports, accounts.partition_point(|other| other < account));

        for named in rules.named() {
            let usage = Usage {
                messages_per_second: usage(&named.messages).messages_per_second,
                bytes: usage(&named.bytes).bytes,
                refused: named.sum(|account| usage(account).refused),
            };
            let subject = named.subject.to_string();
            listing.limits.push(Listed { subject, limit: named.limit, usage: Some(usage) });
        }
        for account in &busy {
            let subject = account.prefix().unwrap_or_default().to_owned();
            let limit = of_each.unwrap_or_default();
            listing.own_rooms.push(Listed { subject, limit, usage: Some(usage(account)) });
        }
        listing.own_rooms.sort_by(|one, other| other.fullness().total_cmp(&one.fullness()));
        listing.own_rooms.truncate(OWN_ROOMS_LISTED);

        let lacks_bytes = |(index, account): (usize, &AccountId)| {
            account.prefix().is_some() && !reports.stored(index).is_complete
        };
        if reports.errors.is_empty() && accounts.iter().enumerate().any(lacks_bytes) {
            listing
                .errors
                .push("some bytes are not counted yet: a shard is moving, or has many rooms".to_owned());
        }
        listing.errors.extend(reports.errors);
        listing
    }
}

fn usage_at(reports: &Reports, index: usize) -> Usage {
    Usage {
        messages_per_second: reports.figures(index).map(|(_, figures)| figures.messages_per_second).sum(),
        bytes: reports.stored(index).bytes,
        refused: reports.figures(index).map(|(_, figures)| figures.refused).sum(),
    }
}

/// The prefixes of the own rooms that are fullest or busiest, as far as this node knows.
pub(super) fn busy_own_rooms(local: &LocalNode) -> Vec<String> {
    let ledger = &local.customers.ledger;
    let now = Instant::now();
    let fullest = ledger.top_own_rooms(OWN_ROOMS_LISTED, |account| account.estimate());
    let busiest = ledger.top_own_rooms(OWN_ROOMS_LISTED, |account| account.demand(now) as u64);
    fullest.into_iter().chain(busiest).map(|(prefix, _)| prefix).collect()
}
