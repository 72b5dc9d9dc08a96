//! Keys. Each is for one algorithm, whatever a token says of itself.

use std::fmt;
use std::str::FromStr;

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{EncodePrivateKey, EncodePublicKey, KeypairBytes};
use jsonwebtoken::crypto::CryptoProvider;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{DecodingKey, DecodingKeyKind, EncodingKey, Header};
use serde::Serialize;

use crate::{Claims, KeyId};

/// How tokens are signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Algorithm {
    /// Ed25519: nodes have the public key only.
    EdDsa,
    /// ECDSA on the curve P-256 with SHA-256: nodes have the public key only.
    Es256,
    /// RSA with SHA-256, for issuers that have nothing else: nodes have the public key only.
    Rs256,
    /// A shared secret, for development: anyone who can verify a token can also create one.
    Hs256,
}

impl Algorithm {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::EdDsa, Self::Es256, Self::Rs256, Self::Hs256];

    /// The name in tokens.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::EdDsa => "EdDSA",
            Self::Es256 => "ES256",
            Self::Rs256 => "RS256",
            Self::Hs256 => "HS256",
        }
    }

    pub(crate) const fn jwt(self) -> jsonwebtoken::Algorithm {
        match self {
            Self::EdDsa => jsonwebtoken::Algorithm::EdDSA,
            Self::Es256 => jsonwebtoken::Algorithm::ES256,
            Self::Rs256 => jsonwebtoken::Algorithm::RS256,
            Self::Hs256 => jsonwebtoken::Algorithm::HS256,
        }
    }
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Algorithm {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let named = |algorithm: &Self| algorithm.name().eq_ignore_ascii_case(text);
        Self::ALL.into_iter().find(named).ok_or("expected EdDSA, ES256, RS256 or HS256")
    }
}

/// A key that cannot be used. Says nothing of the key itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// A node was given a key that can make tokens.
    #[error("this is a private key, which makes tokens: give nodes the public one")]
    Private,
    /// It is no public key in PEM, or one for another algorithm.
    #[error("expected a public key for {0} in PEM (-----BEGIN PUBLIC KEY-----)")]
    NotPublic(Algorithm),
    /// It is no private key in PEM, or one of another kind.
    #[error("expected a private key for EdDSA or RS256 in PEM without a password, or a secret for HS256")]
    NotPrivate,
    /// An RSA key of fewer than 2,048 bits.
    #[error("expected at least 2048 bits, this RSA key has {0}")]
    ShortRsa(usize),
    /// A secret of fewer than 32 bytes, which can be guessed from one token.
    #[error("expected a secret of at least 32 bytes, this one has {0} (`openssl rand -hex 32` makes one)")]
    ShortSecret(usize),
    /// A secret that looks like a key in PEM: as a public one it would be no secret.
    #[error("expected a secret for HS256, got a key in PEM format")]
    NotSecret,
}

/// A secret has at least as many bytes as its hash.
const SECRET_BYTES_MIN: usize = 32;
const RSA_BITS_MIN: usize = 2_048;
const ED25519_BYTES: usize = 32;
/// An uncompressed point of P-256.
const P256_BYTES: usize = 65;

/// What tokens are checked with.
#[derive(Clone)]
pub struct VerifyingKey {
    algorithm: Algorithm,
    key: DecodingKey,
    /// A secret with the byte order mark of its file. Issuers that read the file byte for byte sign with this one.
    marked: Option<DecodingKey>,
}

impl fmt::Debug for VerifyingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VerifyingKey").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}

impl VerifyingKey {
    /// Reads a key: for [`Algorithm::Hs256`] the secret itself, without a byte order mark, blanks and line ends around it, for
    /// all others a public one in PEM.
    ///
    /// # Errors
    /// The key does not fit the algorithm, is too short, or is private.
    pub fn read(algorithm: Algorithm, text: &str) -> Result<Self, KeyError> {
        let (written, text) = (text.trim(), &*clean(text));
        let public = |read: fn(&[u8]) -> jsonwebtoken::errors::Result<DecodingKey>| {
            if text.contains("PRIVATE KEY-----") {
                return Err(KeyError::Private);
            }
            if !text.contains("PUBLIC KEY-----") {
                return Err(KeyError::NotPublic(algorithm));
            }
            read(text.as_bytes()).map_err(|_| KeyError::NotPublic(algorithm))
        };
        let key = match algorithm {
            Algorithm::EdDsa => public(DecodingKey::from_ed_pem)?,
            Algorithm::Es256 => public(DecodingKey::from_ec_pem)?,
            Algorithm::Rs256 => public(DecodingKey::from_rsa_pem)?,
            Algorithm::Hs256 => {
                let marked = (written != text).then(|| Self::of_secret(written.as_bytes())).transpose()?;
                return Ok(Self {
                    marked: marked.map(|marked| marked.key),
                    ..Self::of_secret(secret(text)?)?
                });
            }
        };
        Self::of_public(algorithm, key)
    }

    /// Reads a key that a provider publishes (RFC 7517). `None`: it is not for signatures of these algorithms.
    pub(crate) fn of_jwk(jwk: &Jwk) -> Option<Self> {
        let algorithm = match &jwk.algorithm {
            AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => Algorithm::EdDsa,
            AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => Algorithm::Es256,
            AlgorithmParameters::RSA(_) => Algorithm::Rs256,
            // Among them secrets, which nobody publishes.
            _ => return None,
        };
        let common = &jwk.common;
        let is_for_signatures =
            common.public_key_use.as_ref().is_none_or(|purpose| *purpose == PublicKeyUse::Signature);
        if !is_for_signatures || common.key_algorithm.is_some_and(|named| named != algorithm.jwt().into()) {
            return None;
        }
        Self::of_public(algorithm, DecodingKey::from_jwk(jwk).ok()?).ok()
    }

    fn of_public(algorithm: Algorithm, key: DecodingKey) -> Result<Self, KeyError> {
        // The library looks at lengths only when it uses a key, and takes the first 32 bytes of a longer one for Ed25519.
        let bytes = key.try_get_as_bytes().map_or(0, <[u8]>::len);
        let fits = match algorithm {
            Algorithm::EdDsa => bytes == ED25519_BYTES,
            Algorithm::Es256 => bytes == P256_BYTES,
            Algorithm::Rs256 => match rsa_bits(&key) {
                Some(bits) if bits < RSA_BITS_MIN => return Err(KeyError::ShortRsa(bits)),
                bits => bits.is_some(),
            },
            Algorithm::Hs256 => false,
        };
        if fits { Ok(Self { algorithm, key, marked: None }) } else { Err(KeyError::NotPublic(algorithm)) }
    }

    /// Reads a key of an algorithm that it tells by what it is. For people who look at a token; a node is told.
    ///
    /// # Errors
    /// As [`VerifyingKey::read`].
    pub fn guess(text: &str) -> Result<Self, KeyError> {
        if !text.contains("-----BEGIN ") {
            return Self::read(Algorithm::Hs256, text);
        }
        let public = [Algorithm::EdDsa, Algorithm::Es256].into_iter();
        let found = public.map(|algorithm| Self::read(algorithm, text)).find(Result::is_ok);
        found.unwrap_or_else(|| Self::read(Algorithm::Rs256, text))
    }

    /// The one algorithm that it is for.
    #[must_use]
    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    pub(crate) fn inner(&self) -> &DecodingKey {
        &self.key
    }

    pub(crate) fn marked(&self) -> Option<&DecodingKey> {
        self.marked.as_ref()
    }

    pub(crate) fn of_secret(secret: &[u8]) -> Result<Self, KeyError> {
        let key = DecodingKey::from_secret(secret).map_err(|_| KeyError::ShortSecret(secret.len()))?;
        Ok(Self { algorithm: Algorithm::Hs256, key, marked: None })
    }
}

fn rsa_bits(key: &DecodingKey) -> Option<usize> {
    let modulus = match key.kind() {
        DecodingKeyKind::RsaModulusExponent { n, .. } => n.clone(),
        DecodingKeyKind::SecretOrDer(der) => {
            let provider = CryptoProvider::try_get_default()?;
            (provider.key_utils.rsa_pub_components_from_public_key)(der).ok()?.0
        }
    };
    let first = modulus.iter().position(|byte| *byte != 0)?;
    Some((modulus.len() - first) * 8 - modulus[first].leading_zeros() as usize)
}

/// A key's text without what surrounds it. In PEM, `\n` counts as a line break: files of variables and JSON write it so.
fn clean(text: &str) -> String {
    let text = text.trim_start_matches('\u{feff}').trim();
    if text.contains("-----BEGIN ") { text.replace("\\r", "").replace("\\n", "\n") } else { text.to_owned() }
}

fn secret(text: &str) -> Result<&[u8], KeyError> {
    match text.len() {
        _ if text.contains("-----BEGIN ") => Err(KeyError::NotSecret),
        SECRET_BYTES_MIN.. => Ok(text.as_bytes()),
        short => Err(KeyError::ShortSecret(short)),
    }
}

/// What tokens are made with.
#[derive(Clone)]
pub struct SigningKey {
    algorithm: Algorithm,
    key: EncodingKey,
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SigningKey").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}

impl SigningKey {
    /// Reads a key, which tells its algorithm by what it is: a private one for EdDSA or RS256 in PEM, or a secret
    /// for HS256.
    ///
    /// # Errors
    /// The key has none of these forms.
    pub fn read(text: &str) -> Result<Self, KeyError> {
        let text = &*clean(text);
        if !text.contains("-----BEGIN ") {
            return Self::of_secret(secret(text)?);
        }
        if !text.contains("PRIVATE KEY-----") {
            return Err(KeyError::NotPrivate);
        }
        let ed = EncodingKey::from_ed_pem(text.as_bytes()).map(|key| (Algorithm::EdDsa, key));
        let rsa = || EncodingKey::from_rsa_pem(text.as_bytes()).map(|key| (Algorithm::Rs256, key));
        let (algorithm, key) = ed.or_else(|_| rsa()).map_err(|_| KeyError::NotPrivate)?;
        Ok(Self { algorithm, key })
    }

    /// The one algorithm that it is for.
    #[must_use]
    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    /// Makes a token. `id` tells the nodes which of their keys to check it with.
    ///
    /// # Errors
    /// The key turns out to be unusable.
    pub fn sign(&self, id: &KeyId, claims: &Claims) -> Result<String, KeyError> {
        self.seal(Some(id), "JWT", claims)
    }

    pub(crate) fn seal(
        &self,
        id: Option<&KeyId>,
        kind: &str,
        claims: &impl Serialize,
    ) -> Result<String, KeyError> {
        let kid = id.map(|id| id.as_str().to_owned());
        let header = Header { kid, typ: Some(kind.to_owned()), ..Header::new(self.algorithm.jwt()) };
        jsonwebtoken::encode(&header, claims, &self.key).map_err(|_| KeyError::NotPrivate)
    }

    pub(crate) fn of_secret(secret: &[u8]) -> Result<Self, KeyError> {
        let key = EncodingKey::from_secret(secret).map_err(|_| KeyError::ShortSecret(secret.len()))?;
        Ok(Self { algorithm: Algorithm::Hs256, key })
    }
}

/// A new key for [`Algorithm::EdDsa`], as the files that openssl would write.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyPair {
    /// Makes tokens: for the issuer only.
    pub private_pem: String,
    /// Checks tokens: for the nodes.
    pub public_pem: String,
}

impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyPair").field("public_pem", &self.public_pem).finish_non_exhaustive()
    }
}

impl KeyPair {
    /// The key of these 32 random bytes.
    ///
    /// # Errors
    /// It cannot be written, which does not happen.
    pub fn of_seed(seed: &[u8; ED25519_BYTES]) -> Result<Self, KeyError> {
        let public = ed25519_dalek::SigningKey::from_bytes(seed).verifying_key();
        // Without the public key in it: the form that every version of openssl reads.
        let private = KeypairBytes { secret_key: *seed, public_key: None };
        let private_pem = private.to_pkcs8_pem(LineEnding::LF).map_err(|_| KeyError::NotPrivate)?;
        let public_pem = public.to_public_key_pem(LineEnding::LF);
        Ok(Self {
            private_pem: private_pem.to_string(),
            public_pem: public_pem.map_err(|_| KeyError::NotPublic(Algorithm::EdDsa))?,
        })
    }
}
