//! OpenAI's Responses API (`ResponseStreamEvent`).

use serde_json::Value;

use super::tools::Fragment;
use super::{Answer, FinishReason, type_of};

pub(super) fn is_event(event: &Value) -> bool {
    type_of(event).starts_with("response.")
}

pub(super) fn read(event: &Value, answer: &mut Answer) {
    let response = &event["response"];
    match type_of(event) {
        "response.output_text.delta" => answer.add_text(&event["delta"]),
        "response.refusal.delta" => answer.add_refusal(&event["delta"]),
        "response.output_text.annotation.added" => answer.skip("annotations"),
        "response.audio.delta" | "response.audio.transcript.delta" => answer.skip("audio"),
        "response.output_item.done" => read_item(&event["item"], answer),
        "response.completed" if response["status"] != "incomplete" => {
            answer.finish(FinishReason::Stop);
            answer.is_over = true;
        }
        "response.completed" | "response.incomplete" => {
            let reason = FinishReason::parse(&response["incomplete_details"]["reason"]);
            answer.finish(reason.unwrap_or_else(|| FinishReason::Other("incomplete".to_owned())));
            answer.is_over = true;
        }
        "response.failed" => answer.fail(&response["error"]),
        // The others report the progress of an item, which arrives whole when it is done.
        _ => {}
    }
    answer.count_tokens(&response["usage"], &["input_tokens"], &["output_tokens"]);
}

fn read_item(item: &Value, answer: &mut Answer) {
    match type_of(item) {
        "message" => {}
        "function_call" => answer.tools.begin(&Fragment {
            id: item["call_id"].as_str(),
            name: item["name"].as_str(),
            arguments: item.get("arguments"),
            ..Fragment::default()
        }),
        other => answer.skip(other),
    }
}
