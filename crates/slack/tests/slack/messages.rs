//! What becomes of members and messages.

use std::io::{self, Write};

use roomkeeper_slack::{Fetched, FileSource, Omission};
use roomkeeper_types::MessageId;
use serde_json::{Value, json};

use crate::export::{Converted, general};

const NULL: Value = Value::Null;

/// A `ts` on 2020-09-13.
fn ts(second: u64) -> String {
    format!("{}.000200", 1_600_000_000 + second)
}

fn day(messages: Value) -> Vec<u8> {
    general(&[("general/2020-09-13.json", messages.to_string())])
}

fn convert(messages: Value) -> Converted {
    Converted::of(&day(messages), None).unwrap()
}

#[test]
fn active_members_get_grants_and_have_read_everything() {
    let file = convert(json!([{ "ts": ts(1), "user": "U4", "text": "bye" }]));
    assert_eq!(file.values("description", "/meta"), [json!({ "title": "general", "topic": "Q&A" })]);
    assert_eq!(file.values("grant", "/user"), ["ann", "bob", "slack:cy"]);
    assert_eq!(file.values("grant", "/actions/4"), [NULL, json!("manage"), NULL]);
    assert_eq!(file.values("cursor", "/offset"), [1, 1, 1]);
    assert_eq!(file.values("message", "/from"), ["slack:dan"]);
    assert_eq!(file.report.omissions, [(Omission::Pin, 1), (Omission::PublicAccess, 1)].into());
}

#[test]
fn threads_reactions_edits_and_deletions_follow_their_times_across_days() {
    let reactions = json!([
        { "name": "+1", "users": ["U2", "U2", "U3"], "count": 3 },
        { "name": "our_logo", "users": ["U2"], "count": 1 },
    ]);
    let edited = json!({ "ts": ts(900_000) });
    let first = json!([
        { "ts": "1600000001.000300", "user": "U2", "text": "<@U1> <@U1>", "thread_ts": ts(1) },
        { "ts": ts(1), "user": "U1", "text": "root", "thread_ts": ts(1), "reactions": reactions, "edited": edited },
        { "ts": ts(2), "user": "U3", "subtype": "channel_join", "text": "joined" },
    ]);
    let later = json!([
        { "ts": ts(800_000), "user": "U2", "text": "to all", "thread_ts": ts(1), "subtype": "thread_broadcast" },
        { "ts": ts(800_001), "user": "U2", "subtype": "message_deleted", "original_ts": "1600000001.000300" },
    ]);
    let archive = general(&[
        ("general/2020-09-22.json", later.to_string()),
        ("general/2020-09-13.json", first.to_string()),
    ]);
    let file = Converted::of(&archive, None).unwrap();
    let ids = file.values("message", "/id");
    let (root, reply) = (&ids[0], &ids[3]);
    let reaction = json!({ "ref": root, "unread": false });
    let attributes = [
        json!({}),
        reaction.clone(),
        reaction,
        json!({ "ref": root, "thread": true, "mentions": { "users": ["ann"] } }),
        json!({ "ref": root }),
        json!({ "kind": "redaction", "ref": reply }),
        json!({ "kind": "edit", "ref": root }),
    ];
    assert_eq!(file.values("message", "/attributes"), attributes);
    let data = file.values("message", "/data");
    assert_eq!(data[1], json!({ "type": "react", "emoji": "👍", "isOn": true }));
    assert_eq!(data[3], json!({ "type": "say", "text": "@Ann A @Ann A" }));
    assert_eq!(file.values("message", "/time")[6], 1_600_900_000_000_u64);
    assert_eq!([Omission::Notice, Omission::Reaction].map(|it| file.report.omissions[&it]), [1, 1]);
}

/// Imported rooms have these ids, so they never change.
#[test]
fn ids_depend_only_on_the_conversation_and_the_time() {
    let reactions = json!([{ "name": "tada", "users": ["U2"] }]);
    let message =
        json!({ "ts": ts(5), "user": "U1", "text": "a", "reactions": reactions, "edited": { "ts": ts(6) } });
    let ids = convert(json!([message])).values("message", "/id");
    assert_eq!(
        ids,
        [
            "0174876e-9388-76fe-aa1a-377228d28632",
            "0174876e-9388-78a4-a8cb-737576205440",
            "0174876e-9770-70f2-b053-5b3a0bbac200"
        ]
    );
    let later = convert(json!([{ "ts": ts(4), "user": "U1", "text": "b" }, message]));
    assert_eq!(later.values("message", "/id")[1..], ids);
}

#[test]
fn markup_becomes_markdown_and_text_stays_text() {
    for (markup, markdown) in [
        ("*bold*, _it_ and ~gone~", "**bold**, _it_ and ~~gone~~"),
        ("_*both*_", "_**both**_"),
        ("2*3*4 * 5, snake_case_name, ~5", "2*3*4 * 5, snake_case_name, ~5"),
        ("**stars** __init__ ~~no~~ *open", r"\*\*stars\*\* \_\_init\_\_ \~\~no\~\~ \*open"),
        ("&lt;b&gt;x&lt;/b&gt; &amp;amp;", "<b>x</b> &amp;"),
        ("[bank](<https://a.example>)", r"[bank\](<https://a.example>)"),
        ("<https://a.example/(x)?a=1&amp;b|a [b] *c*>", r"[a (b) \*c\*](https://a.example/%28x%29?a=1&b)"),
        ("<javascript:alert(1)|click> <mailto:a@b.example|a@b.example>", "click a@b.example"),
        ("<#C1> <#C2|> <#C3|old> <!subteam^S1|@ops> <!here>", "#general #private-channel #old @ops @all"),
        ("`*a* &lt; <http://b.example|b.example>` c`", r"`*a* < b.example` c\`"),
        ("run ```a &amp;&amp; *b*\n:tada:``` now", "run\n```\na && *b*\n:tada:\n```\nnow"),
        ("&gt; quote\nanswer", "> quote\n\nanswer"),
        ("&gt;&gt;&gt;one\ntwo", "> one\n> two"),
        (":+1::skin-tone-4::thinking_face: :flag-de: :our_logo: 1:100:2", "👍🏽🤔 🇩🇪 :our_logo: 1:100:2"),
    ] {
        let file = convert(json!([{ "ts": ts(1), "user": "U1", "text": markup }]));
        assert_eq!(file.values("message", "/data/text"), [markdown], "{markup}");
    }
}

#[test]
fn bots_speak_through_attachments_and_blocks_under_names_that_no_user_has() {
    let section = json!({ "type": "section", "text": { "type": "mrkdwn", "text": "*Deployed*" } });
    let file = convert(json!([
        { "ts": ts(1), "bot_id": "B1", "username": "cy", "attachments": [{ "title": "Build", "title_link": "https://ci.example", "fallback": "x" }] },
        { "ts": ts(2), "bot_id": "B1", "text": "summary", "blocks": [section] },
        { "ts": ts(3), "user": "U1", "text": "look", "attachments": [{ "from_url": "https://a.example", "text": "preview" }] },
    ]));
    assert_eq!(file.values("message", "/from"), ["slack-bot:cy", "slack-bot:B1", "ann"]);
    assert_eq!(file.values("message", "/data/text"), ["[Build](https://ci.example)", "**Deployed**", "look"]);
}

#[test]
fn odd_message_costs_a_line_and_not_its_room() {
    let crowd: String = (0..60).map(|number| format!("<@W{number}>")).collect();
    let file = convert(json!([
        null,
        { "ts": ts(1), "text": 5 },
        { "ts": "12", "text": "no time" },
        { "ts": ts(2), "user": "U1" },
        { "ts": ts(3), "user": "U1", "text": "x".repeat(300_000) },
        { "ts": ts(4), "user": "U1", "text": crowd },
        { "ts": ts(4), "user": "U1", "text": "again" },
    ]));
    assert_eq!((file.report.messages, file.report.problems.len()), (1, 6));
    assert_eq!([Omission::OddMessage, Omission::Mention].map(|it| file.report.omissions[&it]), [6, 10]);
}

/// Answers by the address.
struct Files;

impl FileSource for Files {
    fn fetch(&self, _: MessageId, url: &str, _: &str) -> io::Result<Fetched> {
        let mut file = tempfile::tempfile()?;
        file.write_all(&[7; 70_000])?;
        match url {
            "there?t=secret" => Ok(Fetched::Bytes(file)),
            "gone" => Ok(Fetched::Unavailable("404".to_owned())),
            _ => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

#[test]
fn file_is_attached_or_named_and_an_outage_loses_none() {
    let photo = json!({ "name": "a/b.png", "mimetype": "image/png", "url_private": "there?t=secret", "permalink": "https://s.example/F1" });
    let archive = day(json!([
        { "ts": ts(1), "user": "U1", "subtype": "file_share", "text": "old", "file": photo },
        { "ts": ts(2), "user": "U1", "files": [{ "name": "c", "url_private": "gone" }, { "mode": "tombstone" }] },
    ]));
    let named = "📎 c\n📎 unavailable file";
    let linked = Converted::of(&archive, None).unwrap();
    assert_eq!(linked.values("message", "/data/text"), ["old\n📎 [a/b.png](https://s.example/F1)", named]);

    let fetched = Converted::of(&archive, Some(&Files)).unwrap();
    assert_eq!(fetched.values("message", "/data/text"), ["old", named]);
    assert_eq!(fetched.values("message", "/attributes/files/0/name")[0], "a_b.png");
    assert_eq!(fetched.values("piece", "/position"), [0, 65_536]);
    assert_eq!((fetched.report.files, fetched.report.omissions[&Omission::File]), (1, 2));

    let slow = day(json!([{ "ts": ts(1), "user": "U1", "files": [{ "url_private": "slow" }] }]));
    assert!(Converted::of(&slow, Some(&Files)).is_err());
}
