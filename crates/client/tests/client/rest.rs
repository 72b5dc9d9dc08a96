//! Commands over plain HTTP, against a node that answers what it is told to.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_client::protocol::{Data, ErrorCode, Rooms};
use roomkeeper_client::types::{Offset, RoomName, Timestamp};
use roomkeeper_client::{
    Client, ClientConfig, Description, Draft, Error, NewGrant, SearchQuery, TokenSource,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{config_without_timeouts, messages, stepped_clock, token_for};

const UUID: &str = "0192f0c1-2345-7abc-8def-0123456789ab";

/// A request as it came.
#[derive(Debug, Clone)]
struct Asked {
    /// Method and path.
    line: String,
    headers: Vec<String>,
    body: String,
}

/// A node that gives its answers in turn, the last one again and again.
struct Node {
    url: String,
    answers: Arc<Mutex<VecDeque<(u16, String)>>>,
    asked: Arc<Mutex<Vec<Asked>>>,
}

impl Node {
    async fn start(answers: &[(u16, &str)]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let asked = Arc::new(Mutex::new(Vec::new()));
        let answers: VecDeque<(u16, String)> =
            answers.iter().map(|(status, body)| (*status, (*body).to_owned())).collect();
        let answers = Arc::new(Mutex::new(answers));
        let left = answers.clone();
        let seen = asked.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, left.clone(), seen.clone()));
            }
        });
        Self { url, answers, asked }
    }

    fn client(&self, change: impl FnOnce(&mut ClientConfig)) -> Client {
        let mut config = config_without_timeouts(vec![self.url.clone()]);
        change(&mut config);
        Client::new(config).unwrap()
    }

    /// Method, path and body of each request.
    fn asked(&self) -> Vec<(String, String)> {
        self.asked.lock().iter().map(|asked| (asked.line.clone(), asked.body.clone())).collect()
    }
}

async fn serve(
    stream: TcpStream,
    answers: Arc<Mutex<VecDeque<(u16, String)>>>,
    seen: Arc<Mutex<Vec<Asked>>>,
) {
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = Vec::new();
        loop {
            let mut line = String::new();
            if stream.read_line(&mut line).await.unwrap_or(0) == 0 {
                return;
            }
            if line.trim().is_empty() {
                break;
            }
            head.push(line.trim().to_owned());
        }
        let length =
            head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body).await.unwrap();
        let line = head[0].trim_end_matches(" HTTP/1.1").to_owned();
        seen.lock().push(Asked { line, headers: head[1..].to_vec(), body: String::from_utf8(body).unwrap() });
        let (status, body) = {
            let mut answers = answers.lock();
            if answers.len() > 1 { answers.pop_front() } else { answers.front().cloned() }.unwrap()
        };
        // A path at which nobody may ask.
        let location = if status == 307 { "location: /owner?hops=1\r\n" } else { "" };
        let answer = format!("HTTP/1.1 {status} X\r\n{location}content-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(answer.as_bytes()).await.unwrap();
    }
}

fn room() -> RoomName {
    "general".parse().unwrap()
}

#[tokio::test]
async fn list_sends_each_part_of_its_query() {
    let node = Node::start(&[(200, r#"{"rooms":[],"incomplete":true}"#)]).await;
    let consumer = Some("read".parse().unwrap());
    let query =
        Rooms { limit: Some(5), granted: true, consumer, last: true, partial: true, ..Rooms::default() };
    assert!(node.client(|_| {}).rooms(&query).await.unwrap().is_incomplete);
    assert_eq!(node.asked()[0].0, "GET /v1/rooms?limit=5&granted=true&consumer=read&last=true&partial=true");
}

#[tokio::test]
async fn each_kind_of_draft_has_its_route_and_mixed_kinds_are_not_sent() {
    let node = Node::start(&[(200, r#"{"epoch":1,"offsets":[1],"duplicates":[false]}"#)]).await;
    let (client, target, data) = (node.client(|_| {}), UUID.parse().unwrap(), Data::json_string("x"));
    let drafts = vec![Draft::message(data.clone()), Draft::edit(target, data), Draft::redaction(target)];
    for draft in drafts.clone() {
        client.publish(&room(), vec![draft]).await.unwrap();
    }
    assert_eq!(client.publish(&room(), drafts).await.unwrap_err().code(), Some(ErrorCode::BadRequest));
    let lines: Vec<_> = node.asked().into_iter().map(|(line, _)| line).collect();
    assert_eq!(lines, ["messages", "edit", "redact"].map(|route| format!("POST /v1/rooms/general/{route}")));
}

#[tokio::test]
async fn unknown_and_rate_limited_are_asked_again_and_a_no_is_not() {
    let error =
        |code: &str, retry| format!(r#"{{"error":{{"code":"{code}","message":"m","retry":{retry}}}}}"#);
    let (limited, unknown, no) =
        (error("rate_limited", true), error("unavailable", true), error("not_found", false));
    let node = Node::start(&[(429, &limited), (503, &unknown), (503, "electing"), (404, &no)]).await;
    let error = node.client(|_| {}).delete_room(&room()).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NotFound));
    assert_eq!(node.asked(), vec![("DELETE /v1/rooms/general".to_owned(), String::new()); 4]);
}

#[tokio::test]
async fn user_and_token_go_with_every_request() {
    let node = Node::start(&[(200, "{}")]).await;
    let client = node.client(|config| {
        (config.user, config.token) = (Some("ann".parse().unwrap()), Some("secret\r\n".into()));
    });
    client.delete_room(&room()).await.unwrap();
    let headers = node.asked.lock()[0].headers.join("\n").to_lowercase();
    assert!(headers.contains("roomkeeper-user: ann"), "{headers}");
    assert!(headers.contains("authorization: bearer secret"), "{headers}");
}

#[tokio::test]
async fn path_of_the_url_is_kept_and_a_node_that_redirects_is_asked_to_relay() {
    for prefix in ["/rk", "/rk/"] {
        let node =
            Node::start(&[(307, "{}"), (200, r#"{"epoch":1,"offsets":[1],"duplicates":[false]}"#)]).await;
        let client = node.client(|config| config.urls[0].push_str(prefix));
        let draft = Draft::message(Data::json_string("x")).with_id(UUID.parse().unwrap());
        client.publish(&room(), vec![draft]).await.unwrap();
        let body = format!(r#"{{"messages":[{{"id":"{UUID}","data":"x"}}]}}"#);
        let asked = |query| (format!("POST /rk/v1/rooms/general/messages{query}"), body.clone());
        assert_eq!(node.asked(), [asked(""), asked("?route=proxy")]);
    }
}

#[tokio::test]
async fn request_whose_fresh_token_is_refused_is_repeated_with_the_next_one() {
    let refusal = r#"{"error":{"code":"unauthorized","message":"m","retry":false}}"#;
    for token in ["Bad Gateway".to_owned(), token_for("ann", 0)] {
        let node = Node::start(&[(401, refusal), (200, "{}")]).await;
        let source = TokenSource::fresh(move || std::future::ready(Ok::<_, String>(token.clone())));
        node.client(|config| config.token = Some(source)).delete_room(&room()).await.unwrap();
        assert_eq!(node.asked().len(), 2);
    }
}

#[tokio::test]
async fn answer_that_is_something_else_is_unreadable() {
    let node = Node::start(&[(200, "<html>")]).await;
    let error = node.client(|_| {}).publish(&room(), messages(1)).await.unwrap_err();
    assert!(matches!(error, Error::Unreadable { .. }), "{error}");
}

#[tokio::test]
async fn change_of_options_is_not_repeated_after_an_unknown_outcome() {
    let unavailable = r#"{"error":{"code":"unavailable","message":"no owner","retry":true}}"#;
    let node = Node::start(&[(503, unavailable), (200, "{}"), (503, unavailable)]).await;
    let error = node.client(|_| {}).set_options(&"a".parse().unwrap(), Default::default()).await.unwrap_err();
    assert!(error.is_unknown(), "{error}");
    assert_eq!(node.asked().iter().filter(|(line, _)| line.starts_with("PATCH")).count(), 1);
}

#[tokio::test]
async fn refused_list_waits_a_second_and_the_delay_before_it_asks_another_seed() {
    stepped_clock::start();
    let busy = r#"{"error":{"code":"unavailable","message":"busy","retry":true,"retry_after_ms":600}}"#;
    let node = Node::start(&[(503, busy), (200, r#"{"rooms":[]}"#)]).await;
    let client = node.client(|config| config.urls.push(node.url.clone()));
    let begun = tokio::time::Instant::now();
    client.rooms(&Rooms::default()).await.unwrap();
    assert!(begun.elapsed() >= Duration::from_millis(1_600), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn search_reads_on_through_empty_pages() {
    let message = format!(r#"{{"offset":4,"epoch":1,"id":"{UUID}","from":"ann","time":5,"data":"a tea"}}"#);
    let hit = format!(r#"{{"room":"general","life":"3-17-0","message":{message},"snippet":["a ","tea"]}}"#);
    let last = format!(r#"{{"hits":[{hit}]}}"#);
    let empty = r#"{"hits":[],"next":"x","incomplete":true}"#;
    let node = Node::start(&[(200, empty), (200, &last)]).await;
    let mut search = node.client(|_| {}).search(SearchQuery::new("tea").in_room(room()));
    assert_eq!(search.next_page().await.unwrap().unwrap()[0].snippet, ["a ", "tea"]);
    assert!(search.next_page().await.unwrap().is_none() && search.is_incomplete());
    let asked = |body: &str| ("POST /v1/rooms/general/search".to_owned(), body.to_owned());
    assert_eq!(node.asked(), [asked(r#"{"q":"tea"}"#), asked(r#"{"q":"tea","after":"x"}"#)]);
}

#[tokio::test]
async fn description_is_checked_and_sent_byte_for_byte() {
    let node = Node::start(&[(200, "{}")]).await;
    let client = node.client(|_| {});
    let two_fields = Description::default().with_meta(r#"{},"receipts":true"#);
    assert_eq!(client.describe(&room(), two_fields).await.unwrap_err().code(), Some(ErrorCode::BadRequest));
    client.describe(&room(), Description::default().with_meta(r#"{"n": 1.0}"#)).await.unwrap();
    let expected = ("POST /v1/rooms/general/describe".to_owned(), r#"{"meta":{"n": 1.0}}"#.to_owned());
    assert_eq!(node.asked().last(), Some(&expected));
}

#[tokio::test]
async fn refusal_tells_its_reason_or_the_end_of_a_restriction() {
    let items = format!(r#"[{{"id":"{UUID}","index":0,"reason":"no links"}}]"#);
    let checked = format!(r#"{{"error":{{"code":"invalid","message":"m","items":{items}}}}}"#);
    let restricted = r#"{"error":{"code":"forbidden","cause":"restricted","until":75,"message":"m"}}"#;
    let client = Node::start(&[(422, &checked), (403, restricted)]).await.client(|_| {});
    for expected in [(Some("no links"), None), (None, Some(Timestamp(75)))] {
        let error = client.publish(&room(), messages(1)).await.unwrap_err();
        assert_eq!((error.reason(), error.restricted_until()), expected);
    }
}

#[tokio::test]
async fn grant_that_a_stopping_node_has_not_received_goes_to_the_next_one() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stopping = format!("http://{}", listener.local_addr().unwrap());
    // Its errors lead the client to the other node first.
    let next = Node::start(&[(503, "")]).await;
    let client = next.client(|config| config.urls.push(stopping));
    let stop = async {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        drop(listener);
        *next.answers.lock() = [(200, r#"{"offset": 7}"#.to_owned())].into();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
        }
        let response = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}";
        stream.write_all(response.as_bytes()).await.unwrap();
    };
    let room = "a".parse().unwrap();
    let (granted, ()) = tokio::join!(client.grant(&room, NewGrant::to("bob".parse().unwrap())), stop);
    assert_eq!(granted.unwrap(), Offset(7));
    assert_eq!(next.asked().iter().filter(|(line, _)| line.starts_with("POST")).count(), 1);
}
