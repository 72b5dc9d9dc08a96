//! Authentication and authorization of clients.
//!
//! In reading order:
//!
//! - [`Action`], [`RoomPattern`], [`Scope`]: what a token grants.
//! - [`Role`]: what a token grants beside rooms, for those who run the cluster.
//! - [`Identity`]: who a client is, and [`Identity::allows`].
//! - [`Claims`]: what a token says.
//! - [`KeyId`], [`VerifyingKey`], [`SigningKey`]: keys, each for one algorithm.
//! - [`KeyRing`]: the keys that a cluster has added and retired.
//! - [`Provider`]: an OpenID Connect provider, with the rules that say what its tokens allow. [`Metadata`], [`PublishedKeys`]: what
//!   it publishes, which the caller fetches.
//! - [`Verifier`]: from a token to an identity.
//! - [`Peek`]: what a token says, for people.
//! - [`Vouching`]: from node to node, in the name of a client.
//! - [`SessionGrant`]: what the token of an app's session says.
//! - [`Ticket`], [`CentrifugeToken`]: the credentials of event streams and of Centrifuge's clients.
//! - [`LinkHolder`]: the tickets in links to files.
//! - [`Revocations`]: tokens that are taken back.
//! - [`Note`]: what the cluster says of a room's log, for anybody to check.
//!
//! Pure: no clock, no files, no randomness. The time is given with each call, and so is the seed of a new key.
//!
//! Fetching what providers publish is for others.

mod audience;
mod centrifuge;
mod claims;
mod dev_token;
mod file_ticket;
mod holder;
mod identity;
mod key;
mod key_id;
mod key_ring;
mod note;
mod pattern;
mod peek;
mod provider;
mod published;
mod revocation;
mod role;
mod rule;
mod scope;
mod session;
mod ticket;
mod verifier;
mod vouch;

pub use centrifuge::{CentrifugeToken, CentrifugoTokens};
pub use claims::Claims;
pub use dev_token::DevTokenHash;
pub use file_ticket::LinkHolder;
pub use holder::api_sender;
pub use identity::{Identity, RoomRange};
pub use key::{Algorithm, KeyError, KeyPair, SigningKey, VerifyingKey};
pub use key_id::{KeyId, KeyIdError};
pub use key_ring::{Fingerprint, KeyRing, RingError, RingKey};
pub use note::{Checkpoint, Note, NoteError, NoteKey, NoteSigner};
pub use pattern::{PatternError, RoomPattern};
pub use peek::Peek;
pub use provider::{Client, Provider, ProviderConfig, ProviderError, RuleVerdict};
pub use published::{Metadata, PublishedError, PublishedKeys};
pub use revocation::{Keeping, Revocation, RevocationError, Revocations, Standing, Subject, TokenRef};
pub use role::{Role, UnknownRole};
pub use roomkeeper_types::{Action, Actions};
pub use rule::{RuleConfig, Texts};
pub use scope::{Scope, ScopeActions, UnknownScopeAction};
pub use session::{Sealed, SessionGrant, SessionKey, SessionTokenError, is_session_token};
pub use ticket::Ticket;
pub use verifier::{Invalid, SameId, Unverified, Verifier};
pub use vouch::{Behalf, UnknownVoucher, Vouching};
