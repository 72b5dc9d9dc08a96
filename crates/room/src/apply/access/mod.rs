//! Decides who may use a room, and applies changes of grants.

mod creator;
pub(crate) mod grants;
mod private_names;
pub(crate) mod rights;
