//! Issues a certificate to an invited machine, and renews the certificates of nodes.
//!
//! An operator [writes](Invitation::seal) it an invitation, where the key of the nodes' authority is. The machine makes a key, checks the
//! node that the invitation names by the authority's fingerprint, and hands it both. That node has the authority's key too: it issues a
//! certificate for the names in the invitation, once, as meta remembers which were used.
//!
//! A node that wants a new certificate says nothing: it shows the one that it has, and gets one with the same names and the same key. So it
//! has one file to replace, and when the node is removed, all of its certificates are refused by their key.
//!
//! A [join line](super::join_line) uses the same connection, with requests of other versions.
//!
//! ```text
//! invitation:  base64url of (versioned postcard of Invitation | 32 bytes of seal)
//! each way:    length u32, big-endian | versioned postcard of Request or Answer
//! ```

use std::convert::identity;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use roomkeeper_consensus::versioned;
use roomkeeper_meta::{CertificateOrder, Certificates, MetaReply};
use roomkeeper_net::Connection;
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_tls::{
    Authority, Issued, Issuer, KeyId, NodeCertificate, Protocol, connect_to_enrol, expiry, explain, names_in,
    new_key,
};
use roomkeeper_types::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use crate::backoff::PATIENT_BACKOFF;
use crate::node::Shared;
use crate::server::certificates::timestamp;
use crate::server::{invitation_id, join_line};

const VERSION: u8 = 1;
pub(super) const SEAL_BYTES: usize = 32;
/// Longest message, which has an invitation or some certificates.
const MESSAGE_MAX: u32 = 256 << 10;
/// Longest wait for meta. The connection is unauthenticated, and closed soon after.
pub(super) const META_MAX: Duration = Duration::from_secs(4);
/// Longest wait for one answer, and for a certificate.
const ANSWER_MAX: Duration = Duration::from_secs(6);
const TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const NO_ISSUER: &str = "this node issues no certificates (cluster.authority_key)";
/// Longest wait for meta's log to bring what the node that asks knows already.
const LAG_MAX: Duration = Duration::from_secs(1);

/// Permission for a new machine to get one certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// Peer address of the node that issues it, `host:port`.
    address: String,
    /// The names and IP addresses that it is for.
    names: Vec<String>,
    /// Days for which it is valid.
    days: u32,
    /// The invitation is of no use after that.
    until: Timestamp,
    id: [u8; 16],
    /// Fingerprint of the nodes' authority.
    authority: [u8; 32],
}

/// No certificate was issued.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    /// Text that is no invitation.
    #[error("this is not an invitation: copy the whole line that `roomkeeper cert invite` has printed")]
    NoInvitation,
    /// Text that is no join line, or was changed.
    #[error(
        "the join line is incomplete or mistyped: copy all that `roomkeeper init` or `roomkeeper invite` printed"
    )]
    NoJoinLine,
    /// A later attempt with the same invitation may succeed.
    #[error("{address} issues no certificate now: {why}")]
    Unavailable {
        /// Whom the invitation names.
        address: String,
        /// What the last attempt met.
        why: String,
    },
    /// No later attempt will succeed.
    #[error("{address} refused the invitation: {why}")]
    Refused {
        /// Whom the invitation names.
        address: String,
        /// Why.
        why: String,
    },
    /// No key can be made.
    #[error(transparent)]
    Key(#[from] roomkeeper_tls::AuthorityError),
}

impl EnrolError {
    pub(super) fn unexpected(address: &str) -> Self {
        Self::Unavailable { address: address.to_owned(), why: "it sent an unexpected answer".to_owned() }
    }
}

/// What an invitation was good for.
#[derive(Debug, Clone)]
pub struct Enrolled {
    /// What the certificate is for.
    pub names: Vec<String>,
    /// The certificate and its key.
    pub issued: Issued,
    /// The authorities of the cluster's nodes, in PEM format.
    pub authorities: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct Request {
    /// The invitation as it was written, without base64.
    invitation: Vec<u8>,
    /// What the certificate is to certify; the private half stays on the machine.
    public_key: Vec<u8>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Answer {
    Issued {
        certificate: String,
        authorities: String,
    },
    /// Ask again.
    Later(String),
    /// Asking again is of no use.
    Refused(String),
    Welcome(join_line::Welcome),
    /// A join line admits no further machine. This many have used it.
    Withdrawn {
        used: u8,
    },
}

impl Invitation {
    /// For a certificate with these names, issued by the node at that peer address until then.
    #[must_use]
    pub fn new(address: String, names: Vec<String>, days: u32, until: SystemTime) -> Self {
        let id = invitation_id::draw(timestamp(SystemTime::now()));
        Self { address, names, days, until: timestamp(until), id, authority: [0; 32] }
    }

    /// The invitation as text, which only those who have the authority's key can write.
    #[must_use]
    pub fn seal(mut self, authority: &Authority) -> String {
        self.authority = authority.fingerprint();
        let text = versioned::encode(VERSION, &self);
        BASE64_URL_SAFE_NO_PAD.encode([&text[..], &authority.seal(&text)].concat())
    }

    /// Its parts: what it says, that as it was written, and the seal.
    fn read(bytes: &[u8]) -> Option<(Self, &[u8], [u8; SEAL_BYTES])> {
        let (text, seal) = bytes.split_last_chunk()?;
        Some((versioned::decode(VERSION, text).ok()?, text, *seal))
    }
}

/// Gets the certificate that an invitation is for. If the answer is lost, the same invitation can be used by this call only.
///
/// # Errors
/// [`EnrolError`].
pub async fn accept_invitation(invitation: &str) -> Result<Enrolled, EnrolError> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(invitation.trim()).map_err(|_| EnrolError::NoInvitation)?;
    let (Invitation { address, names, authority, .. }, ..) =
        Invitation::read(&bytes).ok_or(EnrolError::NoInvitation)?;
    let (key, public_key) = new_key()?;
    let request = versioned::encode(VERSION, &Request { invitation: bytes, public_key });
    match ask_until_answered(&address, authority, &request).await? {
        Answer::Issued { certificate, authorities } => {
            Ok(Enrolled { names, issued: Issued { certificate, key }, authorities })
        }
        _ => Err(EnrolError::unexpected(&address)),
    }
}

/// Repeats an encoded request until the node grants or refuses it, for [`TIMEOUT`] at most.
pub(super) async fn ask_until_answered(
    address: &str,
    authority: [u8; 32],
    request: &[u8],
) -> Result<Answer, EnrolError> {
    let begun = Instant::now();
    let mut backoff = PATIENT_BACKOFF;
    loop {
        let asked = timeout(ANSWER_MAX, ask(address, authority, request)).await;
        let address = address.to_owned();
        let why = match asked.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(Answer::Refused(why)) => return Err(EnrolError::Refused { address, why }),
            Ok(Answer::Later(why)) => why,
            Ok(granted) => return Ok(granted),
            Err(error) => match explain(&error, "that of the invitation") {
                // Another cluster or another service answers there.
                Some(why) => return Err(EnrolError::Unavailable { address, why }),
                None => error.to_string(),
            },
        };
        if begun.elapsed() > TIMEOUT {
            return Err(EnrolError::Unavailable { address, why });
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

async fn ask(address: &str, authority: [u8; 32], request: &[u8]) -> io::Result<Answer> {
    let tcp = TcpStream::connect(address).await?;
    let mut stream = connect_to_enrol(address, tcp, authority).await?;
    write(&mut stream, request).await?;
    decode(VERSION, &read(&mut stream).await?)
}

/// Answers a machine that wants a certificate, or a node that shows the one that it wants renewed.
pub(crate) async fn issue(node: &Shared, mut connection: Connection, from: SocketAddr) -> io::Result<()> {
    let shown = connection.certificate().map(<[u8]>::to_vec);
    let answer = match shown.zip(connection.key()) {
        Some((certificate, key)) => node.renew(&certificate, key).await,
        None => {
            let request = read(&mut connection).await?;
            let answer = match request.first() {
                Some(&join_line::VERSION) => {
                    node.welcome(decode(join_line::VERSION, &request)?, from).await.unwrap_or_else(identity)
                }
                Some(&join_line::WITHDRAWAL) => node
                    .withdraw(&decode(join_line::WITHDRAWAL, &request)?, from)
                    .await
                    .unwrap_or_else(identity),
                _ => node.enrol(&decode(VERSION, &request)?, from).await,
            };
            if let Answer::Refused(why) | Answer::Later(why) = &answer {
                tracing::warn!(%from, why, "no certificate is issued");
            }
            answer
        }
    };
    write(&mut connection, &versioned::encode(VERSION, &answer)).await?;
    connection.shutdown().await
}

async fn ask_to_renew(address: &str, certificate: &NodeCertificate) -> io::Result<Answer> {
    let tcp = TcpStream::connect(address).await?;
    decode(VERSION, &read(&mut certificate.connect(address, tcp, Protocol::Renew).await?).await?)
}

impl Shared {
    /// Has this node's certificate renewed by a node that has the key of its authority, which may be this one, and replaces its file. Does
    /// nothing if there is no such node, or if the file is not this node's to replace.
    ///
    /// # Errors
    /// Why a node that could renew it has not, or why the new one was not stored.
    pub(crate) async fn renew_own(&self, own: &NodeCertificate) -> Result<(), String> {
        let file = own.clone();
        let checked =
            spawn_blocking(move || file.check_replaceable()).await.map_err(|error| error.to_string())?;
        if let Err(error) = checked {
            tracing::debug!(%error, "the certificate is left to operators");
            return Ok(());
        }
        let (me, mut failure) = (self.identity.node, None);
        for node in [me].into_iter().chain(self.meta.other_nodes()) {
            let answer = if node == me {
                self.renew(&own.certificate(), own.key()).await
            } else {
                let Some(address) = self.contacts.address(node) else { continue };
                match timeout(ANSWER_MAX, ask_to_renew(&address, own)).await {
                    Ok(Ok(answer)) => answer,
                    // Whether it could have renewed it is not known. If nobody can, operators hear of it before the certificate expires.
                    failed => {
                        tracing::debug!(%node, ?failed, "a node was not asked to renew the certificate");
                        continue;
                    }
                }
            };
            match answer {
                Answer::Issued { certificate, .. } => {
                    let own = own.clone();
                    let stored = spawn_blocking(move || own.replace(&certificate)).await;
                    return stored.map_err(|error| error.to_string())?.map_err(|error| error.to_string());
                }
                Answer::Later(why) => failure = Some(format!("{node} says: {why}")),
                Answer::Welcome(_) | Answer::Withdrawn { .. } => {
                    failure = Some(format!("{node} sent an unexpected answer"))
                }
                // Most nodes issue no certificates.
                Answer::Refused(why) => tracing::debug!(%node, why, "a node does not renew the certificate"),
            }
        }
        failure.map_or(Ok(()), Err)
    }

    pub(super) fn issuer(&self) -> Option<Arc<Issuer>> {
        self.connections.credentials().certificate.as_ref()?.issuer()
    }

    /// Refuses an invitation or join line from before a restore: the backup may lack its uses, or its withdrawal.
    pub(super) fn check_restore(&self, id: &[u8]) -> Result<(), Answer> {
        let known = self.published.certificates.borrow();
        // Every node shows its certificate to meta, so this replica has not caught up.
        if **known == Certificates::default() {
            return Err(Answer::Later("it is starting".to_owned()));
        }
        if known.predates_restore(invitation_id::written_at(id)) {
            return Err(Answer::Refused(
                "it was written before the cluster was restored, and may be used up: write a new one"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    /// Renews the certificate of a node, which has proven to have its key.
    async fn renew(&self, certificate: &[u8], KeyId(key): KeyId) -> Answer {
        let Some(issuer) = self.issuer() else { return Answer::Refused(NO_ISSUER.to_owned()) };
        if self.pings.clock().is_wrong() {
            return Answer::Later(
                "its clock is wrong, and the certificate would not be valid now".to_owned(),
            );
        }
        if self.pings.clock().unconfirmed_jump().is_some() {
            return Answer::Later(
                "its clock has jumped ahead, and no other node confirms the time".to_owned(),
            );
        }
        let renewed = match issuer.authority.renew(certificate) {
            Ok(Some(renewed)) => renewed,
            Ok(None) => {
                return Answer::Refused("another authority has issued it, or it has expired".to_owned());
            }
            Err(error) => return Answer::Later(error.to_string()),
        };
        // Only certificates of current nodes are renewed. So a stolen one expires once its node is removed.
        let Ok(until) = expiry(certificate) else { return Answer::Refused("it is unreadable".to_owned()) };
        let mut known = self.published.certificates.subscribe();
        let is_used = known.wait_for(|known| known.has_shown(key, timestamp(until)));
        if !matches!(timeout(LAG_MAX, is_used).await, Ok(Ok(_))) {
            return Answer::Later("no node of the cluster is known to have this certificate".to_owned());
        }
        let names = names_in(&renewed).unwrap_or_default().join(", ");
        let reason = format!("the certificate for {names} was renewed");
        self.events.record(Event::new(EventKind::Membership, reason));
        Answer::Issued { certificate: renewed, authorities: issuer.trusted.clone() }
    }

    async fn enrol(&self, request: &Request, from: SocketAddr) -> Answer {
        let refused = |why: &str| Answer::Refused(why.to_owned());
        let Some(issuer) = self.issuer() else { return refused(NO_ISSUER) };
        let Some((invitation, text, seal)) = Invitation::read(&request.invitation) else {
            return refused("it is unreadable");
        };
        if !issuer.authority.has_sealed(text, seal) {
            return refused("it was not written with the key that this node has in cluster.authority_key");
        }
        let (now, until) = (self.pings.clock().now(), invitation.until);
        if now > until {
            return refused("it has expired: `roomkeeper cert invite` writes another one");
        }
        if let Err(answer) = self.check_restore(&invitation.id) {
            return answer;
        }
        let order = CertificateOrder::Redeem {
            invitation: invitation.id,
            by: request.public_key.clone(),
            until,
            at: now,
        };
        match self.apps.certify(order, Instant::now() + META_MAX).await {
            Ok(MetaReply::Done) => {}
            Ok(MetaReply::Refused(refusal)) => return Answer::Refused(refusal.to_string()),
            Ok(reply) => return Answer::Later(format!("meta answered {reply:?}")),
            Err(error) => return Answer::Later(error.to_string()),
        }
        let until = SystemTime::now() + Duration::from_secs(24 * 3600) * invitation.days;
        match issuer.authority.certify(&invitation.names, until, &request.public_key) {
            Ok(certificate) => {
                let reason = format!(
                    "a certificate for {} was issued to {}, by invitation",
                    invitation.names.join(", "),
                    from.ip()
                );
                self.events.record(Event::new(EventKind::Membership, reason));
                Answer::Issued { certificate, authorities: issuer.trusted.clone() }
            }
            Err(error) => Answer::Refused(error.to_string()),
        }
    }
}

async fn write(to: &mut (impl AsyncWrite + Unpin), body: &[u8]) -> io::Result<()> {
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    to.write_all(&[&length.to_be_bytes(), body].concat()).await?;
    to.flush().await
}

async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    if length > MESSAGE_MAX {
        return Err(io::Error::other("the message is too long"));
    }
    let mut body = vec![0; length as usize];
    from.read_exact(&mut body).await?;
    Ok(body)
}

fn decode<T: DeserializeOwned>(version: u8, body: &[u8]) -> io::Result<T> {
    versioned::decode(version, body).map_err(io::Error::other)
}
