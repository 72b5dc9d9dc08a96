use roomkeeper_room::UploadError;
use tokio::time::advance;

use super::*;
use crate::errors::Outage;
use crate::metrics::Outcome;

fn fail(failures: &Failures, times: usize) {
    (0..times).for_each(|_| failures.note(Asked::Upload, &errors::no_owner(), Duration::ZERO));
}

fn state(failures: &Failures) -> Vec<(u64, bool)> {
    failures.recent().iter().map(|failed| (failed.count, failed.is_ongoing)).collect()
}

#[tokio::test(start_paused = true)]
async fn failures_are_ongoing_while_they_recur_and_are_forgotten_after_the_window() {
    let failures = Failures::new(Answers::default());
    fail(&failures, 2);
    assert_eq!(state(&failures), [(2, false)]);
    advance(WINDOW / 2).await;
    fail(&failures, 1);
    assert_eq!(state(&failures), [(3, true)]);
    advance(QUIET).await;
    assert_eq!(state(&failures), [(3, false)]);
    advance(WINDOW / 2).await;
    assert_eq!(state(&failures), [(1, false)]);
    advance(WINDOW / 2).await;
    assert!(failures.recent().is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_later_answers_of_the_same_command_outweigh_failures() {
    let answers = Answers::default();
    let failures = Failures::new(answers.clone());
    let succeed = |asked| (0..301).for_each(|_| answers.count(asked, Outcome::Ok));
    succeed(Asked::Upload);
    fail(&failures, 3);
    succeed(Asked::Download);
    assert_eq!(state(&failures), [(3, true)]);
    succeed(Asked::Upload);
    assert_eq!(state(&failures), [(3, false)]);
}

#[test]
fn full_shard_counts_but_a_large_file_a_revoked_token_and_a_short_timeout_do_not() {
    assert!(!is_clients_fault(&errors::upload(UploadError::ShardFull { max: 1 }), Duration::ZERO));
    assert!(is_clients_fault(&errors::upload(UploadError::TooLarge { max: 1 }), Duration::ZERO));
    assert!(is_clients_fault(&errors::revoked_meanwhile(), Duration::ZERO));
    assert!(is_clients_fault(&errors::timed_out(), TIMEOUT_MIN / 2));
    assert!(!is_clients_fault(&errors::timed_out(), TIMEOUT_MIN));
}

#[test]
fn reason_has_no_advice_id_or_text_of_a_user() {
    let fenced = errors::fenced_by(Outage::Check.error()).message;
    for (message, reason) in [
        (fenced.as_str(), "the room's check is unavailable"),
        ("n2 is busy; try again in 7 ms", "n2 is busy"),
        ("file 0191d2c4-7a10-7a3e is\nlost\u{1b}", "file … is lost"),
        (r#"the row "ann" of "users" is not JSON"#, "the row … is not JSON"),
        (r#"the row "ann;bob" is not JSON"#, "the row …"),
    ] {
        assert_eq!(reason_of(message), reason);
    }
}

#[tokio::test(start_paused = true)]
async fn reasons_are_bounded() {
    let failures = Failures::new(Answers::default());
    for number in 0..REASONS_MAX + 5 {
        failures.note(Asked::Room, &Error::new(ErrorCode::Internal, number.to_string()), Duration::ZERO);
    }
    let recent = failures.recent();
    assert_eq!(
        (recent.len(), recent[0].reason.as_str(), recent[0].count),
        (REASONS_MAX + 1, OTHER_REASONS, 5)
    );
}
