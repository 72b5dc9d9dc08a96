//! Ollama's `/api/chat` and `/api/generate` (`ChatResponse` and `GenerateResponse`), which send lines of JSON.

use serde_json::Value;

use super::tools::Fragment;
use super::{Answer, FinishReason, REASONING, fields, items};

pub(in crate::outbox::calls) fn is_event(event: &Value) -> bool {
    event["done"].is_boolean() && event["model"].is_string()
}

/// Whether a whole body is a stream that failed before its first event: an error alone, or a line that breaks off.
pub(in crate::outbox::calls) fn is_failed_stream(body: &[u8]) -> bool {
    match serde_json::from_slice::<Value>(body) {
        Ok(line) => body.ends_with(b"\n") && line["error"].is_string() && fields(&line).count() == 1,
        Err(error) => error.is_eof() && body.starts_with(b"{"),
    }
}

pub(super) fn read(event: &Value, answer: &mut Answer) {
    answer.add_text(&event["response"]);
    answer.skip_content(REASONING, &event["thinking"]);
    answer.skip_content("images", &event["image"]);
    for (name, value) in fields(&event["message"]) {
        match name {
            "role" => {}
            "content" => answer.add_text(value),
            "tool_calls" => items(value).for_each(|call| read_call(call, answer)),
            "thinking" => answer.skip(REASONING),
            other => answer.skip(other),
        }
    }
    if event["done"] == true {
        answer.finish(FinishReason::parse(&event["done_reason"]).unwrap_or(FinishReason::Stop));
        answer.count_tokens(event, &["prompt_eval_count"], &["eval_count"]);
        answer.is_over = true;
    }
}

fn read_call(call: &Value, answer: &mut Answer) {
    answer.tools.begin(&Fragment {
        id: call["id"].as_str(),
        name: call["function"]["name"].as_str(),
        arguments: call["function"].get("arguments"),
        ..Fragment::default()
    });
}
