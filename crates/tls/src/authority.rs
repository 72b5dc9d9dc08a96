//! A small certificate authority, for clusters that have no other one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo,
};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::parse_x509_pem;

use crate::certificate::validity;
use crate::provider;

/// Clocks of the machines that check a certificate may be this far behind.
const CLOCKS_DIFFER: Duration = Duration::from_secs(3600);
/// Sets the key of seals apart from everything else that the authority's key is used for.
const SEAL_CONTEXT: &str = "roomkeeper 2026-12-20 seals of an authority";

/// An authority that issues certificates to nodes.
pub struct Authority {
    pub(crate) issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
    seal_key: [u8; 32],
}

/// A certificate and its private key, in PEM format.
#[derive(Debug, Clone)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// No certificate was made.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// A name that no certificate can have, or an invalid key or certificate.
    #[error("{}", in_words(.0))]
    Wrong(rcgen::Error),
    /// The certificates are of other authorities than the key.
    #[error("no certificate there has this key")]
    OtherKey,
    /// Text that is no certificate.
    #[error("expected a certificate in PEM format")]
    NoCertificate,
    /// The authority's own certificate.
    #[error("the authority's certificate cannot be used: {0}")]
    Unusable(#[from] rustls::Error),
}

impl From<rcgen::Error> for AuthorityError {
    fn from(error: rcgen::Error) -> Self {
        Self::Wrong(error)
    }
}

fn in_words(error: &rcgen::Error) -> String {
    match error {
        rcgen::Error::CouldNotParseKeyPair => {
            "expected a key for RSA, P-256, P-384 or Ed25519 as PKCS #8 in PEM format (BEGIN PRIVATE KEY), without a password: \
             `openssl pkey -in FILE` converts other forms"
                .to_owned()
        }
        other => other.to_string(),
    }
}

impl Authority {
    /// Makes an authority of that name, valid until then. Its own certificate is what others trust, and its key must be kept
    /// secret.
    ///
    /// # Errors
    /// No key can be made.
    pub fn found(name: &str, until: SystemTime) -> Result<(Self, Issued), AuthorityError> {
        let key = generate_key()?;
        let mut params = params(&[], until)?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?;
        let issued = Issued { certificate: certificate.pem(), key: key.serialize_pem() };
        let seal_key = seal_key(&key);
        Ok((Self { issuer: Issuer::new(params, key), certificate: certificate.into(), seal_key }, issued))
    }

    /// The authority of this key, whose certificate may stand among others.
    ///
    /// # Errors
    /// They are none, or do not belong together.
    pub fn read(Issued { certificate, key }: &Issued) -> Result<Self, AuthorityError> {
        let key = KeyPair::from_pem(key)?;
        let public = key.subject_public_key_info();
        let all: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(certificate.as_bytes())
            .collect::<Result<_, _>>()
            .map_err(|_| AuthorityError::NoCertificate)?;
        let is_own = |certificate: &CertificateDer<'_>| {
            parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| parsed.public_key().raw == public)
        };
        let certificate = all.into_iter().find(is_own).ok_or(AuthorityError::OtherKey)?;
        let seal_key = seal_key(&key);
        Ok(Self { issuer: Issuer::from_ca_cert_der(&certificate, key)?, certificate, seal_key })
    }

    pub(crate) fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// What tells its certificate from all others: the BLAKE3 hash.
    #[must_use]
    pub fn fingerprint(&self) -> [u8; 32] {
        blake3::hash(&self.certificate).into()
    }

    /// What only those who have the authority's key can add to this text.
    #[must_use]
    pub fn seal(&self, text: &[u8]) -> [u8; 32] {
        blake3::keyed_hash(&self.seal_key, text).into()
    }

    /// Whether the text was [sealed](Self::seal) with this authority's key.
    #[must_use]
    pub fn has_sealed(&self, text: &[u8], seal: [u8; 32]) -> bool {
        // Compares in constant time.
        blake3::keyed_hash(&self.seal_key, text) == seal
    }

    /// Issues a certificate, valid until then, for a machine with these names: host names and IP addresses. It serves both ends
    /// of a connection.
    ///
    /// # Errors
    /// One is no name.
    pub fn issue(&self, names: &[String], until: SystemTime) -> Result<Issued, AuthorityError> {
        let (key, public) = new_key()?;
        Ok(Issued { certificate: self.certify(names, until, &public)?, key })
    }

    /// Issues a certificate (in DER format) again: for the same names and the same key, and for as long as before, but at least an hour
    /// from now on. `None`: it is not from this authority, or has expired.
    ///
    /// # Errors
    /// As [`Authority::certify`].
    pub fn renew(&self, certificate: &[u8]) -> Result<Option<String>, AuthorityError> {
        if !self.has_issued(certificate)? {
            return Ok(None);
        }
        let (_, former) = parse_x509_certificate(certificate).map_err(|_| AuthorityError::NoCertificate)?;
        let valid = validity(certificate).map_err(|_| AuthorityError::NoCertificate)?;
        let life = valid.end.duration_since(valid.start).unwrap_or_default();
        // Certificates begin to be valid an hour before they are issued.
        let until = SystemTime::now() + life.saturating_sub(CLOCKS_DIFFER).max(CLOCKS_DIFFER);
        self.certify(&names_of(&former)?, until, former.public_key().raw).map(Some)
    }

    /// Issues a certificate (in DER format) again, with further names. Its key and its validity stay, so a wrong clock does no harm.
    /// `None`: it is not from this authority, or has expired.
    ///
    /// # Errors
    /// As [`Authority::certify`].
    pub fn add_names(&self, certificate: &[u8], names: &[String]) -> Result<Option<String>, AuthorityError> {
        if !self.has_issued(certificate)? {
            return Ok(None);
        }
        let (_, former) = parse_x509_certificate(certificate).map_err(|_| AuthorityError::NoCertificate)?;
        let Range { start, end } = validity(certificate).map_err(|_| AuthorityError::NoCertificate)?;
        let names = [&names_of(&former)?, names].concat();
        let mut params = node_params(&names, end)?;
        params.not_before = start.into();
        self.sign(&params, former.public_key().raw).map(Some)
    }

    fn has_issued(&self, certificate: &[u8]) -> Result<bool, rustls::Error> {
        let mut own = RootCertStore::empty();
        own.add(self.certificate.clone())?;
        let verifier = WebPkiClientVerifier::builder_with_provider(own.into(), provider()).build();
        let verifier = verifier.map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(verifier.verify_client_cert(&certificate.into(), &[], UnixTime::now()).is_ok())
    }

    /// As [`Authority::issue`], for a key that the requester keeps: see [`new_key`]. Returns the certificate.
    ///
    /// # Errors
    /// A name or the key is invalid.
    pub fn certify(
        &self,
        names: &[String],
        until: SystemTime,
        public_key: &[u8],
    ) -> Result<String, AuthorityError> {
        self.sign(&node_params(names, until)?, public_key)
    }

    fn sign(&self, params: &CertificateParams, public_key: &[u8]) -> Result<String, AuthorityError> {
        let public_key = SubjectPublicKeyInfo::from_der(public_key)?;
        Ok(params.signed_by(&public_key, &self.issuer)?.pem())
    }
}

/// A certificate that serves both ends of a connection.
fn node_params(names: &[String], until: SystemTime) -> Result<CertificateParams, AuthorityError> {
    let mut params = params(names, until)?;
    if let Some(name) = names.first() {
        params.distinguished_name.push(DnType::CommonName, name.as_str());
    }
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

fn seal_key(key: &KeyPair) -> [u8; 32] {
    blake3::derive_key(SEAL_CONTEXT, key.serialized_der())
}

/// A new private key in PEM format, and its public half, for an authority elsewhere to certify.
///
/// # Errors
/// No key can be made.
pub fn new_key() -> Result<(String, Vec<u8>), AuthorityError> {
    let key = generate_key()?;
    Ok((key.serialize_pem(), key.subject_public_key_info()))
}

/// A key on the curve P-256. Handshakes with rcgen's default, P-384, take many times as long.
pub(crate) fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// A certificate for these names that begins to be valid now.
pub(crate) fn params(names: &[String], until: SystemTime) -> Result<CertificateParams, AuthorityError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.not_before = (SystemTime::now().min(until) - CLOCKS_DIFFER).into();
    params.not_after = until.into();
    Ok(params)
}

/// The names that a certificate in PEM format is for.
///
/// # Errors
/// The input is invalid.
pub fn names_in(certificate: &str) -> Result<Vec<String>, AuthorityError> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).map_err(|_| AuthorityError::NoCertificate)?;
    names_of(&pem.parse_x509().map_err(|_| AuthorityError::NoCertificate)?)
}

fn names_of(certificate: &X509Certificate<'_>) -> Result<Vec<String>, AuthorityError> {
    let names = certificate.subject_alternative_name().map_err(|_| AuthorityError::NoCertificate)?;
    let text = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(|bytes| IpAddr::from(Ipv4Addr::from(bytes)));
            let v6 = || <[u8; 16]>::try_from(*bytes).map(|bytes| IpAddr::from(Ipv6Addr::from(bytes)));
            v4.or_else(|_| v6()).ok().map(|address| address.to_string())
        }
        _ => None,
    };
    Ok(names.map(|names| names.value.general_names.iter().filter_map(text).collect()).unwrap_or_default())
}
