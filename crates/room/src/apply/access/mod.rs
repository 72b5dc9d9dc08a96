//! Decides who may use a room, and applies changes of grants.

pub(crate) mod blocks;
mod creator;
pub(crate) mod grants;
mod membership;
pub(crate) mod pairs;
mod private_names;
pub(crate) mod rights;
