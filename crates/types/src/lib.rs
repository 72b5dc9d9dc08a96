//! Ids and positions of Roomkeeper as newtypes.
//!
//! Two planes, and no arithmetic between them: the consensus plane counts in [`Epoch`] and [`LogIndex`]
//! per shard, the room plane in [`Offset`] per room.

mod access;
mod action;
mod alias;
mod app;
mod attributes;
mod conversation;
mod direct;
mod files;
mod grant_start;
mod ids;
pub mod json;
mod lineage;
mod name;
mod options;
mod page;
mod position;
mod reserved;
mod text;
mod token;
mod transfer;
mod unread;

pub use access::{Access, Since};
pub use action::{Action, Actions, UnknownAction};
pub use app::{
    AppCode, AppLimitError, AppLimits, AppLine, AppName, AppNameError, AppRelease, AppVersion, Apps, Handled,
    RefusalCause, RemovedApps, RowWrite, Tell, Via,
};
pub use attributes::{Attributes, ItemKind, ItemRole, StreamStep};
pub use conversation::{
    MEMBERS_MAX, MENTIONS_MAX, META_BYTES_MAX, Member, Mentions, NotifyLevel, NotifySetting,
    SMALL_ROOM_GRANTS, thread_consumer,
};
pub use direct::DirectMeta;
pub use files::{Attachment, FILES_MAX, LINKS_MAX, MEDIA_TYPE_DEFAULT, THUMBNAIL_BYTES_MAX, clean_file_name};
pub use grant_start::{GrantStart, Origin, RestoredLog};
pub use ids::{ClusterId, FileId, LifeId, MessageId, NodeId, ParseIdError, ReplicaId, ShardCount, ShardId};
pub use lineage::{Ancestor, LINEAGE_MAX, Life, Lineage};
pub use name::{ConsumerId, NameError, RoomName, UserId};
pub use options::OptionsChange;
pub use page::{Direction, Only, Progress, Start};
pub use position::{Epoch, LogIndex, LogPosition, Offset, Timestamp};
pub use reserved::ReservedName;
pub use token::Token;
pub use transfer::{Transfer, TransferObstacle, TransferPhase};
pub use unread::{DirectAnswer, ReadMark, UnreadCounts, UnreadThread};

/// A map with a quick hash, for the path of each message. Only for keys that nodes choose: a client could make its own keys collide.
pub type IdMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;
