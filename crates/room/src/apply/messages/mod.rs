//! Applies what a publish can be besides a plain message: a hold, a refusal, an edit, a part of a stream, a reply or a reaction.

pub(crate) mod edits;
mod holds;
mod reaction_ranks;
mod reactions;
mod refusals;
mod relations;
pub(crate) mod streams;
