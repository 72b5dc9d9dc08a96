//! Rust client of Roomkeeper.
//!
//! A [`Client`] knows a list of seed URLs. Its [`Room`]s share one WebSocket by default, wherever their owners are:
//! the client comes back after a failover, publishes again what was not answered (with
//! the same ids, in the same order) and resumes its [`Subscription`] at the next offset, so that a caller
//! sees every message once and in order, or an error that says why not.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use futures::StreamExt;
//! use roomkeeper_client::{Client, ClientConfig, Event, message};
//! use roomkeeper_client::protocol::{Data, From};
//!
//! let client = Client::new(ClientConfig::new(["http://127.0.0.1:7700"]))?;
//! let room = client.room("general".parse()?);
//! let mut subscription = room.subscribe(From::Latest).await?;
//! room.publish(vec![message(Data::json_string("hello"))]).await?;
//! if let Some(Event::Items(items)) = subscription.next().await.transpose()? {
//!     println!("{} at {}", items[0].id, items[0].offset);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`Room::subscribe`] has an example of a consumer with a durable cursor, [`TokenSource`] of tokens.
//!
//! What must not get lost goes through an [`Outbox`]: messages are on disk before they are sent, and are delivered once and in
//! order, also after days without a network. [`Outbox::window`] shows a chat with its unsent messages, and a [`Timeline`] a room's log.
//!
//! [`Room::page`] reads messages as people see them: the newest, around a message, at a time or of a thread. A [`Window`] keeps them
//! current, and [`Client::inbox`] the list of a user's rooms. [`Draft::stream`] begins a message that grows.
//!
//! [`Room::watch`] follows a view of the room's app.
//!
//! A [`Draft`] is a message, an edit or a redaction. Timelines apply edits and redactions; [`Room::subscribe`] delivers them as
//! [`LogItem`]s. [`NewRoom::granted`] makes a private room, [`Client::grant`] admits users to it, and [`Client::rooms`] lists a
//! user's rooms.
//!
//! [`Room::create_if_missing`] makes a conversation with its title and members, and [`Draft::mentioning`] addresses users.
//! [`Client::notify`] mutes a room, [`Client::unread`] counts badges, and [`Client::search`] finds messages.
//!
//! [`Room::publish_with_files`] attaches files to a message. [`Client::download`] and [`Client::links`] read them.
//!
//! A client's rooms share a socket, unless its [`Route`] leads each to its owner.

// `session` is the protocol's state, without a socket or a clock. `feed` is a subscription's state: its credit, its position (`resume`)
// and the room's presence (`roster`). `driver` is the task that connects a session and performs its effects, also on a shared socket.
// `dial` opens sockets and follows redirects, and `silence` detects servers that have stopped answering. `outbox` and
// `copy` are built on rooms, and `timeline` and `window` are views of a copy.

mod calls;
mod client;
mod cluster;
mod connection;
mod conversation;
mod dial;
mod driver;
mod error;
mod feed;
mod files;
mod grants;
mod handle;
mod heartbeat;
mod inbox;
mod item;
mod link;
mod list;
mod manage;
mod model;
mod outbox;
mod page;
mod proofs;
pub mod protocol;
mod proxy;
mod publish;
mod rest;
mod resume;
mod retry;
mod room;
mod roster;
mod search;
mod session;
mod silence;
mod subscription;
mod summary;
mod timeline;
mod token;
mod transfer;
mod view;
mod window;

pub use client::{Client, ClientConfig, Counts, Metrics, Route};
pub use connection::{Connection, ConnectionState};
pub use conversation::{Badges, Description};
pub use error::Error;
pub use files::{Download, FileLinks, NewFile};
pub use grants::{NewGrant, NewRoom, Notice};
pub use inbox::Inbox;
pub use item::{Draft, LogItem, LogPage, message};
pub use list::{ListedRoom, RoomPage};
pub use model::{
    ClusterMap, GapKind, LocalCopy, NodeEntry, NodeLoad, NodeReport, NodeState, NodeVersion, ReplicaEntry,
    ReplicaLag, RoomInfo, ShardEntry, ShardMove, ShardUsage, Survival, SurvivalGap,
};
pub use outbox::copy::{Gap, GapReason, Restored, TimelineStatus};
pub use outbox::{Delivery, Outbox, OutboxView, Receipt, StorageError, Unsent};
pub use page::{CurrentMessage, MessagePage, PageQuery};
pub use proofs::Proven;
#[doc(hidden)]
pub use proxy::http_builder;
pub use room::{PublishTicket, Room};
pub use search::{Hit, Search, SearchQuery};
pub use subscription::{Event, Presence, SubscribeOptions, Subscription};
pub use summary::{Summary, SummaryQuery, SummarySnapshot};
pub use timeline::{Entry, Line, Message, MessageLine, Timeline, TimelineSnapshot, TimelineView};
pub use token::TokenSource;
pub use transfer::{GrantSource, Imported};
pub use view::{ViewSnapshot, ViewStatus};
pub use window::{Window, WindowSnapshot};

#[doc(inline)]
pub use roomkeeper_protocol::{Badge, GrantEntry as Grant, ReactionTotal};

/// Which authorities are trusted, and why a file of theirs cannot be used.
pub use roomkeeper_tls::{FileError, Roots};

/// Ids, names and positions.
#[doc(inline)]
pub use roomkeeper_types as types;
