//! Applies the commands that describe a room and change its users' settings.

pub(crate) mod description;
pub(crate) mod notify;
pub(crate) mod restrictions;
