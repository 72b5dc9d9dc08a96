//! Certificates of people: a server that asks for them learns who an operator is, and which role the authority has given it.
//!
//! The role is in the subject, as any authority can write it there: `CN=ann, OU=roomkeeper:operator`.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{DnType, ExtendedKeyUsagePurpose, KeyUsagePurpose};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, DistinguishedName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsStream};
use x509_parser::certificate::X509Certificate;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::parse_x509_pem;
use x509_parser::x509::AttributeTypeAndValue;

use crate::authority::{generate_key, params};
use crate::files::{File, Watched};
use crate::{Authority, AuthorityError, Certificate, FileError, Issued, Stream, provider, roots};

/// What a role's name has before it in a subject.
const ROLE: &str = "roomkeeper:";

/// What a certificate says of the person whom it is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    /// Its name (`CN`).
    pub name: String,
    /// Its role (`OU`, behind `roomkeeper:`).
    pub role: String,
    /// The certificate's serial number, in hexadecimal.
    pub serial: String,
    /// From when on the certificate is valid.
    pub since: SystemTime,
    /// Until when.
    pub until: SystemTime,
}

impl Person {
    /// `None`: the certificate is for a machine, or gives no role.
    fn of(certificate: &X509Certificate<'_>) -> Option<Self> {
        let text = |value: &AttributeTypeAndValue<'_>| value.as_str().ok().map(str::to_owned);
        let subject = certificate.subject();
        let role = |unit: &AttributeTypeAndValue<'_>| text(unit)?.strip_prefix(ROLE).map(str::to_owned);
        let time =
            |seconds: i64| UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or_default());
        let validity = certificate.validity();
        Some(Self {
            name: subject.iter_common_name().find_map(text)?,
            role: subject.iter_organizational_unit().find_map(role)?,
            serial: certificate.raw_serial_as_string(),
            since: time(validity.not_before.timestamp()),
            until: time(validity.not_after.timestamp()),
        })
    }

    /// The person whom a certificate in PEM format is for, if it is for one.
    ///
    /// # Errors
    /// The input is invalid.
    pub fn read(certificate: &str) -> Result<Option<Self>, AuthorityError> {
        let (_, pem) = parse_x509_pem(certificate.as_bytes()).map_err(|_| AuthorityError::NoCertificate)?;
        Ok(Self::of(&pem.parse_x509().map_err(|_| AuthorityError::NoCertificate)?))
    }
}

/// Whether a certificate is an operator's, and so no node's.
pub(crate) fn is_of_person(certificate: &CertificateDer<'_>) -> bool {
    parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| Person::of(&parsed).is_some())
}

impl<S> Stream<S> {
    /// The person at the other end, if a [`Reception`] has asked for its certificate.
    #[must_use]
    pub fn person(&self) -> Option<Person> {
        let Self::Encrypted(stream) = self else { return None };
        let certificate = stream.get_ref().1.peer_certificates()?.first()?;
        Person::of(&parse_x509_certificate(certificate).ok()?.1)
    }
}

impl Authority {
    /// Issues a certificate, valid until then, to a person with that role. It serves clients only.
    ///
    /// # Errors
    /// The name is invalid.
    pub fn issue_to(&self, name: &str, role: &str, until: SystemTime) -> Result<Issued, AuthorityError> {
        let key = generate_key()?;
        let mut params = params(&[], until)?;
        // It counts as the time of issue when certificates are revoked.
        params.not_before = SystemTime::now().min(until).into();
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationalUnitName, format!("{ROLE}{role}"));
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(Issued { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

/// A server that also asks clients for a certificate. Those without one are served too.
#[derive(Clone)]
pub struct Reception {
    authorities: Arc<Watched<Arc<dyn ClientCertVerifier>>>,
    acceptor: TlsAcceptor,
}

impl std::fmt::Debug for Reception {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Reception").field(&self.authorities).finish()
    }
}

impl Reception {
    /// Shows this certificate, and believes people whom the authorities in that PEM file vouch for.
    ///
    /// # Errors
    /// The file cannot be read, or has no certificate.
    pub fn new(certificate: &Certificate, authorities: &Path) -> Result<Self, FileError> {
        let authorities = Watched::read(vec![authorities.to_owned()], parse)?;
        let mut config = certificate.config(Arc::new(Current(authorities.clone())))?;
        // A session that is resumed would not be checked again.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Self { authorities, acceptor: TlsAcceptor::from(Arc::new(config)) })
    }

    /// Reads the authorities again whenever their file changes.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn follow(&self) {
        self.authorities.follow();
    }

    /// Why the authorities that are in the file now are not used, if they are not.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        let problem = self.authorities.problem()?;
        Some(format!(
            "the authorities of operators have changed, but the previous ones are still in use: {problem}"
        ))
    }

    /// Encrypts a connection that a client has begun.
    ///
    /// # Errors
    /// As [`Certificate::accept`], or the client's certificate is not valid.
    pub async fn accept<S>(&self, stream: S) -> io::Result<Stream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let stream = self.acceptor.accept(stream).await?;
        Ok(Stream::Encrypted(Box::new(TlsStream::Server(stream))))
    }
}

impl Certificate {
    /// Has a client show it to servers that ask.
    pub fn present(&self, client: &mut ClientConfig) {
        client.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(self.key()));
    }
}

fn parse(files: &[File]) -> Result<Arc<dyn ClientCertVerifier>, FileError> {
    let [file] = files else { return Err(FileError("expected one file".to_owned())) };
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots::read_roots(file)?), provider());
    verifier.allow_unauthenticated().build().map_err(|error| file.wrong(error))
}

/// Checks clients by the authorities that the file has now.
#[derive(Debug)]
struct Current(Arc<Watched<Arc<dyn ClientCertVerifier>>>);

impl ClientCertVerifier for Current {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.0.value().verify_client_cert(certificate, intermediates, now)
    }

    signatures!();
}
