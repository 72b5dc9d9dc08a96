//! The apps of examples/apps in a worker. clients/app/test/examples.test.ts runs them in memory.

use roomkeeper_sandbox::{Program, Seen};
use serde_json::{Value, json};

use crate::world::{Answer, World};

fn start(entry: &str, at: u64) -> Value {
    json!({"type": "start", "entry": entry, "at": at})
}

#[tokio::test]
async fn clock_runs_one_entry_at_a_time_and_shows_them() {
    let mut world = World::new(Program::Thread);
    let about = world.load_example("clock").await;
    assert_eq!((about.on, about.views), (vec!["start".into(), "stop".into()], vec!["since".into()]));
    assert_eq!(world.publish("clock:ann", "ann", &[start("a", 10)]).await, Answer::Ok(vec![Value::Null]));
    let refused = Answer::Refused(0, "a is still running".into());
    assert_eq!(world.publish("clock:ann", "ann", &[start("b", 20)]).await, refused);
    world.publish("clock:ann", "ann", &[json!({"type": "stop", "entry": "a", "at": 30})]).await;
    world.publish("clock:ann", "ann", &[start("b", 40)]).await;
    let since = world.value("clock:ann", "since", json!({"day": 35}), "ann").await;
    assert_eq!(since, json!([["b", {"from": 40}]]));
}

#[tokio::test]
async fn events_of_one_publish_happen_all_or_none() {
    let mut world = World::new(Program::Thread);
    world.load_example("clock").await;
    let refused = Answer::Refused(1, "a is still running".into());
    assert_eq!(world.publish("clock:ann", "ann", &[start("a", 10), start("b", 20)]).await, refused);
    assert_eq!(world.value("clock:ann", "since", json!({"day": 0}), "ann").await, json!([]));
    assert_eq!(world.publish("clock:ann", "ann", &[start("b", 20)]).await, Answer::Ok(vec![Value::Null]));
}

#[tokio::test]
async fn tweet_arrives_at_every_follower_once() {
    let mut world = World::new(Program::Thread);
    assert!(world.load_example("user").await.is_private, "the messages would show the feed");
    for follower in 0..250 {
        let (from, follow) = (format!("f{follower}"), json!({"type": "follow", "whom": "ann"}));
        assert_eq!(
            world.publish(&format!("user:{from}"), &from, &[follow]).await,
            Answer::Ok(vec![Value::Null])
        );
    }
    world.publish("user:ann", "ann", &[json!({"type": "tweet", "text": "hello"})]).await;
    for follower in 0..250 {
        let from = format!("f{follower}");
        let feed = world.value(&format!("user:{from}"), "feed", json!({}), &from).await;
        assert_eq!(feed.as_array().unwrap().len(), 1, "{from}");
        assert_eq!(feed[0][1]["text"], "hello");
    }
    let told = world.publish("user:ann", "eve", &[json!({"type": "followed"})]).await;
    assert_eq!(
        told,
        Answer::Refused(0, "there is no event \"followed\" here, only: tweet, follow, unfollow, like".into())
    );
}

/// A view that did not look at who watches serves all; its reads say when it has to run again.
#[tokio::test]
async fn views_say_what_they_depend_on() {
    let mut world = World::new(Program::Thread);
    world.load_example("user").await;
    world.publish("user:ann", "ann", &[json!({"type": "tweet", "text": "hello"})]).await;
    let Seen::Value { reads, .. } = world.see("user:ann", "tweets", json!({}), "eve").await else { panic!() };
    assert!(!reads.from);
    assert!(reads.includes(b"tweets\0any") && !reads.includes(b"feed\0any") && !reads.includes(b"tweets\0"));
    let Seen::Value { reads, .. } = world.see("user:ann", "feed", json!({}), "ann").await else { panic!() };
    assert!(reads.from && reads.includes(b"feed\0any"));
    let Seen::Refused { refusal, reads } = world.see("user:ann", "feed", json!({}), "eve").await else {
        panic!()
    };
    assert_eq!((refusal.reason.as_str(), refusal.fault), ("this is another user's room", None));
    assert!(reads.from && reads.ranges.is_empty());
}

#[tokio::test]
async fn session_answers_its_sender_and_tells_of_its_end() {
    let mut world = World::new(Program::Thread);
    let about = world.load_example("shop").await;
    let session = about.session.unwrap();
    assert_eq!((session.idle_ms, session.lifetime_ms), (20 * 60_000, 8 * 3_600_000));
    let add = json!({"type": "add", "item": "tea"});
    let refused = Answer::Refused(0, "log in first".into());
    assert_eq!(world.publish("shop:1", "ann", std::slice::from_ref(&add)).await, refused);
    let login = json!({"type": "login", "user": "ann"});
    let answers = Answer::Ok(vec![json!("hello, ann"), json!({"tea": 1}), json!({"tea": 2})]);
    assert_eq!(world.publish("shop:1", "ann", &[login, add.clone(), add]).await, answers);

    let end =
        world.publishes("shop:1", roomkeeper_types::Via::Timer, &[json!({"type": "end", "why": "idle"})]);
    let run = world.run_of("shop:1", vec![end]);
    let outcomes = world.runner.run(run, world.rooms["shop:1"].clone()).await.unwrap();
    let roomkeeper_sandbox::Outcome::Accepted(accepted) = &outcomes[0] else { panic!("{outcomes:?}") };
    let tell = &accepted.events[0].tells[0];
    assert_eq!(tell.room.as_str(), "orders:today");
    let event: Value = serde_json::from_slice(&tell.event).unwrap();
    assert_eq!(event, json!({"type": "abandoned", "by": "ann", "why": "idle"}));
}

/// Such values would make the views of other users too long.
#[tokio::test]
async fn examples_refuse_values_of_the_wrong_type_or_size() {
    let mut world = World::new(Program::Thread);
    for app in ["clock", "poll", "shop", "user"] {
        world.load_example(app).await;
    }
    world.publish("shop:ann", "ann", &[json!({"type": "login", "user": "ann"})]).await;
    let long = "x".repeat(900);
    for (app, event) in [
        ("clock", json!({"type": "start", "entry": long, "at": 1})),
        ("clock", json!({"type": "start", "entry": "a", "at": "1"})),
        ("poll", json!({"type": "vote", "choice": long})),
        ("shop", json!({"type": "login", "user": long})),
        ("shop", json!({"type": "add", "item": long})),
        ("shop", json!({"type": "add", "item": "tea", "count": long})),
        ("shop", json!({"type": "add"})),
        ("user", json!({"type": "tweet", "text": [long]})),
    ] {
        let answer = world.publish(&format!("{app}:ann"), "ann", std::slice::from_ref(&event)).await;
        assert!(matches!(answer, Answer::Refused(..)), "{:.80}: {answer:?}", event.to_string());
    }
}
