//! A join line: an [invitation](super::enrol) for several machines, which choose their own names and also receive the authority's key.
//!
//! Meta records each use like a separate invitation, so all nodes count the uses together. A withdrawal takes the remaining uses.
//!
//! ```text
//! rk1.  base64url of (versioned postcard of Terms | 32 bytes of seal | first 4 bytes of the BLAKE3 hash of both)
//! ```

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use roomkeeper_consensus::versioned;
use roomkeeper_meta::{CertificateOrder, MetaReply, Refusal};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_tls::{Authority, Issuer, new_key};
use roomkeeper_types::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::node::Shared;
use crate::server::certificates::timestamp;
use crate::server::enrol::{Answer, EnrolError, META_MAX, NO_ISSUER, SEAL_BYTES, ask_until_answered};
use crate::server::invitation_id;

/// Of the terms and of the request. Invitations have 1.
pub(super) const VERSION: u8 = 2;
/// The version of the request that withdraws a line.
pub(super) const WITHDRAWAL: u8 = 3;
/// Whom meta records for a withdrawn use. No [`Request::user`] has this length.
const WITHDRAWN: &[u8] = b"withdrawn";
const CHECKSUM_BYTES: usize = 4;

/// Permission for some machines to become nodes. Its text is a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct JoinLine {
    terms: Terms,
    seal: [u8; SEAL_BYTES],
}

#[derive(Clone, Serialize, Deserialize)]
struct Terms {
    address: String,
    uses: u8,
    until: Timestamp,
    id: [u8; 15],
    /// Fingerprint of the nodes' authority.
    authority: [u8; 32],
}

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    line: JoinLine,
    names: Vec<String>,
    public_key: Vec<u8>,
    /// Tells a retry from a replay. The public key cannot, because the node later shows it to everybody.
    secret: [u8; 32],
}

impl Request {
    /// Whom meta records for a use.
    fn user(&self) -> Vec<u8> {
        blake3::keyed_hash(&self.secret, &self.public_key).as_bytes().to_vec()
    }
}

/// What a machine receives for a join line. Certificates and keys are in PEM format.
#[derive(Serialize, Deserialize)]
pub struct Welcome {
    /// The machine's certificate.
    pub certificate: String,
    /// The authorities of the cluster's nodes.
    pub authorities: String,
    /// The private key of one of them.
    pub authority_key: String,
    /// Peer addresses of the nodes.
    pub peers: Vec<String>,
    /// [`Description::shared`](crate::Description::shared).
    pub shared: String,
}

impl fmt::Debug for Welcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Welcome").field("peers", &self.peers).finish_non_exhaustive()
    }
}

impl JoinLine {
    /// How its text begins.
    pub const PREFIX: &str = "rk1.";
    /// Lifetime of the certificates that it yields. Nodes renew them.
    pub const CERTIFICATE_LIFE: Duration = Duration::from_secs(365 * 24 * 3600);

    /// A line for `uses` machines, which ask the node at this peer address.
    #[must_use]
    pub fn new(address: String, uses: u8, until: SystemTime, authority: &Authority) -> Self {
        let until = timestamp(until);
        let id = invitation_id::draw(timestamp(SystemTime::now()));
        let terms = Terms { address, uses, until, id, authority: authority.fingerprint() };
        Self { seal: authority.seal(&versioned::encode(VERSION, &terms)), terms }
    }

    /// The peer address of the node that wrote it. Every node with the same authority's key accepts it.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.terms.address
    }

    /// When it expires.
    #[must_use]
    pub fn expires(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.terms.until.millis())
    }

    /// Whether this authority wrote it.
    #[must_use]
    pub fn is_from(&self, authority: &Authority) -> bool {
        authority.has_sealed(&versioned::encode(VERSION, &self.terms), self.seal)
    }

    /// Uses it once, at the node with this peer address. Returns the private key of the new certificate too.
    ///
    /// # Errors
    /// [`EnrolError`].
    pub async fn redeem(&self, address: &str, names: Vec<String>) -> Result<(String, Welcome), EnrolError> {
        let (key, public_key) = new_key()?;
        let request = Request { line: self.clone(), names, public_key, secret: rand::random() };
        let request = versioned::encode(VERSION, &request);
        match ask_until_answered(address, self.terms.authority, &request).await? {
            Answer::Welcome(welcome) => Ok((key, welcome)),
            _ => Err(EnrolError::unexpected(address)),
        }
    }

    /// Makes the cluster refuse it from now on, through the node with this peer address. Returns how many machines have used it.
    ///
    /// # Errors
    /// [`EnrolError`].
    pub async fn withdraw(&self, address: &str) -> Result<u8, EnrolError> {
        match ask_until_answered(address, self.terms.authority, &versioned::encode(WITHDRAWAL, self)).await? {
            Answer::Withdrawn { used } => Ok(used),
            _ => Err(EnrolError::unexpected(address)),
        }
    }
}

impl fmt::Display for JoinLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sealed = versioned::encode(VERSION, self);
        let bytes = [&sealed[..], &blake3::hash(&sealed).as_bytes()[..CHECKSUM_BYTES]].concat();
        write!(f, "{}{}", Self::PREFIX, BASE64_URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for JoinLine {
    type Err = EnrolError;

    /// The checksum keeps a mistyped line from being sent to a mistyped address.
    fn from_str(text: &str) -> Result<Self, EnrolError> {
        let read = || {
            let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.strip_prefix(Self::PREFIX)?).ok()?;
            let (sealed, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
            blake3::hash(sealed).as_bytes().starts_with(checksum).then_some(())?;
            versioned::decode(VERSION, sealed).ok()
        };
        read().ok_or(EnrolError::NoJoinLine)
    }
}

fn refused(why: &str) -> Answer {
    Answer::Refused(format!("{why}; `roomkeeper invite` on a node prints a new line"))
}

impl Shared {
    pub(super) async fn welcome(&self, request: Request, from: SocketAddr) -> Result<Answer, Answer> {
        let by = request.user();
        let Request { line, names, public_key, .. } = request;
        let issuer = self.check_line(&line)?;
        let description =
            self.description.read().clone().ok_or_else(|| Answer::Later("it is starting".to_owned()))?;
        // First, so that a name that no certificate can have costs no use.
        let valid_until = SystemTime::now() + JoinLine::CERTIFICATE_LIFE;
        let certificate = issuer.authority.certify(&names, valid_until, &public_key);
        let certificate = certificate.map_err(|error| Answer::Refused(error.to_string()))?;
        let deadline = Instant::now() + META_MAX;
        let uses = line.terms.uses;
        for number in 0..uses {
            if !self.take_use(&line.terms, number, &by, deadline).await? {
                continue;
            }
            let reason = format!(
                "{} used a join line ({} of {uses} uses) to become {}",
                from.ip(),
                number + 1,
                names.join(", ")
            );
            tracing::info!(reason, "the cluster's keys were handed to a new machine");
            self.events.record(Event::new(EventKind::Membership, reason));
            return Ok(Answer::Welcome(Welcome {
                certificate,
                authorities: issuer.trusted.clone(),
                authority_key: issuer.key.clone(),
                peers: self.meta.state().peers().into_iter().map(|(_, address)| address).collect(),
                shared: description.shared.clone(),
            }));
        }
        Err(refused("it is used up, or was withdrawn"))
    }

    /// Holding the line is permission enough, as its holder could also use it up.
    pub(super) async fn withdraw(&self, line: &JoinLine, from: SocketAddr) -> Result<Answer, Answer> {
        self.check_line(line)?;
        let deadline = Instant::now() + META_MAX;
        let uses = line.terms.uses;
        let mut used = 0;
        for number in 0..uses {
            used += u8::from(!self.take_use(&line.terms, number, WITHDRAWN, deadline).await?);
        }
        let reason = format!("{} withdrew a join line after {used} of {uses} uses", from.ip());
        self.events.record(Event::new(EventKind::Membership, reason));
        Ok(Answer::Withdrawn { used })
    }

    /// Returns the line's issuer if the line is genuine and still valid.
    fn check_line(&self, line: &JoinLine) -> Result<Arc<Issuer>, Answer> {
        let issuer = self.issuer().ok_or_else(|| Answer::Refused(NO_ISSUER.to_owned()))?;
        if !line.is_from(&issuer.authority) {
            return Err(refused(
                "it was not written with the key that this node has in cluster.authority_key",
            ));
        }
        if self.pings.clock().now() > line.terms.until {
            return Err(refused("it has expired"));
        }
        self.check_restore(&line.terms.id)?;
        Ok(issuer)
    }

    /// Records one of a line's uses, unless another user has it. Returns whether `by` has it, so a retry finds its own use again.
    async fn take_use(
        &self,
        terms: &Terms,
        number: u8,
        by: &[u8],
        deadline: Instant,
    ) -> Result<bool, Answer> {
        let mut invitation = [number; 16];
        invitation[1..].copy_from_slice(&terms.id);
        let known = self.published.certificates.borrow().clone();
        if let Some(user) = known.user_of(invitation) {
            return Ok(user == by);
        }
        let order = CertificateOrder::Redeem {
            invitation,
            by: by.to_vec(),
            until: terms.until,
            at: self.pings.clock().now(),
        };
        match self.apps.certify(order, deadline).await {
            Ok(MetaReply::Done) => Ok(true),
            Ok(MetaReply::Refused(Refusal::InvitationUsed)) => Ok(false),
            Ok(MetaReply::Refused(refusal)) => Err(Answer::Refused(refusal.to_string())),
            Ok(reply) => Err(Answer::Later(format!("meta answered {reply:?}"))),
            Err(error) => Err(Answer::Later(error.to_string())),
        }
    }
}
