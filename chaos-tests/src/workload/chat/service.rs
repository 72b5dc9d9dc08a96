//! The service that the app calls. Each attempt of a call gets another answer.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use roomkeeper_types::{MessageId, RoomName};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;

use super::http::{Connection, Server};
use crate::history::chat::{CallEvent, ChatEvent};
use crate::history::{Event, Recorder};

const STREAM_HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nconnection: close\r\n\r\n";

/// How the service is to answer. The app passes it on from its event.
#[derive(Serialize, Deserialize)]
pub(super) struct Script {
    pub(super) room: RoomName,
    /// Until the answer is complete.
    pub(super) delay_ms: u64,
    pub(super) stream: bool,
    /// Whether the first attempt gets a 503.
    pub(super) fails_once: bool,
}

#[derive(Deserialize)]
struct Body {
    ask: MessageId,
    #[serde(flatten)]
    script: Script,
}

/// How many requests each event has caused.
type Attempts = Arc<Mutex<HashMap<MessageId, u32>>>;

pub(super) async fn start(host: IpAddr, recorder: Recorder) -> Result<Server> {
    let attempts = Attempts::default();
    Server::start(host, move |connection| answer(connection, attempts.clone(), recorder.clone())).await
}

async fn answer(mut connection: Connection, attempts: Attempts, recorder: Recorder) -> Result<()> {
    while let Some(mut request) = connection.request().await? {
        let Body { ask, script } = serde_json::from_slice(&request.body)?;
        let record = |event| {
            recorder.record(Event::Chat { room: script.room.clone(), what: ChatEvent::Call(event) });
        };
        record(CallEvent::Requested { ask, key: request.headers.remove("idempotency-key") });
        let attempt = *attempts.lock().entry(ask).and_modify(|count| *count += 1).or_insert(1);
        let (text, delay) = (format!("attempt {attempt} of {ask}"), Duration::from_millis(script.delay_ms));
        let status = if script.fails_once && attempt == 1 { 503 } else { 200 };
        let answered = CallEvent::Answered { ask, status, text: text.clone() };
        if script.stream && status == 200 {
            record(answered);
            stream(&mut connection, &text, delay).await;
            break;
        }
        sleep(delay).await;
        record(answered);
        if !connection.respond(status, &json!(text).to_string()).await {
            break;
        }
    }
    Ok(())
}

/// Sends the text word by word, within `delay`. The response ends with its connection.
async fn stream(connection: &mut Connection, text: &str, delay: Duration) {
    let event = |word| format!("data: {}\n\n", json!({ "choices": [{ "delta": { "content": word } }] }));
    let mut parts = vec![STREAM_HEAD.to_owned()];
    parts.extend(text.split_inclusive(' ').map(event));
    parts.push("data: [DONE]\n\n".to_owned());
    for part in &parts {
        sleep(delay.div_f64(parts.len() as f64)).await;
        if !connection.write(part).await {
            return;
        }
    }
}
