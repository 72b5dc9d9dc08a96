//! The claim: **the blocks, pins, push devices and names of direct conversations that 0.7's packages stored hold** once the cluster
//! applies blocks and names conversations itself: after the upgrade, and after a restore, also into more shards.

use std::time::Instant;

use chaos_tests::probe::Http;
use chaos_tests::scratch::Scratch;
use reqwest::Method;
use roomkeeper_types::MessageId;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{BACKUP, LIMIT, Opened, PAUSE, archives_since, compile_clock, error, format_7, unpack};

/// `stored.json`.
#[derive(Deserialize)]
struct Archive {
    format_7: Messenger,
}

#[derive(Deserialize)]
struct Messenger {
    people: Vec<Person>,
    backend_token: String,
}

/// What `record-release/messenger.ts` has left. The foe and the friend have each written once in their pair, and once in the group.
#[derive(Deserialize)]
struct Person {
    user: String,
    foe: String,
    /// Was blocked, and then unblocked.
    friend: String,
    blocked: Vec<String>,
    /// The foe's grant has 0.7's mark of a block.
    blocked_pair: String,
    open_pair: String,
    group: String,
    /// The retention that the list of blocks has from `gateway.room_defaults`.
    inherited_ms: Option<u64>,
}

fn summary(room: &str) -> String {
    format!("/v1/rooms/{room}/views/~cluster:summary?route=proxy")
}

async fn say(opened: &Opened, user: &str, room: &str) -> Value {
    opened
        .post(
            user,
            room,
            "messages",
            json!({ "messages": [{ "id": MessageId::generate(), "data": "today" }] }),
        )
        .await
}

async fn check_names(opened: &Opened, backend: &Http, person: &Person) {
    for (other, room) in [(&person.foe, &person.blocked_pair), (&person.friend, &person.open_pair)] {
        let pair = json!({ "user": person.user, "other": other });
        opened.expect(
            &opened.ask_at(backend, Method::POST, "/v1/direct", &pair).await.body,
            &json!({ "room": room }),
        );
    }
}

async fn check_blocks(opened: &Opened, backend: &Http, person: &Person) {
    let Person { user, foe, friend, blocked, blocked_pair, open_pair, group, .. } = person;
    opened
        .await_fields(
            backend,
            &format!("/v1/users/{user}"),
            &json!({ "blocked": blocked, "locked_out": false }),
        )
        .await;
    // The group's shard needs its copy of the list to skip the foe's message.
    opened.await_fields(&opened.client(user), &summary(group), &json!({ "value": { "unread": 1 } })).await;
    opened.expect(&say(opened, foe, blocked_pair).await, &error("forbidden"));
    opened.expect(&say(opened, friend, open_pair).await, &json!({ "duplicates": [false] }));

    let unblocked =
        opened.ask_at(backend, Method::DELETE, &format!("/v1/users/{user}/blocks/{foe}"), &Value::Null).await;
    assert_eq!(unblocked.status, 200, "{}: {}", opened.name, unblocked.body);
    opened.await_fields(&opened.client(user), &summary(group), &json!({ "value": { "unread": 2 } })).await;
    opened
        .await_fields(&opened.client(user), &summary(blocked_pair), &json!({ "value": { "unread": 1 } }))
        .await;
    opened.expect(&say(opened, foe, blocked_pair).await, &json!({ "duplicates": [false] }));
}

/// Otherwise the blocks, the pins and the devices would end when their message is that old.
async fn await_lasting_rooms(opened: &Opened, user: &str) {
    let begun = Instant::now();
    for room in ["blocks", "inbox", "devices"] {
        loop {
            let answer = opened.get(user, &format!("/v1/rooms/~{user}:{room}")).await;
            if answer["options"].is_object() && answer["options"]["retain_ms"].is_null() {
                break;
            }
            assert!(begun.elapsed() < LIMIT, "{}: {answer} keeps its retention", opened.name);
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// `prepare` runs before the nodes start.
async fn check_people(name: &str, prepare: impl Fn(&mut Opened)) {
    let folder = Scratch::new().unwrap();
    let clock = compile_clock(&folder);
    for archive in archives_since(7, name) {
        let Messenger { people, backend_token } = unpack::<Archive>(&archive).1.format_7;
        assert!(people.iter().any(|person| person.inherited_ms.is_some()), "{}", archive.display());
        let mut opened = Opened::unpack(&archive, &clock).await;
        prepare(&mut opened);
        opened.start().await;
        opened.finish_upgrade().await;
        for person in &people {
            await_lasting_rooms(&opened, &person.user).await;
        }
        format_7::check_own_rooms(&opened).await;
        let backend =
            opened.clients[0].clone().with_text("authorization", &format!("Bearer {backend_token}"));
        for person in &people {
            check_names(&opened, &backend, person).await;
            check_blocks(&opened, &backend, person).await;
        }
        opened.check_logs();
    }
}

#[tokio::test]
async fn people_of_a_killed_node_are_kept() {
    check_people("one-killed.tar.gz", |_| {}).await;
}

#[tokio::test]
async fn people_of_three_nodes_are_kept() {
    check_people("three.tar.gz", |_| {}).await;
}

#[tokio::test]
async fn people_are_kept_by_a_restore_into_more_shards() {
    check_people(BACKUP, Opened::add_shards).await;
}
