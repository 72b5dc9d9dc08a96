//! `grant`, `revoke`, `grants`, and what they add to `create` and `rooms`.

use roomkeeper_protocol::{
    CommandKind, Reply, Revoke, decode_grant_json, decode_reply_json, decode_revoke_json, encode_reply_json,
};
use roomkeeper_types::Action;

use crate::common::refusal::{BAD, refused};
use crate::common::*;

#[test]
fn bad_fields_are_refused_with_the_field_and_the_cause() {
    let table = [
        ("grant", "{}", "user: expected a user's name, got nothing"),
        ("grant", r#"{"user":""}"#, "user: "),
        ("grant", r#"{"user":"bob","actions":[]}"#, "actions: expected at least one, got none; use revoke"),
        ("grant", r#"{"user":"bob","actions":"publish"}"#, "actions: expected an array"),
        (
            "grant",
            r#"{"user":"bob","actions":["publish","read"]}"#,
            r#"actions: expected publish, subscribe, history, create, delete, presence or manage, got "read""#,
        ),
        (
            "grant",
            r#"{"user":"bob","since":"today"}"#,
            r#"since: expected "beginning" or "now", got "today""#,
        ),
        ("grants", r#"{"limit":0}"#, "limit: expected a whole number from 1 to 1000"),
        ("grants", r#"{"limit":1001}"#, "limit: expected a whole number from 1 to 1000"),
        ("create", r#"{"options":{"access":"open"}}"#, r#"options.access: expected "token" or "granted""#),
        ("create", r#"{"access":"granted"}"#, "create: access belongs inside options"),
        ("rooms", r#"{"granted":"yes"}"#, "granted: expected true or false"),
    ];
    for (command, fields, says) in table {
        refused(&format!(r#"{{"id":7,"{command}":{fields}}}"#), 7, BAD, says);
    }
}

/// Ignoring the field would grant the default actions, or revoke the sender's own grant.
#[test]
fn misspelt_field_is_refused() {
    let grant = r#"{"id":7,"grant":{"room":"a","user":"bob","action":["history"]}}"#;
    refused(grant, 7, BAD, r#"grant: unknown field "action", expected one of user, actions, since"#);
    refused(
        r#"{"id":7,"revoke":{"room":"a","usr":"bob"}}"#,
        7,
        BAD,
        r#"revoke: unknown field "usr", expected user"#,
    );
}

#[test]
fn http_bodies_are_checked_like_commands() {
    assert_eq!(decode_grant_json(&r#"{"user":"bob"}"#.into()).unwrap().user, user("bob"));
    assert_eq!(decode_grant_json(&r#"{"user":"bob","actions":[]}"#.into()).unwrap_err().code, BAD);
    assert_eq!(decode_revoke_json(&"{}".into()), Ok(Revoke::default()));
    assert_eq!(decode_revoke_json(&"".into()).unwrap_err().code, BAD);
}

#[test]
fn replies_have_the_documented_fields() {
    let member = r#""actions":["publish","subscribe","history","presence"]"#;
    let grants = format!(r#"{{"grants":[{{"user":"bob",{member},"since":4}}],"next":"bob"}}"#);
    assert_eq!(encode_reply_json(&Reply::Grants(grants_ok())), grants);
    let rooms = String::from_utf8(encode_reply_json(&Reply::Rooms(granted_rooms_ok())).into()).unwrap();
    assert!(rooms.contains(&format!(r#"{member},"unread":0,"last":{{"offset":4,"#)), "{rooms}");
}

#[test]
fn action_of_a_later_version_in_a_reply_is_ignored() {
    let body = r#"{"grants":[{"user":"bob","actions":["moderate","history"],"since":1}]}"#;
    let Ok(Reply::Grants(ok)) = decode_reply_json(CommandKind::Grants, &body.into()) else {
        panic!("{body}")
    };
    assert!(ok.grants[0].actions.iter().eq([Action::History]));
}
