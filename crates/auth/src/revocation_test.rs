use super::*;

const HOUR: u64 = 3_600_000;
const KEEPING: Keeping = Keeping::WhileThereIsSpace;

fn revocation(subject: Subject, issued_before: Option<u64>) -> Revocation {
    let issued_before = issued_before.map(Timestamp);
    Revocation { subject, issued_before, until: Timestamp(HOUR), by: "op".into(), at: Timestamp(1) }
}

/// One that begins when the others end.
fn later(name: &str) -> Revocation {
    Revocation { at: Timestamp(HOUR), until: Timestamp(2 * HOUR), ..revocation(user(name), None) }
}

fn user(name: &str) -> Subject {
    Subject::User(name.into())
}

fn ann(issued: Option<u64>) -> Identity {
    let (issuer, id, key) = (Some("corp".into()), Some("t1".into()), Some("main".into()));
    let token = TokenRef { issuer, id, key, issued: issued.map(Timestamp) };
    Identity::new("ann".parse().unwrap(), Vec::new(), None).with_token(token)
}

fn revokes(revocations: &[Revocation], identity: &Identity) -> bool {
    let mut all = Revocations::default();
    revocations.iter().for_each(|revocation| all.add(revocation.clone(), KEEPING).unwrap());
    all.revokes(identity, Timestamp(2_000))
}

#[test]
fn token_is_revoked_by_its_user_id_or_key_and_by_no_other() {
    for subject in [user("ann"), Subject::Id("t1".into()), Subject::Key("main".into())] {
        assert!(revokes(&[revocation(subject.clone(), None)], &ann(Some(0))), "{subject}");
    }
    for subject in [user("Ann"), user("main"), Subject::Id("ann".into()), Subject::Key("t1".into())] {
        assert!(!revokes(&[revocation(subject.clone(), None)], &ann(Some(0))), "{subject}");
    }
}

#[test]
fn token_of_another_issuer_with_the_same_id_and_key_stays_valid() {
    for (subject, is_revoked) in [
        (Subject::Id("corp/t1".into()), true),
        (Subject::Key("corp/main".into()), true),
        (Subject::Id("google/t1".into()), false),
        (Subject::Key("google/main".into()), false),
        (Subject::Key("auth.keys/main".into()), false),
    ] {
        assert_eq!(revokes(&[revocation(subject.clone(), None)], &ann(Some(0))), is_revoked, "{subject}");
    }
}

#[test]
fn token_issued_later_is_valid_and_one_that_does_not_say_when_is_not() {
    let before = [revocation(user("ann"), Some(5_500))];
    assert!(revokes(&before, &ann(Some(4_999))));
    assert!(revokes(&before, &ann(None)));
    // Issued in the same second, in place of the revoked one.
    assert!(!revokes(&before, &ann(Some(5_000))));
    assert!(!revokes(&before, &ann(Some(6_000))));
}

#[test]
fn client_without_a_token_has_none_that_is_revoked() {
    let all = [revocation(user("ann"), None)];
    assert!(!revokes(&all, &Identity::at_its_word("ann".parse().unwrap())));
    // Another node has looked at its token.
    assert!(!revokes(&all, &ann(None).without_end()));
}

#[test]
fn format_4_forgets_an_ended_revocation_with_the_next_one() {
    let mut all = Revocations::default();
    all.add(revocation(user("ann"), None), Keeping::UntilEnd).unwrap();
    all.add(later("bob"), Keeping::UntilEnd).unwrap();
    assert_eq!(all.iter().map(|left| &left.subject).collect::<Vec<_>>(), [&user("bob")]);
}

#[test]
fn revocation_outlasts_the_tokens_that_it_covered_and_then_admits_new_ones() {
    let mut all = Revocations::default();
    all.add(revocation(user("ann"), None), KEEPING).unwrap();
    all.add(later("bob"), KEEPING).unwrap();
    let now = Timestamp(5 * HOUR);
    assert!(all.revokes(&ann(Some(HOUR - 1_000)), now));
    assert!(!all.revokes(&ann(Some(HOUR)), now));

    assert!(all.revokes(&ann(None), now));
    assert!(all.revokes(&ann(None).until(Timestamp(7 * HOUR)), now));
    assert!(!all.revokes(&ann(None).until(Timestamp(5 * HOUR + 60_000)), now));
}

#[test]
fn ended_ban_does_not_widen_a_later_revocation() {
    let mut all = Revocations::default();
    all.add(revocation(user("ann"), None), KEEPING).unwrap();
    all.add(Revocation { issued_before: Some(Timestamp(0)), ..later("ann") }, KEEPING).unwrap();
    assert!(all.revokes(&ann(Some(HOUR - 1_000)), Timestamp(HOUR)));
    assert!(!all.revokes(&ann(Some(HOUR)), Timestamp(HOUR)));
}

#[test]
fn revocation_never_gets_weaker_and_the_second_time_changes_nothing() {
    let mut all = Revocations::default();
    all.add(revocation(user("ann"), Some(9_000)), KEEPING).unwrap();
    all.add(revocation(user("ann"), Some(3_000)), KEEPING).unwrap();
    assert_eq!(all.get(&user("ann")).unwrap().issued_before, Some(Timestamp(9_000)));
    all.add(revocation(user("ann"), None), KEEPING).unwrap();
    let before = all.clone();
    all.add(revocation(user("ann"), Some(9_000)), KEEPING).unwrap();
    assert_eq!(all, before);
    all.remove(&user("ann"));
    assert_eq!((all.iter().count(), all.version()), (0, before.version() + 1));
    all.remove(&user("ann"));
    assert_eq!(all.version(), before.version() + 1);
}

/// A list of users with names of 36 bytes.
fn list_of(count: usize) -> Revocations {
    let all = (0..count).map(|number| revocation(user(&format!("{number:036}")), None)).collect();
    Revocations { version: 1, all }
}

#[test]
fn only_format_4_stops_at_4096() {
    let mut all = list_of(COUNT_MAX);
    let known = all.all[7].clone();
    assert_eq!(all.add(known, Keeping::UntilEnd), Ok(()));
    assert_eq!(all.add(revocation(user("ann"), None), Keeping::UntilEnd), Err(RevocationError::TooMany));
    assert_eq!(all.add(revocation(user("ann"), None), KEEPING), Ok(()));
}

#[test]
fn full_list_gives_up_only_the_revocation_that_ended_first() {
    let count = BYTES_MAX / list_of(1).all[0].size();
    let mut all = list_of(count);
    let name = "a".repeat(36);
    let before = all.clone();
    assert_eq!(all.add(revocation(user(&name), None), KEEPING), Err(RevocationError::TooMany));
    assert_eq!(all, before);

    all.all[7].until = Timestamp(HOUR - 1);
    let first = all.all[7].subject.clone();
    all.add(later(&name), KEEPING).unwrap();
    assert_eq!((all.get(&first), all.iter().count()), (None, count));
}

#[test]
fn invalid_name_is_refused() {
    for name in ["", "a\nb", &"a".repeat(257)] {
        let added = Revocations::default().add(revocation(user(name), None), KEEPING);
        assert_eq!(added, Err(RevocationError::Name));
    }
}

/// Ann's standing at this hour, and the end of her revocation, after these revocations as `(issued_before, until)`.
fn after(revocations: &[(Option<u64>, Timestamp)], hour: u64) -> (bool, Option<u64>, Option<Timestamp>) {
    let mut all = Revocations::default();
    for (issued_before, until) in revocations {
        let new = Revocation { until: *until, ..revocation(user("ann"), *issued_before) };
        all.add(new, Keeping::WithPermanentSignOuts).unwrap();
    }
    let standing = all.standing(&"ann".parse().unwrap(), Timestamp(hour * HOUR));
    (
        standing.locked_out,
        standing.valid_from.map(Timestamp::millis),
        all.get(&user("ann")).map(|it| it.until),
    )
}

#[test]
fn user_is_locked_out_until_the_end_and_signed_out_for_good() {
    let (never, end) = (Revocation::NEVER, Timestamp(2 * HOUR));
    assert_eq!(after(&[], 1), (false, None, None));
    assert_eq!(after(&[(None, never)], 1_000_000), (true, Some(1), Some(never)));
    assert_eq!(after(&[(Some(5), never)], 1_000_000), (false, Some(5), Some(never)));
    assert_eq!(after(&[(None, end)], 1), (true, Some(1), Some(end)));
    assert_eq!(after(&[(None, end)], 3), (false, Some(2 * HOUR), Some(end)));
}

#[test]
fn permanent_sign_out_prolongs_neither_a_lock_out_nor_an_erasures_revocation() {
    let end = Timestamp(2 * HOUR);
    let (sign_out, ban, erasure) = ((Some(5), Revocation::NEVER), (None, end), (Some(9), end));
    for both in [[sign_out, ban], [ban, sign_out]] {
        assert_eq!(after(&both, 1), (true, Some(1), Some(end)));
        assert_eq!(after(&both, 3), (false, Some(2 * HOUR), Some(end)));
    }
    assert_eq!(after(&[sign_out, erasure], 3), (false, Some(9), Some(end)));
    let lock_out = (None, Revocation::NEVER);
    for both in [[sign_out, lock_out], [lock_out, sign_out], [lock_out, ban], [lock_out, erasure]] {
        assert_eq!(after(&both, 3), (true, Some(1), Some(Revocation::NEVER)));
    }
}
