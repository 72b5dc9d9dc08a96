//! Explains failed TLS handshakes.

use std::error::Error;
use std::io;

use rustls::{AlertDescription, CertificateError};

/// What is wrong with the other end, or with what this one knows of it, where `error` or what is behind it says that TLS has
/// failed. `None`: something else has. `trusted`: what people call the authorities that are trusted here.
#[must_use]
pub fn explain(error: &(dyn Error + 'static), trusted: &str) -> Option<String> {
    let words = match find(error)? {
        rustls::Error::InvalidMessage(_) => {
            "the port does not use TLS: https:// and wss:// are for ports with TLS"
        }
        // The latter of another authority with the same name.
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => {
            return Some(format!(
                "its certificate is from an authority that is not among {trusted}, or comes without its intermediate certificates"
            ));
        }
        error @ rustls::Error::InvalidCertificate(_) => {
            return Some(format!("its certificate {}", fault(error)));
        }
        rustls::Error::NoCertificatesPresented => "it shows no certificate",
        rustls::Error::AlertReceived(AlertDescription::ProtocolVersion) => {
            "it speaks only versions of TLS before 1.2"
        }
        rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol) => {
            "it does not issue certificates: only nodes with cluster.authority_key issue certificates"
        }
        rustls::Error::AlertReceived(AlertDescription::UnknownCA) => {
            "it does not know the authority of this end's certificate"
        }
        rustls::Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "it considers this end's certificate expired"
        }
        rustls::Error::AlertReceived(
            AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateUnknown,
        ) => {
            "it refuses this end's certificate, which must be for clientAuth, of X.509 version 3, and no authority's own"
        }
        rustls::Error::AlertReceived(AlertDescription::HandshakeFailure) => {
            "it has no cipher or kind of key in common with this end, which supports RSA, P-256, P-384 and Ed25519"
        }
        other => return Some(other.to_string()),
    };
    Some(words.to_owned())
}

/// What is wrong with a certificate, as the rest of a sentence that begins with "the certificate".
pub(crate) fn fault(error: &rustls::Error) -> String {
    let rustls::Error::InvalidCertificate(wrong) = error else { return format!("cannot be used: {error}") };
    let words = match wrong {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "has expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "is not valid yet, by this machine's clock"
        }
        CertificateError::NotValidForName => "is for other names",
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            "names no host: it needs a subjectAltName, because the common name (CN) does not count"
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            let names: Vec<&str> = presented.iter().map(|name| bare_name(name)).collect();
            return format!("is for other names than {}: {}", expected.to_str(), names.join(", "));
        }
        CertificateError::BadEncoding => "is damaged: it is not valid X.509",
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "is for another purpose: its extendedKeyUsage needs serverAuth for a server, clientAuth for an operator, and both \
             between nodes"
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "is signed with an unsupported algorithm, such as SHA-1 or P-521: use RSA, P-256 or P-384 with SHA-256 or SHA-384, \
             or Ed25519"
        }
        CertificateError::Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "is an authority's own (CA:TRUE, the default of `openssl req -x509`): make it with \
                 `-addext basicConstraints=critical,CA:FALSE`, or use `roomkeeper cert`"
            }
            Some(webpki::Error::EndEntityUsedAsCa) => {
                "is signed by a certificate that is not an authority (CA:FALSE)"
            }
            Some(webpki::Error::UnsupportedCertVersion) => {
                "is of X.509 version 1, which cannot name a host: issue it again with a subjectAltName (`openssl x509 -extfile`)"
            }
            Some(webpki::Error::UnsupportedCriticalExtension) => {
                "has a critical extension that is not supported"
            }
            Some(webpki::Error::NameConstraintViolation) => {
                "has a name that the name constraints of its authority forbid"
            }
            Some(webpki::Error::PathLenConstraintViolated) => {
                "has more intermediate certificates than its authority allows (pathlen)"
            }
            _ => return format!("is not valid: {other}"),
        },
        other => return format!("is not valid: {other}"),
    };
    words.to_owned()
}

/// `a.example` of `DnsName("a.example")`, as rustls lists names.
fn bare_name(name: &str) -> &str {
    name.split_once('(').map_or(name, |(_, inner)| inner.trim_end_matches(')').trim_matches('"'))
}

/// Whether a handshake failed because the other end does not speak TLS.
#[must_use]
pub fn is_plain(error: &io::Error) -> bool {
    match find(error) {
        Some(error) => matches!(error, rustls::Error::InvalidMessage(_)),
        None => [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset, io::ErrorKind::BrokenPipe]
            .contains(&error.kind()),
    }
}

/// The error of TLS at the root of another one.
fn find<'a>(mut error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    loop {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        // An `io::Error` leaves out what it wraps when it is asked for its source.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        error = match wrapped {
            Some(wrapped) => wrapped,
            None => error.source()?,
        };
    }
}
