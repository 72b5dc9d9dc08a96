//! TLS for clients and nodes. The only crate that knows rustls.
//!
//! A client checks servers by its [`Roots`]. With the feature `server`, a node shows a [`Certificate`] to clients and a
//! [`NodeCertificate`] to other nodes, and an [`Authority`] issues and renews certificates for those who have no other one. Files are read again
//! when they change, and connections go on meanwhile. A [`Reception`] asks operators for theirs.

/// The part of a verifier of rustls that is the same in all: checking signatures.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            rustls::crypto::verify_tls12_signature(
                message,
                certificate,
                signature,
                &$crate::provider().signature_verification_algorithms,
            )
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            rustls::crypto::verify_tls13_signature(
                message,
                certificate,
                signature,
                &$crate::provider().signature_verification_algorithms,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            $crate::provider().signature_verification_algorithms.supported_schemes()
        }
    };
}

#[cfg(feature = "server")]
mod authority;
#[cfg(feature = "server")]
mod certificate;
#[cfg(feature = "server")]
mod chain;
mod failure;
mod files;
#[cfg(feature = "server")]
mod issuer;
mod key_exchange;
#[cfg(feature = "server")]
mod nodes;
mod pem;
#[cfg(feature = "server")]
mod person;
#[cfg(feature = "server")]
mod replace;
mod roots;
mod stream;

use std::sync::{Arc, LazyLock};

use rustls::crypto::{CryptoProvider, ring};

#[cfg(feature = "server")]
pub use authority::{Authority, AuthorityError, Issued, names_in, new_key};
#[cfg(feature = "server")]
pub use certificate::{Certificate, expiry};
#[cfg(feature = "server")]
pub use chain::Signer;
pub use failure::{explain, is_plain};
pub use files::FileError;
#[cfg(feature = "server")]
pub use issuer::Issuer;
#[cfg(feature = "server")]
pub use nodes::{KeyId, NodeCertificate, NodeFiles, Protocol, connect_to_enrol};
#[cfg(feature = "server")]
pub use person::{Person, Reception};
#[cfg(feature = "server")]
pub use replace::{check_replaceable, replace_files};
pub use roots::Roots;
pub use stream::Stream;

/// The implementation of ciphers and signatures.
#[allow(deprecated, reason = "it lacks post-quantum key exchange, which is added here")]
fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        let mut provider = ring::default_provider();
        // A client sends its key for the first group.
        provider.kx_groups.insert(0, &key_exchange::X25519MlKem768);
        Arc::new(provider)
    });
    PROVIDER.clone()
}
