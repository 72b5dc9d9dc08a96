//! Why a model stopped, in one vocabulary for all providers.

use serde::Serialize;
use serde_json::Value;

use super::{Ending, short_name};
use crate::metrics::CallOutcome;

/// A result's `finishReason`.
#[derive(PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::outbox::calls) enum FinishReason {
    Stop,
    ToolCalls,
    Length,
    ContentFilter,
    Refusal,
    Error,
    /// The provider's word, in lower case.
    #[serde(untagged)]
    Other(String),
}

impl FinishReason {
    /// One table serves all providers, because gateways pass on the words of the model behind them.
    pub(super) fn parse(reason: &Value) -> Option<Self> {
        Some(match short_name(reason.as_str()?).to_ascii_lowercase().as_str() {
            "" | "null" | "finish_reason_unspecified" => return None,
            "stop" | "end_turn" | "stop_sequence" | "eos" | "eos_token" | "complete" => Self::Stop,
            "tool_calls" | "tool_use" | "function_call" => Self::ToolCalls,
            "length"
            | "max_tokens"
            | "max_output_tokens"
            | "model_length"
            | "model_context_window_exceeded" => Self::Length,
            "content_filter" | "safety" | "recitation" | "blocklist" | "prohibited_content" | "spii" => {
                Self::ContentFilter
            }
            "refusal" => Self::Refusal,
            "error" => Self::Error,
            other => Self::Other(other.to_owned()),
        })
    }

    /// Fails unless an answer that ends this way is whole. Released apps know both errors.
    pub(super) fn check(&self) -> Result<(), Ending> {
        match self {
            Self::Stop | Self::ToolCalls => Ok(()),
            Self::Length => Err(Ending::failed(CallOutcome::TooLarge, "the model reached its token limit")),
            Self::ContentFilter => Err(Ending::interrupted("the service's content filter cut the answer")),
            Self::Refusal => Err(Ending::interrupted("the model refused to answer")),
            Self::Error => Err(Ending::interrupted("the model stopped with an error")),
            Self::Other(reason) => Err(Ending::interrupted(format!("the model stopped with {reason}"))),
        }
    }
}
