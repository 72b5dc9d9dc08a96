//! Patterns, URLs and secrets as operators write them.

use roomkeeper_types::Timestamp;
use roomkeeper_webhooks::{Endpoint, NotifyOptions, Secret, Webhook, WebhookName};

fn webhook(pattern: &str) -> Webhook {
    let url = "https://ann:hidden@example.com:8443/hooks?token=hidden".parse().unwrap();
    Webhook::new(Timestamp(0), vec![pattern.parse().unwrap()], url, Secret::generate())
}

#[test]
fn private_rooms_and_the_audit_room_match_only_patterns_that_start_with_a_tilde() {
    for (pattern, room, is_sent) in [
        ("*", "chat", true),
        ("*", "~ann:notes", false),
        ("*:audit", "~cluster:audit", false),
        ("~cluster:audit", "~cluster:audit", true),
        ("~*:grants", "~ann:grants", true),
        ("~*:grants", "~ann:notes", false),
    ] {
        assert_eq!(webhook(pattern).matches(&room.parse().unwrap()), is_sent, "{pattern} on {room}");
    }
}

#[test]
fn notices_and_audit_records_notify_nobody() {
    let mut notifying = webhook("~*");
    notifying.notify = Some(NotifyOptions::default());
    for (room, is_sent) in [("~ann:inbox", true), ("~ann:grants", false), ("~cluster:audit", false)] {
        assert_eq!(notifying.matches(&room.parse().unwrap()), is_sent, "{room}");
    }
}

#[test]
fn credentials_are_never_formatted() {
    let shown = format!("{:?}", webhook("*"));
    assert!(shown.contains("url: https://example.com:8443/hooks?…, secret: Secret(..),"), "{shown}");
}

#[test]
fn malformed_names_urls_and_secrets_are_refused() {
    for name in ["", "a/b", "..", "a\"", &"a".repeat(65)] {
        assert!(name.parse::<WebhookName>().is_err(), "{name}");
    }
    for url in [
        "example.com/hooks",
        "localhost:3000",
        "ftp://example.com",
        "https://",
        &format!("http://a/{:2048}x", ""),
    ] {
        assert!(url.parse::<Endpoint>().is_err(), "{url}");
    }
    let of = |characters: usize| format!("whsec_{}", "A".repeat(characters));
    for secret in [of(28), of(88), "A".repeat(32), of(31) + "!"] {
        assert!(secret.parse::<Secret>().is_err(), "{secret}");
    }
    assert_eq!(of(32).parse::<Secret>().map(String::from), Ok(of(32)));
}
