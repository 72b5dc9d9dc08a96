//! How a room's changes reach their readers. The owner runs this code for its rooms, and the client's node for its mirrors and lines.
//!
//! - [`fanout`] keeps each room's newest messages and events, and a [`subscription`] pulls them for one reader.
//! - [`visibility`] decides what that reader may see.
//! - [`views`] names what a client watches, and [`watches`] keeps the values that it has yet to get.
//! - [`mirror_wire`] and [`summaries`] are what the two sides tell each other.
//!
//! Absent here: connections, and the commands on a room.

pub mod fanout;
pub mod mirror_wire;
pub mod subscription;
pub mod summaries;
pub mod views;
pub mod visibility;
pub mod watches;
