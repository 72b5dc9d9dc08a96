//! The one way to add a route to the admin port: a [`Route`] declares who may use it, and [`Routes`] pairs it with its handler.
//!
//! Absent here: authenticating operators, enforcing the declarations, and the audit log (gateway).

mod response;
mod route;

pub use response::{Continuation, Note, Refused, require_role};
pub use route::{Method, Route, Routes};
