//! The authority with which a node issues certificates to new machines.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::certificate::Shown;
use crate::files::{File, Watched};
use crate::{Authority, AuthorityError, FileError, Issued};

/// An authority whose key this node has.
pub struct Issuer {
    /// The authority.
    pub authority: Authority,
    /// All authorities that nodes trust, in PEM format.
    pub trusted: String,
    /// The authority's private key, in PEM format.
    pub key: String,
}

pub(crate) fn parse(files: &[File]) -> Result<Issuer, FileError> {
    let [trusted, key] = files else { return Err(FileError("expected two files".to_owned())) };
    trusted.certificates("certificates of authorities")?;
    key.private_key()?;
    let own = Issued { certificate: trusted.pem()?, key: key.pem()? };
    let authority = Authority::read(&own).map_err(|error| match error {
        AuthorityError::OtherKey => {
            key.wrong(format!("not the key of an authority in {}: {error}", trusted.path.display()))
        }
        error => key.wrong(error),
    })?;
    Ok(Issuer { authority, trusted: own.certificate, key: own.key })
}

/// Shows the node's certificate with that of its authority behind it, as the other end knows no more than a fingerprint.
#[derive(Debug)]
pub(crate) struct IssuerChain {
    pub(crate) shown: Arc<Watched<Shown>>,
    pub(crate) issuer: Arc<Watched<Issuer>>,
}

impl ResolvesServerCert for IssuerChain {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let shown = self.shown.value();
        let authority: CertificateDer<'static> = self.issuer.value().authority.certificate().clone();
        let chain = shown.key.cert.iter().cloned().chain([authority]).collect();
        Some(Arc::new(CertifiedKey::new(chain, shown.key.key.clone())))
    }
}
