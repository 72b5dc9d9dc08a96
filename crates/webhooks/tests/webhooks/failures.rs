//! Receivers that are down, hang or refuse some rooms.

use std::time::Duration;

use roomkeeper_webhooks::Failure;

use crate::fixture::{Fixture, OK, pass, status};

#[tokio::test(start_paused = true)]
async fn receiver_that_was_down_for_an_hour_gets_everything_in_order() {
    let node = Fixture::new();
    let running = node.run(&node.webhook("*").await);
    node.receiver.answer(|_| Some(Err(Failure::Network("cannot connect".to_owned()))));
    for _ in 0..60 {
        node.publish("a", 10);
        pass(60).await;
    }
    let progress = running.progress();
    assert_eq!((progress.lag_items, progress.lag_ms.div_ceil(60_000), progress.failing_rooms), (600, 60, 1));
    assert_eq!(progress.last_error.unwrap().message, "cannot connect");
    assert!((60..130).contains(&progress.failures.network), "the backoff reaches 30 to 60 s");
    let job = || node.jobs.statuses().remove(0);
    assert_eq!((job().error.as_deref(), job().failing_for_s.div_ceil(60)), (Some("cannot connect"), 60));

    node.receiver.answer(|_| OK);
    pass(62).await;
    assert_eq!(node.receiver.accepted("a"), Vec::from_iter(1..=600));
    let progress = running.progress();
    assert_eq!((progress.lag_items, progress.lag_ms, progress.failing_rooms), (0, 0, 0));
    assert!(job().error.is_none() && job().success_age_s.is_some());
}

#[tokio::test(start_paused = true)]
async fn receiver_that_is_down_gets_ten_requests_a_second_however_many_rooms_wait() {
    let node = Fixture::new();
    let running = node.run(&node.webhook("*").await);
    node.receiver.answer(|_| status(500));
    for room in 0..300 {
        node.publish(&room.to_string(), 1);
    }
    pass(1).await;
    let before = node.receiver.seen().len();
    pass(10).await;
    assert!(before < 70 && node.receiver.seen().len() - before <= 101, "{before}");
    assert_eq!(running.progress().lag_items, 300);
    node.receiver.answer(|_| OK);
    pass(10).await;
    assert_eq!(running.progress().delivered, 300);
}

#[tokio::test(start_paused = true)]
async fn rooms_whose_requests_hang_or_fail_do_not_starve_the_others() {
    for (answer, timeouts) in [(None, true), (status(400), false)] {
        let node = Fixture::new();
        let running = node.run(&node.webhook("*").await);
        node.receiver.answer(move |room| if room == "good" { OK } else { answer.clone() });
        for room in 0..100 {
            node.publish(&room.to_string(), 1);
        }
        pass(1).await;
        assert!(!timeouts || node.receiver.seen().len() == 32, "32 requests at a time");
        pass(120).await;
        for count in 1..=20 {
            node.publish("good", 1);
            tokio::time::sleep(Duration::from_millis(110)).await;
            assert_eq!(node.receiver.accepted("good").len(), count);
        }
        let progress = running.progress();
        assert_eq!((progress.failing_rooms, progress.failures.timeout > 0), (100, timeouts));
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_delays_the_retry_by_ten_minutes_at_most() {
    for (asked, waited) in [(120, 120), (u64::MAX, 600)] {
        let node = Fixture::new();
        let _running = node.run(&node.webhook("*").await);
        let retry_after = Some(Duration::from_secs(asked));
        node.receiver.answer(move |_| Some(Err(Failure::Status { code: 429, retry_after })));
        node.publish("a", 1);
        pass(waited + 1).await;
        let seen = node.receiver.seen();
        assert_eq!((seen.len(), (seen[1].at - seen[0].at).as_secs()), (2, waited));
    }
}

#[tokio::test(start_paused = true)]
async fn rooms_beyond_the_backlogs_limit_are_delivered_later() {
    let mut node = Fixture::new();
    node.rooms_max = 50;
    let running = node.run(&node.webhook("*").await);
    pass(1).await;
    node.receiver.answer(|_| status(500));
    for room in 0..300 {
        node.publish(&room.to_string(), 1);
    }
    pass(10).await;
    assert_eq!(running.progress().lag_items, 50, "the others are not in memory");
    node.receiver.answer(|_| OK);
    pass(120).await;
    assert!((0..300).all(|room| node.receiver.accepted(&room.to_string()) == [1]));
}
