//! The messages of the protocol, with the fields that we use. Others are ignored.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

/// Declares messages for both encodings. In JSON, `omit` names the function that finds the fields to leave out, `null` stands for a
/// default value, and `data` is inline.
macro_rules! messages {
    (omit = $omit:tt; $(
        #[$doc:meta]
        $name:ident $((data = $data:tt))? { $($field:ident: $type:ty = [$($proto:tt)*],)* }
    )*) => {$(
        #[$doc]
        #[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
        #[serde(default)]
        #[allow(missing_docs, reason = "named as in the protocol")]
        pub struct $name {
            $(
                #[prost($($proto)*)]
                #[serde(skip_serializing_if = $omit, deserialize_with = "or_default")]
                pub $field: $type,
            )*
            $(
                #[prost(bytes = "bytes", tag = $data)]
                #[serde(skip_serializing_if = "is_default", serialize_with = "write_inline", deserialize_with = "read_inline")]
                pub data: Bytes,
            )?
        }
    )*};
}

messages! {
    omit = "is_default";

    /// A client's command. It has one method, or none as a pong.
    Command {
        id: u32 = [uint32, tag = 1],
        connect: Option<ConnectRequest> = [message, optional, tag = 4],
        subscribe: Option<SubscribeRequest> = [message, optional, tag = 5],
        unsubscribe: Option<ChannelRequest> = [message, optional, tag = 6],
        publish: Option<PublishRequest> = [message, optional, tag = 7],
        presence: Option<ChannelRequest> = [message, optional, tag = 8],
        presence_stats: Option<ChannelRequest> = [message, optional, tag = 9],
        history: Option<HistoryRequest> = [message, optional, tag = 10],
        send: Option<Empty> = [message, optional, tag = 12],
        rpc: Option<RpcRequest> = [message, optional, tag = 13],
        refresh: Option<RefreshRequest> = [message, optional, tag = 14],
        sub_refresh: Option<SubRefreshRequest> = [message, optional, tag = 15],
    }

    /// A reply, a push, or a ping if it is empty.
    Reply {
        id: u32 = [uint32, tag = 1],
        error: Option<Error> = [message, optional, tag = 2],
        push: Option<Push> = [message, optional, tag = 4],
        connect: Option<ConnectResult> = [message, optional, tag = 5],
        subscribe: Option<SubscribeResult> = [message, optional, tag = 6],
        unsubscribe: Option<Empty> = [message, optional, tag = 7],
        publish: Option<Empty> = [message, optional, tag = 8],
        presence: Option<PresenceResult> = [message, optional, tag = 9],
        presence_stats: Option<PresenceStatsResult> = [message, optional, tag = 10],
        history: Option<HistoryResult> = [message, optional, tag = 11],
        rpc: Option<RpcResult> = [message, optional, tag = 13],
        refresh: Option<ConnectResult> = [message, optional, tag = 14],
        sub_refresh: Option<SubscribeResult> = [message, optional, tag = 15],
    }

    /// A message without fields, or whose fields do not matter here.
    Empty {}

    /// A failed command.
    Error {
        code: u32 = [uint32, tag = 1],
        message: String = [string, tag = 2],
        temporary: bool = [bool, tag = 3],
    }

    /// The first command. `subs` has the positions in server-side subscriptions.
    ConnectRequest {
        token: String = [string, tag = 1],
        subs: BTreeMap<String, SubscribeRequest> = [btree_map = "string, message", tag = 3],
    }

    /// The result of `connect`, and with its first four fields of `refresh`.
    ConnectResult {
        client: String = [string, tag = 1],
        version: String = [string, tag = 2],
        expires: bool = [bool, tag = 3],
        ttl: u32 = [uint32, tag = 4],
        subs: BTreeMap<String, SubscribeResult> = [btree_map = "string, message", tag = 6],
        ping: u32 = [uint32, tag = 7],
    }

    /// A new connection token.
    RefreshRequest {
        token: String = [string, tag = 1],
    }

    /// `tf` is a filter of tags.
    SubscribeRequest (data = 8) {
        channel: String = [string, tag = 1],
        token: String = [string, tag = 2],
        recover: bool = [bool, tag = 3],
        epoch: String = [string, tag = 6],
        offset: u64 = [uint64, tag = 7],
        join_leave: bool = [bool, tag = 11],
        tf: Option<Empty> = [message, optional, tag = 13],
        flag: i64 = [int64, tag = 14],
        r#type: u32 = [uint32, tag = 15],
    }

    /// The result of `subscribe`, and with its first two fields of `sub_refresh`.
    SubscribeResult {
        expires: bool = [bool, tag = 1],
        ttl: u32 = [uint32, tag = 2],
        recoverable: bool = [bool, tag = 3],
        epoch: String = [string, tag = 6],
        publications: Vec<Publication> = [message, repeated, tag = 7],
        recovered: bool = [bool, tag = 8],
        offset: u64 = [uint64, tag = 9],
        positioned: bool = [bool, tag = 10],
        was_recovering: bool = [bool, tag = 12],
    }

    /// A new subscription token.
    SubRefreshRequest {
        channel: String = [string, tag = 1],
        token: String = [string, tag = 2],
    }

    /// A command that only names a channel.
    ChannelRequest {
        channel: String = [string, tag = 1],
    }

    /// One message for a channel.
    PublishRequest (data = 2) {
        channel: String = [string, tag = 1],
    }

    /// `since` is exclusive. A `limit` of 0 asks only for the position, and a negative one for all.
    HistoryRequest {
        channel: String = [string, tag = 1],
        limit: i32 = [int32, tag = 7],
        since: Option<Position> = [message, optional, tag = 8],
        reverse: bool = [bool, tag = 9],
    }

    /// A position in a channel. Its `epoch` is our life, with its lineage.
    Position {
        offset: u64 = [uint64, tag = 1],
        epoch: String = [string, tag = 2],
    }

    /// A call of a method.
    RpcRequest (data = 1) {
        method: String = [string, tag = 2],
    }

    /// Its result.
    RpcResult (data = 1) {}

    /// An event of a channel.
    Push {
        channel: String = [string, tag = 2],
        r#pub: Option<Publication> = [message, optional, tag = 4],
        join: Option<MemberEvent> = [message, optional, tag = 5],
        leave: Option<MemberEvent> = [message, optional, tag = 6],
        unsubscribe: Option<Unsubscribe> = [message, optional, tag = 7],
        subscribe: Option<Subscribe> = [message, optional, tag = 9],
    }

    /// A message.
    Publication (data = 4) {
        info: Option<Info> = [message, optional, tag = 5],
        offset: u64 = [uint64, tag = 6],
        tags: BTreeMap<String, String> = [btree_map = "string, string", tag = 7],
        time: i64 = [int64, tag = 9],
    }

    /// A member has joined or left.
    MemberEvent {
        info: Option<Info> = [message, optional, tag = 1],
    }

    /// The server has ended a subscription.
    Unsubscribe {
        code: u32 = [uint32, tag = 2],
        reason: String = [string, tag = 3],
    }

    /// The server has begun a subscription.
    Subscribe (data = 7) {
        recoverable: bool = [bool, tag = 1],
        epoch: String = [string, tag = 4],
        offset: u64 = [uint64, tag = 5],
        positioned: bool = [bool, tag = 6],
    }
}

// The SDKs pass these fields to applications without supplying defaults.
messages! {
    omit = "never";

    /// Publications, and the channel's last position.
    HistoryResult {
        publications: Vec<Publication> = [message, repeated, tag = 1],
        epoch: String = [string, tag = 2],
        offset: u64 = [uint64, tag = 3],
    }

    /// The members, by client.
    PresenceResult {
        presence: BTreeMap<String, Info> = [btree_map = "string, message", tag = 1],
    }

    /// Their numbers.
    PresenceStatsResult {
        num_clients: u32 = [uint32, tag = 1],
        num_users: u32 = [uint32, tag = 2],
    }

    /// A sender or a member.
    Info {
        user: String = [string, tag = 1],
        client: String = [string, tag = 2],
    }
}

impl From<Push> for Reply {
    fn from(push: Push) -> Self {
        Self { push: Some(push), ..Self::default() }
    }
}

impl Reply {
    /// The reply to a command that has failed.
    pub fn failed(id: u32, error: impl Into<Error>) -> Self {
        Self { id, error: Some(error.into()), ..Self::default() }
    }
}

impl SubscribeRequest {
    /// Whether the client wants an error, instead of the latest position, if its own is not recoverable.
    #[must_use]
    pub fn insists_on_recovery(&self) -> bool {
        self.flag & 2 != 0
    }
}

/// About how many bytes a publication has besides its data, and a member's entry or event in all.
pub const OVERHEAD_BYTES: usize = 192;

impl Publication {
    /// About how many bytes it adds to a frame.
    #[must_use]
    pub fn size(&self) -> usize {
        self.data.len() + OVERHEAD_BYTES
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn never<T>(_: &T) -> bool {
    false
}

/// Reads the body of a request of the HTTP API.
pub(crate) fn read_body<'b, T: Deserialize<'b>>(body: &'b [u8]) -> Result<T, roomkeeper_protocol::Error> {
    serde_json::from_slice(body)
        .map_err(|error| roomkeeper_protocol::Error::bad_request(format!("body: {error}")))
}

pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

pub(crate) fn read_inline<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    <&RawValue>::deserialize(deserializer).map(|json| Bytes::copy_from_slice(json.get().as_bytes()))
}

fn write_inline<S: Serializer>(json: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    serde_json::from_slice::<&RawValue>(json).map_err(serde::ser::Error::custom)?.serialize(serializer)
}
