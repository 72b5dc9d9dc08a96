//! A server's certificate.

use std::fmt;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use roomkeeper_platform::text::duration_text;
use rustls::client::{ResolvesClientCert, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, NoClientAuth, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{InconsistentKeys, ServerConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsStream};
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use crate::failure::fault;
use crate::files::{File, Watched};
use crate::{FileError, KeyId, NodeCertificate, Stream, provider};

/// Operators are warned of a certificate that expires sooner than this: it should have been renewed by now. One with a short life must
/// also have less than a sixth of it left.
const EXPIRES_SOON: Duration = Duration::from_secs(7 * 24 * 3600);

/// A server's certificate and its private key. Cheap to clone.
#[derive(Clone)]
pub struct Certificate {
    shown: Arc<Watched<Shown>>,
    /// For clients that ask for another name, or for none.
    fallback: Option<Arc<Watched<Shown>>>,
    acceptor: TlsAcceptor,
}

pub(crate) struct Shown {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) id: KeyId,
    pub(crate) expires: SystemTime,
    /// How long it is valid in all.
    life: Duration,
}

impl Shown {
    /// Whether it is valid for this host name or IP address.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        let parsed = self.key.cert.first().and_then(|own| ParsedCertificate::try_from(own).ok());
        parsed
            .zip(ServerName::try_from(host).ok())
            .is_some_and(|(parsed, name)| verify_server_name(&parsed, &name).is_ok())
    }

    /// How long it is still valid.
    pub(crate) fn left(&self) -> Duration {
        self.expires.duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Whether less than a third of its life is left, so that it is time to renew it.
    pub(crate) fn is_due(&self) -> bool {
        self.left() < self.life / 3
    }

    /// Whether it should have been renewed by now.
    pub(crate) fn is_overdue(&self) -> bool {
        self.left() < EXPIRES_SOON.min(self.life / 6)
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Certificate").field(&self.shown).finish()
    }
}

impl Certificate {
    /// Reads a certificate, with those between it and its authority behind it, and its key, both in PEM format.
    ///
    /// # Errors
    /// One of the files cannot be read or used, or they do not belong together.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, FileError> {
        Self::new(Watched::read(vec![certificate.to_owned(), key.to_owned()], parse)?, None)
    }

    fn new(shown: Arc<Watched<Shown>>, fallback: Option<Arc<Watched<Shown>>>) -> Result<Self, FileError> {
        let resolver = ByName { shown: shown.clone(), fallback: fallback.clone() };
        let acceptor = TlsAcceptor::from(Arc::new(config(resolver, Arc::new(NoClientAuth))?));
        Ok(Self { shown, fallback, acceptor })
    }

    /// Shows this certificate only to clients that ask for one of its names, and the node's own to all others.
    ///
    /// # Errors
    /// TLS cannot be configured.
    pub fn with_fallback(self, own: &NodeCertificate) -> Result<Self, FileError> {
        Self::new(self.shown, Some(own.shown.clone()))
    }

    /// Whether some clients are shown the node's own certificate instead.
    #[must_use]
    pub fn has_fallback(&self) -> bool {
        self.fallback.is_some()
    }

    /// Whether it is valid for this host name or IP address.
    #[must_use]
    pub fn is_for(&self, host: &str) -> bool {
        self.shown.value().is_for(host)
    }

    /// Whether this client has asked for a name of this certificate, while the node's own address has the fallback. Such a client
    /// would not trust the nodes' addresses.
    #[must_use]
    pub fn is_public_name_of<S>(&self, stream: &Stream<S>) -> bool {
        let Stream::Encrypted(stream) = stream else { return false };
        let TlsStream::Server(stream) = stream.as_ref() else { return false };
        self.has_fallback() && stream.get_ref().1.server_name().is_some_and(|name| self.is_for(name))
    }

    /// The settings of a server that shows it, and checks clients so.
    pub(crate) fn config(&self, clients: Arc<dyn ClientCertVerifier>) -> Result<ServerConfig, FileError> {
        config(ByName { shown: self.shown.clone(), fallback: self.fallback.clone() }, clients)
    }

    /// The certificate and key that the files have now.
    pub(crate) fn key(&self) -> Arc<CertifiedKey> {
        self.shown.value().key.clone()
    }

    /// Reads the files again whenever they change. Connections that are open go on.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn follow(&self) {
        self.shown.follow();
    }

    /// When it expires.
    #[must_use]
    pub fn expires(&self) -> SystemTime {
        self.shown.value().expires
    }

    /// Whether it should have been renewed by now: less than a week and less than a sixth of its life are left.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.shown.value().is_overdue()
    }

    /// Whether its files have changed and cannot be used, so that the former certificate is still shown.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.shown.problem().is_some()
    }

    /// What is wrong with it, for operators.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        self.shown.complaint("clients do not connect")
    }

    /// Encrypts a connection that a client has begun.
    ///
    /// # Errors
    /// The client does not trust the certificate, speaks no TLS, or is gone.
    pub async fn accept<S>(&self, stream: S) -> io::Result<Stream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let stream = self.acceptor.accept(stream).await?;
        Ok(Stream::Encrypted(Box::new(TlsStream::Server(stream))))
    }
}

/// Chooses the certificate by the name that a client asks for. A client that connects to an IP address asks for none.
#[derive(Debug)]
struct ByName {
    shown: Arc<Watched<Shown>>,
    fallback: Option<Arc<Watched<Shown>>>,
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let shown = self.shown.value();
        let is_asked_for = || hello.server_name().is_some_and(|name| shown.is_for(name));
        match &self.fallback {
            Some(fallback) if !is_asked_for() => Some(fallback.value().key.clone()),
            _ => Some(shown.key.clone()),
        }
    }
}

fn config(resolver: ByName, clients: Arc<dyn ClientCertVerifier>) -> Result<ServerConfig, FileError> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| FileError(error.to_string()))?
        .with_client_cert_verifier(clients)
        .with_cert_resolver(Arc::new(resolver));
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

pub(crate) fn parse(files: &[File]) -> Result<Shown, FileError> {
    let [chain, key] = files else { return Err(FileError("expected two files".to_owned())) };
    let certificates = chain.certificates("a certificate")?;
    let own = &certificates[0];
    let damaged = || chain.wrong("the certificate is damaged: it is not valid X.509");
    let Range { start, end: expires } = validity(own).map_err(|_| damaged())?;
    let life = expires.duration_since(start).unwrap_or_default();
    let id = KeyId::of(own).ok_or_else(damaged)?;
    let private = provider().key_provider.load_private_key(key.private_key()?).map_err(|_| {
        key.wrong("this kind of key is not supported: use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519")
    })?;
    let certified = CertifiedKey::new(certificates, private);
    match certified.keys_match() {
        Ok(()) | Err(rustls::Error::InconsistentKeys(InconsistentKeys::Unknown)) => {
            Ok(Shown { key: Arc::new(certified), id, expires, life })
        }
        Err(rustls::Error::InconsistentKeys(_)) => {
            let has_key = |other: &CertificateDer<'static>| {
                CertifiedKey::new(vec![other.clone()], certified.key.clone()).keys_match().is_ok()
            };
            Err(match certified.cert.iter().position(has_key) {
                Some(index) => chain.wrong(format!(
                    "the chain is in the wrong order: certificate {} belongs to {}, and must be the first",
                    index + 1,
                    key.path.display()
                )),
                None => key.wrong(format!("is not the key of {}", chain.path.display())),
            })
        }
        Err(error) => Err(chain.wrong(format!("the certificate {}", fault(&error)))),
    }
}

impl Watched<Shown> {
    /// What is wrong with the certificate, for operators. `refusal`: what follows once it has expired.
    pub(crate) fn complaint(&self, refusal: &str) -> Option<String> {
        if let Some(problem) = self.problem() {
            return Some(format!(
                "the certificate has changed, but the previous one is still served: {problem}"
            ));
        }
        let (names, shown) = (self.names(), self.value());
        match shown.left() {
            Duration::ZERO => Some(format!("the certificate has expired, so {refusal}: renew {names}")),
            left if shown.is_overdue() => {
                let left = duration_text(left.as_secs_f64() * 1_000.0);
                Some(format!("the certificate expires in {left}: renew {names}"))
            }
            _ => None,
        }
    }
}

/// When a certificate in DER format expires.
///
/// # Errors
/// The certificate is invalid.
pub fn expiry(certificate: &[u8]) -> Result<SystemTime, String> {
    Ok(validity(certificate)?.end)
}

/// From when until when a certificate is valid.
pub(crate) fn validity(certificate: &[u8]) -> Result<Range<SystemTime>, String> {
    let (_, parsed) = parse_x509_certificate(certificate).map_err(|error| error.to_string())?;
    let time =
        |at: ASN1Time| UNIX_EPOCH + Duration::from_secs(u64::try_from(at.timestamp()).unwrap_or_default());
    let validity = parsed.validity();
    Ok(time(validity.not_before)..time(validity.not_after))
}

/// Shows the certificate that the files have now.
#[derive(Debug)]
pub(crate) struct Resolver(pub(crate) Arc<Watched<Shown>>);

impl ResolvesServerCert for Resolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.value().key.clone())
    }
}

impl ResolvesClientCert for Resolver {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.value().key.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
