//! What only archives from format 7 on have: a trash, delayed erasures, and what a messenger's packages store for its people.

use std::time::Instant;

use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{BACKUP, LIMIT, Opened, PAUSE, Read};

#[derive(Deserialize)]
pub(super) struct Stored {
    trashed: Vec<Trashed>,
    scheduled: Vec<Scheduled>,
    people: Vec<Person>,
    /// The backend's own rooms: the secret that names direct conversations, the keys of pushes, and the claims of devices.
    reads: Vec<Read>,
}

/// A deleted room of Ann and Bob, with one file.
#[derive(Deserialize)]
struct Trashed {
    room: String,
    items: Value,
    file: String,
    content: String,
}

/// A user who is to be erased, and has written the only message of `room`.
#[derive(Deserialize)]
struct Scheduled {
    user: String,
    room: String,
    /// Whether the delay has passed by now.
    is_due: bool,
}

/// What `record-release/messenger.ts` has left.
#[derive(Deserialize)]
struct Person {
    /// The own rooms with the blocks, the pin and archive mark, and the push device.
    reads: Vec<Read>,
}

/// Runs before the upgrade is finished.
pub(super) async fn check(opened: &Opened) {
    let Some(stored) = &opened.stored.format_7 else { return };
    check_own_rooms(opened).await;
    for trashed in &stored.trashed {
        undelete(opened, trashed).await;
    }
    for scheduled in &stored.scheduled {
        check_erasure(opened, scheduled).await;
    }
}

/// The rooms of the people and their backend read as the release stored them.
pub(super) async fn check_own_rooms(opened: &Opened) {
    let Some(stored) = &opened.stored.format_7 else { return };
    let of_people = stored.people.iter().flat_map(|person| &person.reads);
    for Read { path, user, answer } in of_people.chain(&stored.reads) {
        opened.expect(&opened.get(user, path).await, answer);
    }
}

async fn undelete(opened: &Opened, Trashed { room, items, file, content }: &Trashed) {
    let list = format!("/v1/deleted-rooms?prefix={room}");
    let listed = opened
        .await_fields(&opened.admin, &list, &json!({ "keeping": true, "rooms": [{ "room": room }] }))
        .await;
    let path = format!("/v1/deleted-rooms/{}/undelete", listed["rooms"][0]["life"].as_str().unwrap());
    let begun = Instant::now();
    loop {
        let answer = opened.admin.send(Method::POST, &path, String::new()).await.unwrap();
        if answer.status == 200 {
            break;
        }
        let may_end = answer.status == 202 || answer.code() == "unavailable";
        assert!(may_end && begun.elapsed() < LIMIT, "{}: {path}: {}", opened.name, answer.body);
        tokio::time::sleep(PAUSE).await;
    }
    opened
        .expect(&opened.get("bob", &format!("/v1/rooms/{room}/messages")).await, &json!({ "items": items }));
    let download =
        format!("http://{}/v1/rooms/{room}/files/{file}?user=bob&route=proxy", opened.addresses[0].client);
    assert_eq!(&chaos_tests::probe::text_at(&download).await.unwrap(), content, "{}", opened.name);
}

/// A restore suspends the erasures, because they may have been cancelled after the backup.
async fn check_erasure(opened: &Opened, Scheduled { user, room, is_due }: &Scheduled) {
    let messages = format!("/v1/rooms/{room}/messages?limit=1&route=proxy");
    let is_restored = opened.name.ends_with(BACKUP);
    if *is_due && !is_restored {
        opened
            .await_fields(&opened.client("ann"), &messages, &json!({ "items": [{ "redacted": true }] }))
            .await;
        return;
    }
    let listed = opened.admin.get("/v1/scheduled-erasures").await.unwrap().body;
    let erasure = listed.as_array().unwrap().iter().find(|erasure| erasure["user"] == *user);
    let state = if is_restored { "suspended" } else { "waiting" };
    opened.expect(erasure.unwrap_or(&listed), &json!({ "state": state }));
    opened
        .await_fields(&opened.client("ann"), &messages, &json!({ "items": [{ "data": "to be erased" }] }))
        .await;
    let path = format!("/v1/scheduled-erasures/~{user}");
    let cancelled = opened.admin.send(Method::DELETE, &path, String::new()).await.unwrap();
    assert_eq!(cancelled.code(), "", "{}: {}", opened.name, cancelled.body);
}
