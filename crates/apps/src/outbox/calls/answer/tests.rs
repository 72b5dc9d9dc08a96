//! Streams of each provider, and the results that they give.

use roomkeeper_host::metrics::Label;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};

use super::super::events::Decoder;
use super::super::intent::json_len;
use super::Answer;

/// The details, text and error of a stream that arrives byte by byte, and then closes.
fn read_text(stream: &str, keeps_events: bool) -> Value {
    let (mut decoder, mut answer) = (Decoder::default(), Answer::new(keeps_events));
    let events = stream.bytes().flat_map(|byte| decoder.push(&[byte]).unwrap());
    let text: String = events.map_while(|event| (!answer.is_over()).then(|| answer.read(&event))).collect();
    let (checked, tool_bytes) = (answer.check(Ok(())), answer.tool_bytes());
    let mut result = json!(answer.into_details(MessageId([0xab; 16]), checked.is_ok()));
    assert!(result.get("toolCalls").map_or(0, json_len) <= tool_bytes);
    result["text"] = text.into();
    if let Err(ending) = checked {
        result["error"] = ending.outcome.value().into();
    }
    result
}

/// Each line is an event's data.
fn read(lines: &str) -> Value {
    read_text(&lines.lines().map(|line| format!("data: {}\n\n", line.trim())).collect::<String>(), false)
}

const SOUP: &str = r#"{"choices":[{"delta":{"content":"Soup"},"finish_reason":""}]}"#;

// Each provider thinks, says "One moment", and calls a tool. The last line has the finish reason.

const CHAT_COMPLETIONS: &str = r#"{"choices":[],"prompt_filter_results":[]}
    {"choices":[{"index":0,"delta":{"role":"assistant","content":null,"refusal":null,"reasoning_content":"Hm"}}]}
    {"choices":[{"index":0,"delta":{"content":"One "}}],"usage":null}
    {"choices":[{"index":0,"delta":{"content":[{"type":"text","text":"moment"}]}}]}
    {"choices":[{"delta":{"tool_calls":[{"index":0,"id":"t","function":{"name":"book","arguments":"{\"for"}}]}}]}
    {"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"\":4}"}}]}}]}
    {"choices":[{"delta":{},"finish_reason":"tool_calls"}],"usage":{"prompt_tokens":12,"completion_tokens":7}}"#;

const RESPONSES: &str = r#"{"type":"response.created","response":{"status":"in_progress","error":null,"usage":null}}
    {"type":"response.output_item.done","item":{"type":"reasoning","summary":[]}}
    {"type":"response.output_text.delta","delta":"One moment"}
    {"type":"response.output_text.done","text":"One moment"}
    {"type":"response.output_item.done","item":{"type":"message","content":[{"type":"output_text","text":"One moment"}]}}
    {"type":"response.function_call_arguments.delta","item_id":"fc","delta":"{\"for\":4}"}
    {"type":"response.output_item.done","item":{"type":"function_call","id":"fc","call_id":"t","name":"book","arguments":"{\"for\":4}"}}
    {"type":"response.completed","response":{"status":"completed","usage":{"input_tokens":12,"output_tokens":7}}}"#;

const ANTHROPIC: &str = r#"{"type":"message_start","message":{"content":[],"usage":{"input_tokens":2,"cache_read_input_tokens":10,"output_tokens":1}}}
    {"type":"content_block_start","index":0,"content_block":{"type":"thinking","thinking":""}}
    {"type":"content_block_delta","index":0,"delta":{"type":"thinking_delta","thinking":"Hm"}}
    {"type":"content_block_stop","index":0}
    {"type":"ping"}
    {"type":"content_block_start","index":1,"content_block":{"type":"text","text":""}}
    {"type":"content_block_delta","index":1,"delta":{"type":"text_delta","text":"One moment"}}
    {"type":"content_block_start","index":2,"content_block":{"type":"tool_use","id":"t","name":"book","input":{}}}
    {"type":"content_block_delta","index":2,"delta":{"type":"input_json_delta","partial_json":"{\"for"}}
    {"type":"content_block_delta","index":2,"delta":{"type":"input_json_delta","partial_json":"\":4}"}}
    {"type":"message_delta","delta":{"stop_reason":"tool_use"},"usage":{"output_tokens":7}}"#;

const GEMINI: &str = r#"{"candidates":[{"content":{"parts":[{"text":"Hm","thought":true},{"text":"One "}]}}],"usageMetadata":{"promptTokenCount":12}}
    {"candidates":[{"content":{"parts":[{"text":"moment"},{"functionCall":{"id":"t","name":"book","args":{"for":4}}}]}}]}
    {"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":12,"candidatesTokenCount":5,"thoughtsTokenCount":2}}"#;

const OLLAMA: &str = r#"{"model":"m","message":{"role":"assistant","content":"","thinking":"Hm"},"done":false}
    {"model":"m","message":{"content":"One moment"},"done":false}
    {"model":"m","message":{"tool_calls":[{"id":"t","function":{"name":"book","arguments":{"for":4}}}]},"done":false}
    {"model":"m","message":{"content":""},"done":true,"done_reason":"stop","prompt_eval_count":12,"eval_count":7}"#;

const STREAMS: [&str; 5] = [CHAT_COMPLETIONS, RESPONSES, ANTHROPIC, GEMINI, OLLAMA];

#[test]
fn all_providers_give_the_same_result() {
    let expected = json!({
        "text": "One moment",
        "finishReason": "tool_calls",
        "toolCalls": [{ "id": "t", "name": "book", "arguments": r#"{"for":4}"# }],
        "usage": { "inputTokens": 12, "outputTokens": 7 },
        "skipped": ["reasoning"],
    });
    for stream in STREAMS {
        assert_eq!(read(stream), expected, "{stream}");
    }
}

#[test]
fn arguments_that_arrive_as_an_object_keep_their_order_and_digits() {
    let arguments = r#"{"name":"Oslo","area":90.28571428571429}"#;
    for stream in [GEMINI, OLLAMA] {
        assert_eq!(read(&stream.replace(r#"{"for":4}"#, arguments))["toolCalls"][0]["arguments"], arguments);
    }
}

#[test]
fn half_a_character_does_not_fail_the_answer() {
    let stream = SOUP.replace("Soup", r"Soup\ud83d") + "\n[DONE]";
    assert_eq!(read(&stream), json!({ "text": "Soup\u{fffd}" }));
}

#[test]
fn stream_that_ends_after_any_earlier_event_is_interrupted_and_has_no_tool_calls() {
    for stream in STREAMS {
        for (end, _) in stream.match_indices('\n') {
            let result = read(&stream[..end]);
            assert!(result["error"] == "interrupted" && result["toolCalls"].is_null(), "{}", &stream[..end]);
        }
    }
}

#[test]
fn cut_answer_fails_with_its_reason() {
    for (last, reason) in [
        (r#"{"choices":[{"finish_reason":"length"}]}"#, "length"),
        (r#"{"choices":[{"finish_reason":"content_filter"}]}"#, "content_filter"),
        (r#"{"choices":[{"finish_reason":"error"}]}"#, "error"),
        (r#"{"choices":[{"finish_reason":"stop","error":{"code":502}}]}"#, "error"),
        (r#"{"choices":[{"delta":{"refusal":"No"},"finish_reason":"stop"}]}"#, "refusal"),
        (
            r#"{"type":"response.incomplete","response":{"incomplete_details":{"reason":"max_output_tokens"}}}"#,
            "length",
        ),
        (r#"{"type":"response.incomplete","response":{}}"#, "incomplete"),
        (r#"{"type":"response.failed","response":{"error":{"code":"server_error"}}}"#, "error"),
        (r#"{"type":"response.refusal.delta","delta":"No"}"#, "refusal"),
        (r#"{"type":"error","message":"busy"}"#, "error"),
        (r#"{"type":"message_delta","delta":{"stop_reason":"max_tokens"}}"#, "length"),
        (r#"{"type":"message_delta","delta":{"stop_reason":"pause_turn"}}"#, "pause_turn"),
        (r#"{"candidates":[{"finishReason":"RECITATION"}]}"#, "content_filter"),
        (r#"{"candidates":[{"finishReason":"MALFORMED_FUNCTION_CALL"}]}"#, "malformed_function_call"),
        (r#"{"promptFeedback":{"blockReason":"OTHER"}}"#, "content_filter"),
        (r#"{"model":"m","done":true,"done_reason":"length"}"#, "length"),
        (r#"{"error":"out of memory"}"#, "error"),
    ] {
        let error = if reason == "length" { "too_large" } else { "interrupted" };
        let text = if reason == "refusal" { "No" } else { "" };
        let expected = json!({ "error": error, "finishReason": reason, "text": text });
        assert_eq!(read(&format!("{last}\n[DONE]")), expected, "{last}");
    }
}

#[test]
fn done_completes_only_chat_completions_that_lost_no_event() {
    assert_eq!(
        read_text(&format!("\u{feff}data:{SOUP}\r\rdata: [DONE]\r\r"), false),
        json!({ "text": "Soup" })
    );
    for rest in ["", "event: error\ndata: busy\n\ndata: [DONE]\n\n", "data: {\"choi\n\ndata: [DONE]\n\n"] {
        assert_eq!(read_text(&format!("data: {SOUP}\n\n{rest}"), false)["error"], "interrupted", "{rest}");
    }
    assert_eq!(read("{\"type\":\"response.created\"}\n[DONE]")["error"], "interrupted");
}

#[test]
fn unknown_events_fail_unless_they_are_stored() {
    for stream in ["data: {\"token\":\"a\"}\n\ndata: [DONE]\n\n", "data: f()\n\ndata: {\n\n"] {
        assert_eq!(
            read_text(stream, false),
            json!({ "text": "", "error": "interrupted", "skipped": ["unknown"] })
        );
        let result = read_text(stream, true);
        assert_eq!((&result["error"], result["done"] == true), (&Value::Null, stream.contains("[DONE]")));
    }
    assert_eq!(read_text("data: {\"token\":\"a\"}\n\ndata: {\"tok\n\n", true)["error"], "interrupted");
}

#[test]
fn other_content_is_named_within_a_bound() {
    for (event, kind) in [
        (r#"{"choices":[{"index":1,"delta":{"content":"Salad"}}]}"#, "choices"),
        (r#"{"choices":[{"delta":{"audio":{"data":"AA"}}}]}"#, "audio"),
        (r#"{"type":"response.output_item.done","item":{"type":"web_search_call"}}"#, "web_search_call"),
        (r#"{"type":"content_block_delta","delta":{"type":"citations_delta"}}"#, "citations"),
        (r#"{"candidates":[{"content":{"parts":[{"inlineData":{"data":"AA"}}]}}]}"#, "inlineData"),
        (r#"{"progress":1}"#, "unknown"),
    ] {
        assert_eq!(read(&format!("{event}\n{SOUP}\n[DONE]")), json!({ "text": "Soup", "skipped": [kind] }));
    }
    let delta: Value = (0..20).map(|n| (format!("{n}{}", "\u{1}".repeat(100)), 1)).collect();
    assert!(json_len(&read(&json!({ "choices": [{ "delta": delta }] }).to_string())) < 512);
}

#[test]
fn parallel_tool_calls_stay_apart() {
    let calls = |fragments: Value| {
        let event = json!({ "choices": [{ "delta": { "tool_calls": fragments }, "finish_reason": "stop" }] });
        read(&event.to_string())["toolCalls"].take()
    };
    let begin = |index, id| json!({ "index": index, "id": id, "function": { "name": "f" } });
    let more = json!({ "index": 0, "function": { "arguments": "[1]" } });
    let expected = json!([{ "id": "a", "name": "f", "arguments": "[1]" }, { "id": "b", "name": "f", "arguments": "{}" }]);
    assert_eq!(calls(json!([begin(0, "a"), begin(1, "b"), more])), expected);
    assert_eq!(calls(json!([begin(0, "a"), more, begin(0, "b")])), expected);

    let parts = json!([{ "functionCall": { "name": "f" }, "thoughtSignature": "s" }, { "functionCall": { "name": "f" } }]);
    let event = json!({ "candidates": [{ "content": { "parts": parts }, "finishReason": "STOP" }] });
    let expected = json!([
        { "id": "call_abababab_0", "name": "f", "arguments": "{}", "signature": "s" },
        { "id": "call_abababab_1", "name": "f", "arguments": "{}" },
    ]);
    assert_eq!(read(&event.to_string())["toolCalls"], expected);
}
