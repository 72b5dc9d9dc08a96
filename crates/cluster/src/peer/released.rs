//! Requests that only format 2 sends (`docs/upgrades.md`).

use crate::peer::message::{Answer, Request};

/// A node of format 2 asks the others whether they can read each of its features before it first uses one. They all can.
pub(crate) fn answer_probe(request: &Request) -> Option<Answer> {
    match request {
        Request::Reads => Some(Answer::Reads(16)),
        Request::ReadsSecrets | Request::ReadsRevocations | Request::ReadsCertificates => Some(Answer::Done),
        _ => None,
    }
}
