//! What a run did, in numbers; gates name them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use roomkeeper_types::{ConsumerId, Offset, ShardId};

use super::apps::refusal;
use super::i25_credit::against_limit;
use super::{
    chat_subscriptions, i33_revocation, i34_redaction, i35_webhooks, i36_calls, i37_pages, i38_summaries,
    i39_readers_catch_up, i41_blocks, i42_blocks_converge, i43_managers,
};
use crate::history::event::Change;
use crate::history::features::Word;
use crate::history::{At, Fault, History, Outcome, ReadOutcome, Room, SubEvent};

/// Messages acked.
pub const ACKS: &str = "acks";
/// Messages whose outcome nobody knows.
pub const INFOS: &str = "infos";
/// Messages refused, except by an app or because of their condition.
pub const FAILS: &str = "fails";
/// Messages whose retry, through whichever node, was answered as a duplicate.
pub const DEDUPED: &str = "deduped";
/// Messages delivered to subscribers.
pub const DELIVERIES: &str = "deliveries";
/// Times that a subscriber came back.
pub const RESUMES: &str = "resumes";
/// Reads answered.
pub const READS: &str = "reads";
/// Shards that got an owner in a new epoch after the first fault.
pub const ELECTIONS: &str = "elections";
/// Times that a shard got an owner while a node was throttled.
pub const OWNER_CHANGES: &str = "owner_changes";
/// Milliseconds that shards had no owner meanwhile, all together.
pub const UNOWNED_MS: &str = "unowned_ms";
/// Milliseconds without an owner, for the shard that had none for longest.
pub const UNOWNED_MS_MAX: &str = "unowned_ms_max";
/// What gives nodes too little CPU.
pub const THROTTLE: &str = "throttle";
/// Things done to the cluster.
pub const FAULTS: &str = "faults";
/// Of these, the ones with acks before and after.
pub const FAULTS_UNDER_LOAD: &str = "faults_under_load";
/// Publishes of several messages that were under way when a fault began.
pub const BULKS_IN_FLIGHT: &str = "bulks_in_flight";

/// Commits acked.
pub const COMMITS: &str = "commits";
/// Messages that were sent to a consumer again, as they had not been committed.
pub const REDELIVERED: &str = "redelivered";
/// Messages that were the last ones a consumer had given credit for.
pub const CREDIT_SPENT: &str = "credit_spent";
/// Holds confirmed.
pub const HOLDS_CONFIRMED: &str = "holds_confirmed";
/// Holds rolled back.
pub const HOLDS_ROLLED_BACK: &str = "holds_rolled_back";
/// Holds that ran out, as their sender was told.
pub const HOLDS_EXPIRED: &str = "holds_expired";
/// Held messages that subscribers were told of.
pub const HELD_TOLD: &str = "held_told";
/// Publishes stored on a condition.
pub const CONDITIONAL: &str = "conditional";
/// Publishes refused as their condition did not hold.
pub const CONFLICTS: &str = "conflicts";
/// Members that subscribers were told of when they came, and when they went.
pub const PRESENCE_JOINS: &str = "presence_joins";
/// See [`PRESENCE_JOINS`].
pub const PRESENCE_LEAVES: &str = "presence_leaves";
/// Things that guests asked for and were refused as not theirs.
pub const REFUSED_GUESTS: &str = "refused_guests";
/// Pushes of their own rooms that guests were sent.
pub const TOLD_GUESTS: &str = "told_guests";
/// Sockets that ended because their token had run out.
pub const TOKENS_RUN_OUT: &str = "tokens_run_out";
/// The close code of those.
const UNAUTHORIZED: u16 = 4_500;
/// Events that apps told rooms, as their logs have them.
pub const TOLD: &str = "told";
/// Publishes that apps refused.
pub const APP_REFUSALS: &str = "app_refusals";

/// Subscriptions at the owner that received their user's revocation.
pub const REVOKED_DIRECT: &str = "revoked_direct";
/// Subscriptions at a relaying node that received their user's revocation.
pub const REVOKED_RELAYED: &str = "revoked_relayed";
/// Signals that members of granted rooms received.
pub const SIGNALS_HEARD: &str = "signals_heard";
/// Publishes refused because their sender had no grant.
pub const PUBLISHES_WITHOUT_GRANT: &str = "publishes_without_grant";
/// Messages that were requested and received after the ack of their redaction.
pub const REDACTED_MESSAGES_READ: &str = "redacted_messages_read";
/// Edits that were requested and received after the ack of their message's redaction.
pub const REDACTED_EDITS_READ: &str = "redacted_edits_read";
/// Rooms that were read from an owner whose replica came from a snapshot.
pub const REBUILT_OWNERS: &str = "rebuilt_owners";
/// Requests that the webhook's receiver refused.
pub const WEBHOOK_REFUSALS: &str = "webhook_refusals";
/// Quiet rooms whose undelivered message passed to a new owner.
pub const BACKLOGS_INHERITED: &str = "backlogs_inherited";
/// Calls that the service answered with success more than once, because a new owner repeated them.
pub const CALLS_ANSWERED_TWICE: &str = "calls_answered_twice";
/// Calls that were repeated after the service had failed.
pub const CALLS_RETRIED: &str = "calls_retried";
/// Streamed answers that arrived whole.
pub const STREAMS_COMPLETED: &str = "streams_completed";
/// Streamed answers that a fault cut off.
pub const STREAMS_INTERRUPTED: &str = "streams_interrupted";

/// Blocks that were under way during a fault.
pub const BLOCKS_DURING_FAULTS: &str = "blocks_during_faults";
/// Publishes in pairs that followed a block's ack without `pending`.
pub const PUBLISHES_WHILE_BLOCKED: &str = "publishes_while_blocked";
/// Users whose list had their partner after the load, and was compared with every shard.
pub const SETTLED_BLOCKS: &str = "settled_blocks";
/// Users whose list no longer had their partner then.
pub const SETTLED_UNBLOCKS: &str = "settled_unblocks";
/// Groups whose first manager has left.
pub const HAND_OVERS_BY_LEAVING: &str = "hand_overs_by_leaving";
/// Groups whose first manager was removed by an erasure.
pub const HAND_OVERS_BY_ERASURE: &str = "hand_overs_by_erasure";

/// For each transport: items that its subscribers received.
pub const ITEMS: &str = "items";
/// For each transport: subscriptions that ended with their user's revocation.
pub const REVOKED: &str = "revoked";
/// For each transport: messages and edits that were requested and received after the ack of their redaction.
pub const REDACTED_READ: &str = "redacted_read";
/// For each transport: times that one connection received new items from one owner and then from the next.
pub const OWNERS_OUTLIVED: &str = "owners_outlived";
/// Revocations that reached a subscription which its node had continued under a new owner.
pub const REVOKED_AFTER_RESUMING: &str = "revoked_after_resuming";
/// For each transport: summaries that its watchers received.
pub const SUMMARIES: &str = "summaries";
/// Watchers whose final summary has a read mark and unread messages.
pub const FINAL_UNREAD_COUNTS: &str = "final_unread_counts";
/// Pages that were read.
pub const PAGES: &str = "pages";
/// Edited messages in those pages.
pub const PAGED_EDITS: &str = "paged_edits";
/// Redacted messages in those pages.
pub const PAGED_REDACTIONS: &str = "paged_redactions";
/// Frames, events and pages that a reader could not parse.
pub const MALFORMED: &str = "malformed";

/// The name of the count of one nemesis' faults.
#[must_use]
pub fn of_nemesis(nemesis: &str) -> String {
    format!("faults.{nemesis}")
}

/// All counts of a history, its own [`Event::Count`](crate::history::Event::Count)s too.
#[must_use]
pub fn counts(history: &History) -> BTreeMap<String, u64> {
    let mut counts = history.counted.clone();
    let names = [ACKS, INFOS, FAILS, DEDUPED, DELIVERIES, RESUMES, READS, ELECTIONS, FAULTS, BULKS_IN_FLIGHT];
    for name in names {
        counts.entry(name.to_owned()).or_default();
    }
    let mut add = |name: &str, more: usize| *counts.entry(name.to_owned()).or_default() += more as u64;
    let begun: Vec<At> = history.faults.iter().map(|fault| fault.begun).collect();
    for room in history.rooms.values() {
        for send in &room.sends {
            let messages = send.invoke.messages.len();
            match &send.outcome {
                Outcome::Ok { duplicates, .. } => {
                    add(DEDUPED, duplicates.iter().filter(|known| **known).count());
                    // An ack of what was acked before is no further message.
                    if send.invoke.attempt == 1 {
                        add(ACKS, messages);
                    }
                    if send.invoke.expect.is_some() {
                        add(CONDITIONAL, 1);
                    }
                }
                Outcome::Fail(_) if send.is_conflict() => add(CONFLICTS, 1),
                Outcome::Fail(why) if refusal(why).is_some() => add(APP_REFUSALS, 1),
                Outcome::Fail(_) => add(FAILS, messages),
                // Tries with little patience, made to end so.
                Outcome::Info(_) if send.invoke.expect.is_some() => {}
                Outcome::Info(_) | Outcome::Open => add(INFOS, messages),
            }
            let under_way = |fault: &At| send.invoked < *fault && send.ended.is_none_or(|end| end > *fault);
            if messages > 1 && begun.iter().any(under_way) {
                add(BULKS_IN_FLIGHT, 1);
            }
        }
        for sub in &room.subs {
            add(DELIVERIES, sub.items().count());
            add(RESUMES, sub.resumes().count());
        }
        let answered = |outcome: &ReadOutcome| matches!(outcome, ReadOutcome::Ok { .. });
        add(READS, room.reads.iter().filter(|read| answered(&read.outcome)).count());
        of_features(room, &mut add);
    }
    for guest in &history.guests {
        let refused = guest.asked.iter().filter(|(_, asked)| asked.code.as_deref() == Some("forbidden"));
        add(REFUSED_GUESTS, refused.count());
        add(TOLD_GUESTS, guest.told.len());
        let ran_out = guest.end.as_ref().is_some_and(|(_, end)| end.code == Some(UNAUTHORIZED));
        add(TOKENS_RUN_OUT, usize::from(ran_out));
    }
    i33_revocation::count(history, &mut add);
    i34_redaction::count(history, &mut add);
    i35_webhooks::count(history, &mut add);
    i36_calls::count(history, &mut add);
    i37_pages::count(history, &mut add);
    i38_summaries::count(history, &mut add);
    i39_readers_catch_up::count(history, &mut add);
    i41_blocks::count(history, &mut add);
    i42_blocks_converge::count(history, &mut add);
    i43_managers::count(history, &mut add);
    chat_subscriptions::count(history, &mut add);
    add(ELECTIONS, elections(history).len());
    for fault in history.faults.iter().filter(|fault| fault.begin.nemesis == THROTTLE) {
        let (changes, unowned) = tenures(history, fault);
        add(OWNER_CHANGES, changes);
        let ms: Vec<usize> =
            unowned.values().map(|time| usize::try_from(time.as_millis()).unwrap_or(usize::MAX)).collect();
        add(UNOWNED_MS, ms.iter().sum());
        add(UNOWNED_MS_MAX, ms.into_iter().max().unwrap_or(0));
    }
    add(FAULTS, history.faults.len());
    for fault in &history.faults {
        add(&of_nemesis(&fault.begin.nemesis), 1);
    }
    add(FAULTS_UNDER_LOAD, begun.len() - idle_faults(history).len());
    counts
}

/// Of cursors, holds, presence and apps. Nothing is counted where a run had none.
fn of_features(room: &Room, add: &mut impl FnMut(&str, usize)) {
    if !room.commits.is_empty() {
        add(COMMITS, room.commits.iter().filter(|commit| commit.asked.done().is_some()).count());
    }
    let mut covered: HashMap<&ConsumerId, Offset> = HashMap::new();
    for sub in &room.subs {
        if let Some(following) = &sub.following {
            let before = covered.entry(&following.consumer).or_default();
            add(REDELIVERED, sub.items().filter(|(_, item)| item.offset <= *before).count());
            *before = sub.items().fold(*before, |before, (_, item)| before.max(item.offset));
            add(CREDIT_SPENT, against_limit(room, sub).filter(|(_, offset, limit)| offset == limit).count());
        }
        for (_, event) in &sub.events {
            match event {
                SubEvent::Held(messages) => add(HELD_TOLD, messages.len()),
                SubEvent::Company(company) => {
                    add(PRESENCE_JOINS, company.joined.len());
                    add(PRESENCE_LEAVES, company.left.len());
                }
                _ => {}
            }
        }
    }
    if !room.told.is_empty() {
        add(TOLD, room.told.len());
    }
    for hold in &room.holds {
        let rolled_back = hold.said(Word::Rollback).any(|asked| asked.done().is_some());
        add(HOLDS_CONFIRMED, usize::from(hold.confirmed().is_some()));
        add(HOLDS_ROLLED_BACK, usize::from(rolled_back));
        let gone = hold.said(Word::Confirm).any(|asked| asked.refused("gone").is_some());
        add(HOLDS_EXPIRED, usize::from(gone && hold.said(Word::Rollback).next().is_none()));
    }
}

/// When shards got an owner in an epoch that they had none in before, after the first fault.
#[must_use]
pub fn elections(history: &History) -> Vec<At> {
    let Some(first) = history.faults.first().map(|fault| fault.begun) else { return Vec::new() };
    let mut known = BTreeSet::new();
    let gains = history.owns.iter().filter(|own| own.change == Change::Gain);
    let new: Vec<_> = gains.filter(|own| known.insert((own.shard, own.epoch))).collect();
    new.into_iter().filter(|own| own.at > first).map(|own| own.at).collect()
}

/// How often shards got an owner during a fault, in an epoch that is new or not, and how long each shard had none after its
/// last owner had let go of it.
fn tenures(history: &History, fault: &Fault) -> (usize, BTreeMap<ShardId, Duration>) {
    let (begun, ended) = (fault.begun, fault.ended.unwrap_or(history.end));
    let mut owns: Vec<_> = history.owns.iter().filter(|own| own.at < ended).collect();
    owns.sort_by_key(|own| own.at);
    let (mut changes, mut owners) = (0, BTreeMap::new());
    let (mut without, mut unowned) = (BTreeMap::new(), BTreeMap::new());
    let mut add = |shard, from: At, to: At| {
        *unowned.entry(shard).or_insert(Duration::ZERO) += to.max(begun).since(from.max(begun));
    };
    for own in owns {
        let tenure = (own.epoch, own.node);
        if own.change == Change::Gain {
            changes += usize::from(own.at >= begun);
            // A throttled node may report its election after the next owner has reported its own.
            if owners.get(&own.shard).is_some_and(|(epoch, _)| *epoch > own.epoch) {
                continue;
            }
            owners.insert(own.shard, tenure);
            if let Some(since) = without.remove(&own.shard) {
                add(own.shard, since, own.at);
            }
        } else if owners.get(&own.shard) == Some(&tenure) {
            // Else the next owner was faster.
            owners.remove(&own.shard);
            without.insert(own.shard, own.at);
        }
    }
    without.into_iter().for_each(|(shard, since)| add(shard, since, ended));
    (changes, unowned)
}

/// Faults that hit a cluster without load, or after which there was none: they show nothing.
#[must_use]
pub fn idle_faults(history: &History) -> Vec<&Fault> {
    let acks = history.ack_times(None);
    let (first, last) = (acks.first(), acks.last());
    let idle =
        |begun: At| first.is_none_or(|first| *first >= begun) || last.is_none_or(|last| *last <= begun);
    history.faults.iter().filter(|fault| idle(fault.begun)).collect()
}

/// Publishes acked per second of the run, of all rooms.
#[must_use]
pub fn acks_per_second(history: &History) -> Vec<u64> {
    let mut seconds: HashMap<usize, u64> = HashMap::new();
    for at in history.ack_times(None) {
        *seconds.entry(usize::try_from(at.0 / 1_000_000).unwrap_or(usize::MAX)).or_default() += 1;
    }
    let len = usize::try_from(history.end.0 / 1_000_000).unwrap_or(0) + 1;
    (0..len).map(|second| seconds.get(&second).copied().unwrap_or(0)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::sample::Story;
    use super::*;

    #[test]
    fn counts_of_cursors_holds_presence_and_guests() {
        let mut story = Story::right();
        for _ in 0..2 {
            let sub = story.follow(0, 2);
            story.deliver(sub, &[(1, 1), (2, 2)]);
        }
        let sub = story.follow(0, 2);
        let op = story.commit(sub, 1);
        story.committed(op, 1);
        let holds = [story.hold(&[10], 1), story.hold(&[11], 1_000), story.hold(&[12], 1_000)];
        let op = story.settle(holds[0], Word::Confirm);
        story.refused(op, "gone");
        let op = story.settle(holds[1], Word::Rollback);
        story.settled(op, &[]);
        let op = story.settle(holds[2], Word::Confirm);
        story.settled(op, &[5]);
        let sub = story.subscribe_to_holds(1, 5);
        story.told_held(sub, &[11, 12]);
        story.enter("ann/a", None);
        story.company(sub, "ann/a", "", "ann/a");
        let op = story.send_expecting(0, 5, &[20]);
        story.conflict(op);
        let op = story.send_expecting(0, 6, &[21]);
        story.ok(op, 1, &[6]);
        let guest = story.guest(10);
        story.guest_asked(guest, "elsewhere", "join", Some("forbidden"));
        story.guest_told(guest, "general");
        story.guest_closed(guest, Some(UNAUTHORIZED));
        let counts = counts(&story.load());
        for (name, expected) in [
            (COMMITS, 1),
            (REDELIVERED, 2),
            (CREDIT_SPENT, 2),
            (HOLDS_CONFIRMED, 1),
            (HOLDS_ROLLED_BACK, 1),
            (HOLDS_EXPIRED, 1),
            (HELD_TOLD, 2),
            (PRESENCE_JOINS, 1),
            (PRESENCE_LEAVES, 0),
            (CONDITIONAL, 1),
            (CONFLICTS, 1),
            (FAILS, 0),
            (REFUSED_GUESTS, 1),
            (TOLD_GUESTS, 1),
            (TOKENS_RUN_OUT, 1),
        ] {
            assert_eq!(counts.get(name), Some(&expected), "{name}");
        }
    }

    #[test]
    fn counts_of_a_run_with_a_retry_a_bulk_in_flight_and_an_election() {
        let mut story = Story::right();
        story.own(3, 1, 0, Change::Gain);
        let bulk = story.send(0, &[5, 6]);
        story.fault("kill", &[0]);
        story.own(3, 2, 1, Change::Gain);
        story.own(3, 2, 1, Change::Gain);
        story.ok(bulk, 2, &[5, 6]);
        let again = story.send_again(0, 2, &[1]);
        story.duplicate(again, 1, &[1]);
        story.count("dropped_bytes", 5);
        story.count("dropped_bytes", 6);
        let counts = counts(&story.load());
        for (name, expected) in [
            (ACKS, 6),
            (DEDUPED, 1),
            (INFOS, 0),
            (DELIVERIES, 4),
            (READS, 1),
            (ELECTIONS, 1),
            (FAULTS_UNDER_LOAD, 1),
            (BULKS_IN_FLIGHT, 1),
            ("faults.kill", 1),
            ("dropped_bytes", 11),
        ] {
            assert_eq!(counts.get(name), Some(&expected), "{name}");
        }
    }

    #[test]
    fn time_without_an_owner_is_counted_while_a_node_is_throttled() {
        let mut story = Story::right();
        for shard in 1..=3 {
            story.own(shard, 1, 0, Change::Gain);
        }
        let fault = story.begin_fault(THROTTLE, &[0]);
        let wait = |story: &mut Story, ms| story.wait(Duration::from_millis(ms));
        story.own(1, 1, 0, Change::Lose);
        wait(&mut story, 700);
        story.own(1, 1, 0, Change::Gain);
        // The next owner is there before the last one has noticed.
        story.own(2, 3, 1, Change::Gain);
        story.own(2, 1, 0, Change::Lose);
        // It had also won the epoch in between.
        story.own(2, 2, 0, Change::Gain);
        story.own(2, 2, 0, Change::Lose);
        wait(&mut story, 300);
        story.own(3, 1, 0, Change::Lose);
        wait(&mut story, 2_000);
        story.end_fault(fault);
        wait(&mut story, 5_000);
        story.own(3, 2, 1, Change::Gain);
        let counts = counts(&story.load());
        let about = |name: &str, ms: u64| (ms..ms + 50).contains(&counts[name]);
        assert_eq!(counts[OWNER_CHANGES], 3);
        assert!(about(UNOWNED_MS, 2_700) && about(UNOWNED_MS_MAX, 2_000), "{counts:?}");
    }
}
