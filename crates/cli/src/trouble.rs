//! Error reporting: the message, a hint at the next step, and the exit code.

use std::fmt::Write;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue};
use roomkeeper_client::Error;
use roomkeeper_client::protocol::{Cause, ErrorCode};
use roomkeeper_meta::read_only::NOTICE;

use super::print;

/// Nothing to complain about.
pub const FINE: u8 = 0;
/// The answer is no: rooms differ from their logs, the cluster is degraded, the server refused.
pub const NO: u8 = 1;
/// There is no answer: wrong usage, or no cluster to talk to.
pub const NO_ANSWER: u8 = 2;

/// An invalid configuration. Unlike other errors, its text may span several lines.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub String);

/// The read-only mode refuses the command.
#[derive(Debug, thiserror::Error)]
#[error("{NOTICE}")]
pub struct ReadOnly;

fn is_read_only(error: &(dyn std::error::Error + 'static)) -> bool {
    error.is::<ReadOnly>() || error.downcast_ref().and_then(Error::server_cause) == Some(Cause::ReadOnly)
}

/// Prints an error with what to do about it, and chooses the exit code.
pub fn report(error: &anyhow::Error) -> ExitCode {
    print::error_lines(&explain(error));
    ExitCode::from(code(error))
}

/// Prints what is wrong with the arguments, or the help that they ask for. An argument may have been copied from somebody else.
pub fn report_usage(mut error: clap::Error) -> ExitCode {
    if !error.use_stderr() {
        error.exit();
    }
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(given)) = error.get(kind) {
            let shown = print::harmless(given);
            if shown != *given {
                // Tips repeat it.
                error.remove(ContextKind::Suggested);
                error.insert(kind, ContextValue::String(shown));
            }
        }
    }
    let mut text = error.render().to_string();
    if let Some(cause) = std::error::Error::source(&error).map(ToString::to_string) {
        text = text.replace(&cause, &print::harmless(&cause));
    }
    print::error_lines(&text);
    ExitCode::from(NO_ANSWER)
}

/// The exit code of an error.
pub fn code(error: &anyhow::Error) -> u8 {
    match error.downcast_ref::<Error>() {
        Some(Error::Server(_) | Error::Deleted | Error::Recreated | Error::Trimmed { .. }) => NO,
        _ if error.is::<ReadOnly>() => NO,
        _ => NO_ANSWER,
    }
}

/// The error and what to do next.
fn explain(error: &anyhow::Error) -> String {
    if let Some(depth) = error.chain().position(is_read_only) {
        let contexts = error.chain().take(depth).map(ToString::to_string);
        let parts: Vec<String> = contexts.chain([ReadOnly.to_string()]).collect();
        return print::harmless(&format!("error: {}", parts.join(": ")));
    }
    let mut text = format!("error: {error:#}");
    // Only errors of the configuration have lines of their own, and nobody else has a part in them.
    if !error.is::<ConfigError>() {
        text = print::harmless(&text);
    }
    if let Some(until) = error.downcast_ref().and_then(Error::restricted_until) {
        let millis = until.millis();
        text = text.replace(&millis.to_string(), &print::time(millis));
    }
    if let Some(next) = error.downcast_ref().and_then(next_step) {
        // Writing to a string cannot fail.
        let _ = write!(text, "\n{next}");
    }
    text
}

fn next_step(error: &Error) -> Option<&'static str> {
    match error {
        Error::Unreachable { url, .. } if url.starts_with("https://") => Some(
            "Is that node running? If it is down, run this command on another node, or add that one's URL to --url or to `urls` in \
             your profile.",
        ),
        Error::Unreachable { .. } => Some(
            "Is the cluster running? `roomkeeper dev` starts one here; --url or ROOMKEEPER_URL names another. On a node, \
             sudo uses its profile.",
        ),
        Error::Insecure { .. } => Some(
            "--ca FILE or ROOMKEEPER_CA names the CA of the nodes' certificates, if this system does not trust it. For nodes \
             without certificates, use http:// URLs.",
        ),
        Error::BadUrl { .. } => Some("Give the client URL of a node, such as --url http://127.0.0.1:7700"),
        Error::Deadline { last: Some(last), .. } => next_step(last),
        Error::Deadline { .. } | Error::Refused { status: 503, .. } => {
            Some("`roomkeeper status` shows which nodes and shards are unavailable.")
        }
        Error::Refused { .. } | Error::Unreadable { .. } => Some(
            "Is this a Roomkeeper node's client port (7700 by default)? Behind a proxy, the URL may need a path.",
        ),
        _ => next_step_after_refusal(error),
    }
}

fn next_step_after_refusal(error: &Error) -> Option<&'static str> {
    match error.server_cause() {
        Some(Cause::NoGrant | Cause::Restricted) => return None,
        Some(Cause::NoMessage) => {
            return Some("`roomkeeper room read ROOM --json` shows the ids of messages.");
        }
        Some(Cause::NoFile) => return Some("`roomkeeper room read ROOM` shows the ids of files."),
        Some(Cause::FileStorageUnavailable) => {
            return Some("The nodes cannot reach the bucket of `files.place`. Their logs have the reason.");
        }
        _ => {}
    }
    match error.code()? {
        ErrorCode::Unauthorized => Some(
            "Give a token with ROOMKEEPER_TOKEN or --token; `roomkeeper token create` makes one, `roomkeeper login` gets one \
             where the cluster has a provider, `roomkeeper token inspect` tells whether it is still valid.",
        ),
        ErrorCode::Forbidden => Some("`roomkeeper token inspect` shows what your token allows."),
        ErrorCode::NotFound => Some("`roomkeeper room list` lists the existing rooms."),
        ErrorCode::Unavailable | ErrorCode::Timeout => {
            Some("`roomkeeper status` shows which nodes and shards are unavailable.")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::protocol;
    use roomkeeper_client::types::Timestamp;

    use std::time::Duration;

    use super::*;

    fn refused() -> Error {
        let reason = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        Error::Unreachable { url: "http://127.0.0.1:7700".into(), reason: reason.into() }
    }

    #[test]
    fn unreachable_cluster_names_the_node_and_the_next_step() {
        let late = Error::Deadline { after: Duration::from_secs(3), last: Some(Box::new(refused())) };
        for error in [refused(), late] {
            let text = explain(&anyhow::Error::new(error));
            assert!(text.contains("cannot reach http://127.0.0.1:7700: connection refused"), "{text}");
            assert!(text.contains("roomkeeper dev"), "{text}");
        }
    }

    #[test]
    fn code_tells_a_no_from_no_answer() {
        let no = protocol::Error::new(ErrorCode::NotFound, "no such room");
        assert_eq!(code(&anyhow::Error::new(Error::Server(no)).context("reading")), NO);
        assert_eq!(code(&anyhow::Error::new(refused())), NO_ANSWER);
        assert_eq!(code(&anyhow::anyhow!("no such file")), NO_ANSWER);
    }

    #[test]
    fn every_refusal_of_a_read_only_cluster_has_one_text_and_one_code() {
        let of_node = protocol::Error::caused_by(Cause::ReadOnly, "read-only");
        for error in [anyhow::Error::new(Error::Server(of_node)), anyhow::Error::new(ReadOnly)] {
            let error = error.context("cannot restore a");
            assert_eq!((explain(&error), code(&error)), (format!("error: cannot restore a: {NOTICE}"), NO));
        }
    }

    fn restricted() -> Error {
        let error =
            protocol::Error::caused_by(Cause::Restricted, "restricted until 1800000000000 by a manager");
        protocol::Error { until: Some(Timestamp(1_800_000_000_000)), ..error }.into()
    }

    #[test]
    fn restricted_user_is_not_sent_to_the_token() {
        assert_eq!(next_step(&restricted()), None);
        let forbidden = protocol::Error::new(ErrorCode::Forbidden, "the token does not allow this");
        assert!(next_step(&forbidden.into()).unwrap().contains("token inspect"));
    }

    #[test]
    fn end_of_a_restriction_is_a_date() {
        let text = explain(&anyhow::Error::new(restricted()).context("publishing"));
        assert!(text.contains("restricted until 2027-01-15T08:00:00Z by a manager"), "{text}");
    }

    #[test]
    fn unreachable_node_of_an_installed_cluster_points_to_the_others() {
        let reason = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let error = Error::Unreachable { url: "https://a.test:7700".into(), reason: reason.into() };
        assert!(next_step(&error).unwrap().contains("another node"));
    }
}
