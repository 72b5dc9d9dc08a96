//! Trouble with the token source passes; a user who is locked out is told so.

use std::future::{pending, ready};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use roomkeeper_client::protocol::{ErrorCode, From};
use roomkeeper_client::{Error, TokenSource};

use crate::support::{FakeCluster, messages, open, stepped_clock, token_for};

/// Accepts only ann's token with the serial 1.
async fn cluster() -> FakeCluster {
    stepped_clock::start();
    let cluster = FakeCluster::start(1).await;
    cluster.ask_for_token(&token_for("ann", 1), Duration::from_secs(3_600));
    cluster
}

#[tokio::test]
async fn subscription_outlasts_every_kind_of_trouble_with_the_source() {
    let cluster = cluster().await;
    let asked = AtomicU32::new(0);
    let source = TokenSource::fresh(move || {
        let n = asked.fetch_add(1, Ordering::SeqCst);
        async move {
            match n {
                0 => {
                    tokio::time::advance(Duration::from_secs(15)).await;
                    pending().await
                }
                1 => panic!("a bug in the application"),
                2 => Err("no network"),
                3 => Ok("<html>\n502 Bad Gateway\n</html>".to_owned()),
                4 => Ok(token_for("ann", 0)),
                _ => Ok(format!("\u{feff}{}\r\n", token_for("ann", 1))),
            }
        }
    });
    let (_client, room) = open(&cluster, |config| config.token = Some(source));
    room.subscribe(From::Latest).await.unwrap();
}

#[tokio::test]
async fn refusal_is_final_for_a_token_but_not_for_an_error_message_in_its_place() {
    let cluster = cluster().await;
    let publish_with = async |text: String, deadline| {
        let source = TokenSource::fresh(move || ready(Ok::<_, String>(text.clone())));
        let (_client, room) =
            open(&cluster, |config| (config.token, config.deadline) = (Some(source), deadline));
        room.publish(messages(1)).await.unwrap_err()
    };
    let error = publish_with(token_for("ann", 0), Duration::from_millis(2_500)).await;
    assert_eq!(error.code(), Some(ErrorCode::Unauthorized), "{error}");
    for (text, what) in [("Bad Gateway", "11 bytes that are no token"), ("\n", "nothing")] {
        let error = publish_with(text.to_owned(), Duration::from_millis(500)).await;
        assert!(matches!(error, Error::Deadline { .. }), "{error}");
        assert!(error.to_string().contains(&format!("the token source returned {what}")), "{error}");
    }
}
