use std::ops::Range;
use std::time::Duration;

use super::*;

fn id(user: &str) -> MemberId {
    MemberId { user: user.parse().unwrap(), device: None }
}

/// What a push says, in a line.
fn said(event: &SharedPush) -> String {
    let Push::Presence(push) = event.push() else { panic!("not of presence") };
    let names = |members: &[Member]| members.iter().map(|m| m.user.as_str()).collect::<Vec<_>>().join(" ");
    let mut line = format!("+[{}] -[{}] {}", names(&push.joined), names(&push.left), push.count);
    if !push.settled {
        line += " unsettled";
    }
    if let Some(members) = &push.members {
        line += &format!(" all[{}]", names(members));
    }
    line
}

fn tell(members: &mut Members, told: &mut Told, now: Instant) -> Option<String> {
    members.announce(now);
    let (event, until) = members.tell(&"a".parse().unwrap(), *told, now)?;
    *told = until;
    Some(said(&event))
}

fn begun(settles_at: Option<Instant>) -> Members {
    let mut members = Members::default();
    assert!(members.begin(Epoch(1), settles_at));
    members
}

#[test]
fn subscriber_is_told_the_picture_and_then_what_changes() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    members.enter(&id("ann"), Timestamp(1), None).unwrap();
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 1 all[ann]");
    assert_eq!(tell(&mut members, &mut told, now), None);
    members.enter(&id("bob"), Timestamp(2), None).unwrap();
    members.exit(&id("ann"), Epoch(1));
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[bob] -[ann] 1");
    assert_eq!(tell(&mut members, &mut told, now), None);
}

#[test]
fn member_that_comes_and_goes_between_two_looks_cancels_out() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    members.enter(&id("ann"), Timestamp(1), None).unwrap();
    tell(&mut members, &mut told, now);
    members.enter(&id("bob"), Timestamp(2), None).unwrap();
    members.exit(&id("bob"), Epoch(1));
    members.exit(&id("ann"), Epoch(1));
    members.enter(&id("ann"), Timestamp(3), None).unwrap();
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 1");
}

#[test]
fn member_with_two_sockets_leaves_with_the_last() {
    let mut members = begun(None);
    members.enter(&id("ann"), Timestamp(1), Some(1)).unwrap();
    members.enter(&id("ann"), Timestamp(2), Some(1)).unwrap();
    assert_eq!(members.enter(&id("bob"), Timestamp(2), Some(1)), Err(Full(1)));
    members.exit(&id("ann"), Epoch(1));
    assert_eq!(members.count(), 1);
    members.exit(&id("ann"), Epoch(1));
    assert_eq!(members.count(), 0);
    members.exit(&id("ann"), Epoch(1));
    members.enter(&id("bob"), Timestamp(2), Some(1)).unwrap();
}

#[test]
fn user_takes_one_place_with_any_number_of_devices() {
    let mut members = begun(None);
    let on = |user: &str, device: &str| MemberId { device: Some(device.to_owned()), ..id(user) };
    for device in ["phone", "laptop", "tablet"] {
        members.enter(&on("ann", device), Timestamp(1), Some(2)).unwrap();
    }
    members.enter(&on("bob", "phone"), Timestamp(1), Some(2)).unwrap();
    assert_eq!(members.enter(&on("cat", "phone"), Timestamp(1), Some(2)), Err(Full(2)));
    members.exit(&on("ann", "phone"), Epoch(1));
    members.exit(&on("ann", "tablet"), Epoch(1));
    assert_eq!(members.enter(&on("cat", "phone"), Timestamp(1), Some(2)), Err(Full(2)));
    members.exit(&on("ann", "laptop"), Epoch(1));
    members.enter(&on("cat", "phone"), Timestamp(1), Some(2)).unwrap();
    assert_eq!(members.count(), 2);

    let mut members = begun(None);
    members.enter(&on("anonymous", "1"), Timestamp(1), Some(1)).unwrap();
    assert_eq!(members.enter(&on("anonymous", "2"), Timestamp(1), Some(1)), Err(Full(1)));
}

#[test]
fn new_owner_announces_nobody_until_it_has_settled() {
    let now = Instant::now();
    let settles = now + Duration::from_secs(8);
    let (mut members, mut told) = (begun(Some(settles)), Told::default());
    members.enter(&id("ann"), Timestamp(1), None).unwrap();
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 1 unsettled");
    members.enter(&id("bob"), Timestamp(1), None).unwrap();
    members.exit(&id("bob"), Epoch(1));
    assert_eq!(tell(&mut members, &mut told, now), None);
    assert_eq!(tell(&mut members, &mut told, settles).unwrap(), "+[] -[] 1 all[ann]");
}

#[test]
fn later_ownership_begins_anew_and_exits_of_the_former_do_not_count() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    members.enter(&id("ann"), Timestamp(1), None).unwrap();
    tell(&mut members, &mut told, now);
    assert!(members.begin(Epoch(3), None));
    assert!(!members.begin(Epoch(3), None) && !members.begin(Epoch(2), None));
    members.enter(&id("ann"), Timestamp(2), None).unwrap();
    members.exit(&id("ann"), Epoch(1));
    assert_eq!(members.count(), 1);
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 1 all[ann]");
}

#[test]
fn large_room_is_told_as_a_number() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    tell(&mut members, &mut told, now);
    for number in 0..=SHOWN_MAX {
        members.enter(&id(&format!("user{number}")), Timestamp(1), None).unwrap();
    }
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), format!("+[] -[] {}", SHOWN_MAX + 1));
    assert_eq!(tell(&mut members, &mut Told::default(), now).unwrap(), format!("+[] -[] {}", SHOWN_MAX + 1));
    assert_eq!(members.list().len(), SHOWN_MAX + 1, "who asks is told all");
}

#[test]
fn subscriber_that_is_far_behind_is_told_the_picture() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    tell(&mut members, &mut told, now);
    for _ in 0..CHANGES_MAX {
        members.enter(&id("ann"), Timestamp(1), None).unwrap();
        members.exit(&id("ann"), Epoch(1));
    }
    members.enter(&id("bob"), Timestamp(1), None).unwrap();
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 1 all[bob]");
}

#[test]
fn page_of_members_says_where_to_go_on_until_all_are_told() {
    let mut members = begun(None);
    let device = |n: usize| Some(format!("{n:04}\n").repeat(50));
    let everybody: Vec<MemberId> =
        (0..5_000).map(|n| MemberId { user: "ann".parse().unwrap(), device: device(n) }).collect();
    everybody.iter().for_each(|id| members.enter(id, Timestamp(1), None).unwrap());
    members.enter(&id("bob"), Timestamp(1), None).unwrap();
    let (mut told, mut after, mut pages) = (Vec::new(), None, 0);
    loop {
        let page = members.page(after.as_ref());
        let bytes: usize = page.members.iter().map(member_size).sum();
        assert!(bytes < REPLY_BYTES + 500, "{bytes}");
        pages += 1;
        told.extend(
            page.members.into_iter().map(|member| MemberId { user: member.user, device: member.device }),
        );
        match page.next {
            Some(next) => after = Some(MemberId::read(&next).unwrap()),
            None => break,
        }
    }
    assert_eq!(told, [everybody, vec![id("bob")]].concat());
    assert_eq!(pages, 4);
    assert_eq!(members.page(Some(&id("ann"))).members.len(), members.page(None).members.len());
    assert!(members.page(Some(&id("bob"))).members.is_empty());
    assert!(MemberId::read("").is_err());
}

#[test]
fn room_that_shrinks_lists_its_members_again() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    let ids: Vec<_> = (0..=SHOWN_MAX).map(|number| id(&format!("u{number}"))).collect();
    ids.iter().for_each(|id| members.enter(id, Timestamp(1), None).unwrap());
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 101");
    ids[2..].iter().for_each(|id| members.exit(id, Epoch(1)));
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 2 all[u0 u1]");
    members.exit(&ids[1], Epoch(1));
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[u1] 1");
}

fn enter_all(members: &mut Members, numbers: Range<usize>) {
    numbers.for_each(|number| members.enter(&id(&format!("u{number}")), Timestamp(1), None).unwrap());
}

#[test]
fn larger_room_is_looked_at_less_often() {
    let (mut members, now) = (begun(None), Instant::now());
    enter_all(&mut members, 0..20_000);
    assert!(members.begin_look(now));
    assert!(!members.begin_look(now + Duration::from_millis(1_999)));
    assert!(members.begin_look(now + Duration::from_secs(2)));
}

#[test]
fn bare_counts_of_a_larger_room_are_further_apart() {
    for (size, pause_ms) in [(SHOWN_MAX + 1, 1_010), (300, 3_000), (2_000, 5_000)] {
        let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
        enter_all(&mut members, 0..size);
        tell(&mut members, &mut told, now).unwrap();
        enter_all(&mut members, size..2 * size);
        let due = now + Duration::from_millis(pause_ms);
        assert_eq!(tell(&mut members, &mut told, due - Duration::from_millis(1)), None);
        assert_eq!(tell(&mut members, &mut told, due).unwrap(), format!("+[] -[] {}", 2 * size));
    }
}

#[test]
fn first_count_after_a_list_or_a_new_owner_does_not_wait() {
    let (mut members, mut told, now) = (begun(None), Told::default(), Instant::now());
    enter_all(&mut members, 0..SHOWN_MAX);
    tell(&mut members, &mut told, now).unwrap();
    enter_all(&mut members, SHOWN_MAX..500);
    assert_eq!(tell(&mut members, &mut told, now).unwrap(), "+[] -[] 500");

    let settles_at = now + Duration::from_secs(1);
    assert!(members.begin(Epoch(2), Some(settles_at)));
    enter_all(&mut members, 0..500);
    assert!(members.announce(now));
    assert!(members.announce(settles_at));
}
