//! Gemini's `streamGenerateContent?alt=sse` (`GenerateContentResponse`).

use serde_json::Value;

use super::tools::Fragment;
use super::{Answer, FinishReason, REASONING, fields, has_content, is_first, items};

pub(super) fn is_event(event: &Value) -> bool {
    event["candidates"].is_array()
        || event["promptFeedback"].is_object()
        || event["usageMetadata"].is_object()
}

pub(super) fn read(event: &Value, answer: &mut Answer) {
    for candidate in items(&event["candidates"]) {
        if !is_first(candidate) {
            answer.skip("candidates");
            continue;
        }
        items(&candidate["content"]["parts"]).for_each(|part| read_part(part, answer));
        answer.skip_content("citations", &candidate["citationMetadata"]);
        answer.skip_content("citations", &candidate["groundingMetadata"]);
        answer.finish(FinishReason::parse(&candidate["finishReason"]));
    }
    if has_content(&event["promptFeedback"]["blockReason"]) {
        answer.finish(FinishReason::ContentFilter);
    }
    answer.count_tokens(
        &event["usageMetadata"],
        &["promptTokenCount", "toolUsePromptTokenCount"],
        &["candidatesTokenCount", "thoughtsTokenCount"],
    );
}

fn read_part(part: &Value, answer: &mut Answer) {
    if part["thought"] == true {
        return answer.skip(REASONING);
    }
    for (name, value) in fields(part) {
        match name {
            "text" => answer.add_text(value),
            "functionCall" if value["willContinue"] == true || has_content(&value["partialArgs"]) => {
                answer.error =
                    Some("partialArgs are not supported: turn streamFunctionCallArguments off".to_owned());
            }
            "functionCall" => answer.tools.begin(&Fragment {
                index: None,
                id: value["id"].as_str(),
                name: value["name"].as_str(),
                arguments: value.get("args"),
                signature: part["thoughtSignature"].as_str(),
            }),
            "thoughtSignature" => {}
            other => answer.skip(other),
        }
    }
}
