//! The protocol's types that the client's methods take and return.
//!
//! A release can add fields and variants to them. Build the structs with a constructor or `..Default::default()`, and end patterns with
//! `..` or `_`.

#[doc(inline)]
pub use roomkeeper_protocol::{
    Cause, CloseCode, Codec, CreateOk, Data, Error, ErrorCode, From, HelloLimits, HelloOk, HoldOk, Isolation,
    JoinOk, Limits, Member, OwnerHint, Placement, PublishOk, RefusedItem, RoomOptions, Rooms, SizeLimit,
    admin,
};
