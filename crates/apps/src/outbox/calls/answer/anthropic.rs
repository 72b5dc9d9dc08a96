//! Anthropic's Messages API (`RawMessageStreamEvent`).

use serde_json::{Map, Value};

use super::tools::Fragment;
use super::{Answer, FinishReason, REASONING, items, type_of};

const INPUT_TOKENS: [&str; 3] = ["input_tokens", "cache_creation_input_tokens", "cache_read_input_tokens"];

pub(super) fn is_event(event: &Value) -> bool {
    matches!(type_of(event).rsplit_once('_'), Some(("message" | "content_block", "start" | "delta" | "stop")))
}

pub(super) fn read(event: &Value, answer: &mut Answer) {
    let index = event["index"].as_u64();
    match type_of(event) {
        "message_start" => {
            let message = &event["message"];
            items(&message["content"]).for_each(|block| read_block(None, block, answer));
            answer.finish(FinishReason::parse(&message["stop_reason"]));
            answer.count_tokens(&message["usage"], &INPUT_TOKENS, &["output_tokens"]);
        }
        "content_block_start" => read_block(index, &event["content_block"], answer),
        "content_block_delta" => read_delta(index, &event["delta"], answer),
        "message_delta" => {
            answer.finish(FinishReason::parse(&event["delta"]["stop_reason"]));
            answer.count_tokens(&event["usage"], &INPUT_TOKENS, &["output_tokens"]);
        }
        "message_stop" => answer.is_over = true,
        _ => {}
    }
}

fn read_block(index: Option<u64>, block: &Value, answer: &mut Answer) {
    match type_of(block) {
        "text" => answer.add_text(&block["text"]),
        "tool_use" => answer.tools.begin(&Fragment {
            index,
            id: block["id"].as_str(),
            name: block["name"].as_str(),
            // An empty object stands in for the deltas that follow.
            arguments: block.get("input").filter(|input| !input.as_object().is_some_and(Map::is_empty)),
            signature: None,
        }),
        "thinking" | "redacted_thinking" => answer.skip(REASONING),
        other => answer.skip(other),
    }
}

fn read_delta(index: Option<u64>, delta: &Value, answer: &mut Answer) {
    match type_of(delta) {
        "text_delta" => answer.add_text(&delta["text"]),
        "input_json_delta" => {
            // A tool that Anthropic runs has no call to extend: its block was skipped.
            answer.tools.extend(&Fragment {
                index,
                arguments: delta.get("partial_json"),
                ..Fragment::default()
            });
        }
        "thinking_delta" | "signature_delta" => answer.skip(REASONING),
        other => answer.skip(other.trim_end_matches("_delta")),
    }
}
