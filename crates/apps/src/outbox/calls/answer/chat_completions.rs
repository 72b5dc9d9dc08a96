//! OpenAI's chat completions (`ChatCompletionChunk`), and the variations of compatible servers.

use serde_json::Value;

use super::tools::Fragment;
use super::{Answer, FinishReason, REASONING, fields, has_content, is_first, items, type_of};

pub(super) fn is_event(event: &Value) -> bool {
    event["choices"].is_array() || event["object"] == "chat.completion.chunk"
}

pub(super) fn read(event: &Value, answer: &mut Answer) {
    for choice in items(&event["choices"]) {
        if is_first(choice) {
            read_choice(choice, answer);
        } else {
            answer.skip("choices");
        }
    }
    answer.skip_content("citations", &event["citations"]);
    answer.count_tokens(&event["usage"], &["prompt_tokens"], &["completion_tokens"]);
}

fn read_choice(choice: &Value, answer: &mut Answer) {
    for (name, value) in fields(&choice["delta"]) {
        match name {
            "role" => {}
            "content" if value.is_array() => items(value).for_each(|part| read_part(part, answer)),
            "content" => answer.add_text(value),
            "refusal" => answer.add_refusal(value),
            "tool_calls" => items(value).for_each(|call| read_call(call, &call["function"], answer)),
            "function_call" => read_call(&Value::Null, value, answer),
            "reasoning_content" | "reasoning_details" => answer.skip(REASONING),
            other => answer.skip(other),
        }
    }
    if choice["delta"].is_null() {
        // The older route `/v1/completions`.
        answer.add_text(&choice["text"]);
        answer.skip_content("message", &choice["message"]);
    }
    answer.finish(FinishReason::parse(&choice["finish_reason"]));
    if has_content(&choice["error"]) {
        answer.fail(&choice["error"]);
    }
}

fn read_part(part: &Value, answer: &mut Answer) {
    match type_of(part) {
        "text" => answer.add_text(&part["text"]),
        "thinking" => answer.skip(REASONING),
        other => answer.skip(other),
    }
}

fn read_call(call: &Value, function: &Value, answer: &mut Answer) {
    if has_content(&call["custom"]) {
        return answer.skip("custom_tool_call");
    }
    let fragment = Fragment {
        index: call["index"].as_u64(),
        id: call["id"].as_str(),
        name: function["name"].as_str(),
        arguments: function.get("arguments"),
        signature: call["extra_content"]["google"]["thought_signature"].as_str(),
    };
    // Without an index or an id, only the name marks the next call.
    let is_new = fragment.index.is_none() && !has_content(&call["id"]) && has_content(&function["name"]);
    if is_new || !answer.tools.extend(&fragment) {
        answer.tools.begin(&fragment);
    }
}
