//! The expiry of the certificates above a server's own: its intermediates and its authority.
//!
//! Most clients refuse a server once any of them has expired. rustls ignores an authority's dates, so the nodes would not notice.

use std::time::{Duration, SystemTime};

use roomkeeper_platform::text::duration_text;
use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;

use crate::certificate::validity;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// A new authority must reach every client, so the warning comes earlier than that of a node's certificate.
const NOTICE: Duration = DAY.saturating_mul(30);

/// An intermediate or an authority on which a certificate depends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signer {
    /// When it expires.
    pub expires: SystemTime,
    life: Duration,
    subject: String,
    is_authority: bool,
}

impl Signer {
    fn of(der: &CertificateDer<'_>, is_authority: bool) -> Option<Self> {
        let valid = validity(der).ok()?;
        let life = valid.end.duration_since(valid.start).unwrap_or_default();
        Some(Self { expires: valid.end, life, subject: parse(der)?.subject().to_string(), is_authority })
    }

    fn left(&self) -> Duration {
        self.expires.duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Whether less than 30 days and less than a sixth of its life are left.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.left() <= NOTICE.min(self.life / 6)
    }

    /// A warning for operators, if it is overdue.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        let when = match self.left() {
            _ if !self.is_overdue() => return None,
            Duration::ZERO => "has expired, so clients refuse this node".to_owned(),
            left => format!("expires in {}", duration_text(left.as_secs_f64() * 1_000.0)),
        };
        let subject = &self.subject;
        Some(match self.is_authority {
            true => format!(
                "its certificate's authority ({subject}) {when}: create another with `roomkeeper cert init`, and follow \
                 \"Change the authority\" in docs/deployment.md"
            ),
            false => format!(
                "the intermediate ({subject}) in its certificate's file {when}: get a new chain from its issuer"
            ),
        })
    }
}

/// The certificates that follow the first one of `chain`, and the authority among `trusted` that has issued it. Other authorities
/// do not count, so a former one may stay in its file.
pub(crate) fn signers(chain: &[CertificateDer<'_>], trusted: &[CertificateDer<'_>]) -> Vec<Signer> {
    let links: Vec<X509Certificate<'_>> = chain.iter().filter_map(|der| parse(der)).collect();
    let is_issuer = |der: &&CertificateDer<'_>| {
        parse(der).is_some_and(|authority| links.iter().any(|link| has_issued(&authority, link)))
    };
    // An authority that was extended is there twice.
    let authorities = trusted.iter().filter(is_issuer).filter_map(|der| Signer::of(der, true));
    let authority = authorities.max_by_key(|signer| signer.expires);
    let intermediates = chain.iter().skip(1).filter(|der| !trusted.iter().any(|it| it[..] == der[..]));
    intermediates.filter_map(|der| Signer::of(der, false)).chain(authority).collect()
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    parse_x509_certificate(der).ok().map(|(_, parsed)| parsed)
}

/// Compares the keys' identifiers too, because all authorities from `cert init` have the same name by default.
fn has_issued(authority: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let own_key = authority.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
        _ => None,
    });
    let named_key =
        certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.as_ref().map(|id| id.0),
            _ => None,
        });
    authority.subject().as_raw() == certificate.issuer().as_raw()
        && own_key.zip(named_key).is_none_or(|(own, named)| own == named)
}
