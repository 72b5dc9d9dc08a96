//! The grants, edits and erasures of an archive. Releases before format 3 have none.

use roomkeeper_types::MessageId;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Opened, error};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Stored {
    changes: Vec<Change>,
    /// Users whose grant was revoked.
    forbidden: Vec<Member>,
    admin_reads: Vec<AdminRead>,
    /// Users whose erasure had only begun.
    erasing: Vec<Member>,
}

/// An edit, a redaction or a reaction of Ann.
#[derive(Deserialize)]
struct Change {
    room: String,
    how: String,
    body: Value,
    offsets: Value,
}

#[derive(Deserialize)]
struct Member {
    room: String,
    user: String,
}

#[derive(Deserialize)]
struct AdminRead {
    path: String,
    answer: Value,
}

pub(super) async fn check(opened: &Opened) {
    let Stored { changes, forbidden, admin_reads, erasing } = &opened.stored.chat;
    for Change { room, how, body, offsets } in changes {
        let again = opened.post("ann", room, how, body.clone()).await;
        opened.expect(&again, &json!({ "offsets": offsets, "duplicates": [true] }));
    }
    if let Some(edit) = changes.first() {
        redact_edited(opened, edit).await;
    }
    for Member { room, user } in forbidden {
        opened.expect(&opened.get(user, &format!("/v1/rooms/{room}/messages")).await, &error("forbidden"));
    }
    for AdminRead { path, answer } in admin_reads {
        opened.await_fields(&opened.admin, path, answer).await;
    }
    for Member { room, user } in erasing {
        let erased = json!({ "items": [{ "redacted": true }, { "kind": "erasure", "user": user }] });
        let path = format!("/v1/rooms/{room}/messages?route=proxy");
        opened.await_fields(&opened.client("ann"), &path, &erased).await;
    }
}

/// After the upgrade, pages find the release's reactions, which were not indexed before format 4.
pub(super) async fn check_pages(opened: &Opened) {
    let changes = &opened.stored.chat.changes;
    let reactions: Vec<_> = changes.iter().filter(|change| change.how == "messages").collect();
    assert_eq!(reactions.is_empty(), changes.is_empty());
    for Change { room, body, offsets, .. } in reactions {
        let target = body["messages"][0]["ref"].as_str().unwrap();
        let page = opened.get("ann", &format!("/v1/rooms/{room}/messages?id={target}&limit=1")).await;
        let found = page["items"][0]["latest_reactions"].as_array();
        assert!(found.is_some_and(|found| found.iter().any(|it| it["offset"] == offsets[0])), "{page}");
    }
}

/// Today's redaction finds the release's edits of a message, and rewrites their blocks.
async fn redact_edited(opened: &Opened, Change { room, body, offsets, .. }: &Change) {
    let redaction = json!({ "id": MessageId::generate(), "ref": body["messages"][0]["ref"] });
    opened.post("ann", room, "redact", json!({ "messages": [redaction] })).await;
    let edit = opened.get("ann", &format!("/v1/rooms/{room}/messages?from={}&limit=1", offsets[0])).await;
    opened.expect(&edit, &json!({ "items": [{ "kind": "edit", "redacted": true }] }));
}
