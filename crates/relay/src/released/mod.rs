//! The carriers of the releases before format 4, which know no links: a WebSocket for each channel, and pooled HTTP/1.1 connections
//! for single requests. Only a cluster whose upgrade is not finished uses them.

mod pool;
mod socket;

pub(crate) use pool::Pool;
pub(crate) use socket::Socket;
