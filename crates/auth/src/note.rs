//! Signed notes, by which transparency logs say what is in them (C2SP signed-note, tlog-checkpoint, tlog-cosignature).
//!
//! ```text
//! the text, which ends with a line break
//!
//! — NAME BASE64       key id (4) │ Ed25519 signature of the text (64)
//! — NAME BASE64       key id (4) │ seconds u64 │ Ed25519 signature of a line with the time, and the text (64)
//!
//! key id              the first bytes of SHA-256 of: name │ line break │ kind u8, 1 or 4 │ public key (32)
//! ```

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use sha2::{Digest, Sha256};

/// Signatures of a note that are looked at.
const SIGNATURES_MAX: usize = 100;
const DASH: &str = "— ";

/// A note or key that is not one, or a note that does not say what it should.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    /// The key cannot be read.
    #[error("expected a note verifier key, such as example.com/log+1a2b3c4d+AQ…")]
    Key,
    /// The note cannot be read.
    #[error("not a signed note: {0}")]
    Malformed(&'static str),
    /// The text is not a checkpoint.
    #[error("the note is not a checkpoint: {0}")]
    NoCheckpoint(&'static str),
    /// Nobody has signed with this key.
    #[error("the checkpoint is not signed with the key {0}")]
    Unsigned(String),
    /// The signature does not fit.
    #[error("the signature of {0} is wrong: the checkpoint was changed after it was signed")]
    Wrong(String),
}

/// What a signature says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The text.
    Plain = 1,
    /// The text, and when.
    Timed = 4,
}

/// A public key, written as `NAME+KEYID+BASE64`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoteKey {
    name: String,
    kind: Kind,
    key: VerifyingKey,
}

impl NoteKey {
    /// Who signs with it.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    fn id(&self, kind: Kind) -> [u8; 4] {
        let hash = Sha256::new().chain_update(&self.name).chain_update([b'\n', kind as u8]);
        let hash: [u8; 32] = hash.chain_update(self.key.as_bytes()).finalize().into();
        [hash[0], hash[1], hash[2], hash[3]]
    }
}

impl fmt::Display for NoteKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = u32::from_be_bytes(self.id(self.kind));
        let key = STANDARD.encode([&[self.kind as u8], &self.key.as_bytes()[..]].concat());
        write!(f, "{}+{id:08x}+{key}", self.name)
    }
}

impl FromStr for NoteKey {
    type Err = NoteError;

    fn from_str(text: &str) -> Result<Self, NoteError> {
        let read = || {
            let (name, rest) = text.split_once('+')?;
            let (_, key) = rest.split_once('+')?;
            let (kind, key) = match STANDARD.decode(key).ok()?.split_first()? {
                (1, key) => (Kind::Plain, key.try_into().ok()?),
                (4, key) => (Kind::Timed, key.try_into().ok()?),
                _ => return None,
            };
            Some(Self { name: name.to_owned(), kind, key: VerifyingKey::from_bytes(&key).ok()? })
        };
        // This compares the key id, too.
        read().filter(|key| is_name(&key.name) && key.to_string() == text).ok_or(NoteError::Key)
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(|c: char| c.is_whitespace() || c.is_control() || c == '+')
}

/// Signs notes.
pub struct NoteSigner {
    name: String,
    key: SigningKey,
}

impl NoteSigner {
    /// Signs as `name`, which has neither blanks nor `+`, with the Ed25519 key of this seed.
    #[must_use]
    pub fn new(name: String, seed: &[u8; 32]) -> Self {
        Self { name, key: SigningKey::from_bytes(seed) }
    }

    /// The public key.
    #[must_use]
    pub fn key(&self) -> NoteKey {
        NoteKey { name: self.name.clone(), kind: Kind::Plain, key: self.key.verifying_key() }
    }

    /// The public key of a signer who is a witness: all its signatures say when.
    #[must_use]
    pub fn witness_key(&self) -> NoteKey {
        NoteKey { kind: Kind::Timed, ..self.key() }
    }

    /// The line that signs a text.
    #[must_use]
    pub fn sign(&self, text: &str) -> String {
        self.line(Kind::Plain, &[], text)
    }

    /// The line that signs a checkpoint's text as the newest one at that time, in seconds since the Unix epoch.
    #[must_use]
    pub fn cosign(&self, text: &str, seconds: u64) -> String {
        self.line(Kind::Timed, &seconds.to_be_bytes(), &timed(text, seconds))
    }

    fn line(&self, kind: Kind, time: &[u8], signed: &str) -> String {
        let signature = self.key.sign(signed.as_bytes()).to_bytes();
        let bytes = [&self.key().id(kind), time, &signature].concat();
        format!("{DASH}{} {}\n", self.name, STANDARD.encode(bytes))
    }
}

fn timed(text: &str, seconds: u64) -> String {
    format!("cosignature/v1\ntime {seconds}\n{text}")
}

/// A note whose signatures are still to be checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note<'n> {
    text: &'n str,
    /// Name, key id and signature.
    signatures: Vec<(&'n str, [u8; 4], Vec<u8>)>,
}

impl<'n> Note<'n> {
    /// Reads a note.
    ///
    /// # Errors
    /// [`NoteError::Malformed`].
    pub fn read(note: &'n str) -> Result<Self, NoteError> {
        let wrong = NoteError::Malformed;
        if note.contains(|c: char| c < ' ' && c != '\n') {
            return Err(wrong("it has control characters"));
        }
        let end = note.rfind("\n\n").ok_or(wrong("the empty line before its signatures is missing"))?;
        let (text, signatures) = (&note[..=end], &note[end + 2..]);
        let signatures = signatures.strip_suffix('\n').ok_or(wrong("it ends within a line"))?;
        let line = |line: &'n str| {
            let (name, signature) = line.strip_prefix(DASH)?.split_once(' ')?;
            let (id, signature) =
                STANDARD.decode(signature).ok()?.split_first_chunk().map(|(id, s)| (*id, s.to_vec()))?;
            is_name(name).then_some((name, id, signature))
        };
        let signatures: Option<Vec<_>> = signatures.split('\n').take(SIGNATURES_MAX).map(line).collect();
        Ok(Self { text, signatures: signatures.ok_or(wrong("a signature is unreadable"))? })
    }

    /// The checkpoint that it is.
    ///
    /// # Errors
    /// [`NoteError::NoCheckpoint`].
    pub fn checkpoint(&self) -> Result<Checkpoint, NoteError> {
        self.text.parse()
    }

    /// Checks that the owner of this key has signed the note. Returns when, in seconds since the Unix epoch, if that is
    /// signed too. Witnesses always sign it.
    ///
    /// # Errors
    /// [`NoteError::Unsigned`], [`NoteError::Wrong`].
    pub fn check(&self, key: &NoteKey) -> Result<Option<u64>, NoteError> {
        let is_signed = key.kind == Kind::Timed || self.find(key, Kind::Plain)?.is_some();
        let time = self.find(key, Kind::Timed)?;
        match is_signed && (key.kind == Kind::Plain || time.is_some()) {
            true => Ok(time),
            false => Err(NoteError::Unsigned(key.to_string())),
        }
    }

    /// Checks the key's signatures of this kind. Returns the time of the last one, which is 0 for plain ones.
    fn find(&self, key: &NoteKey, kind: Kind) -> Result<Option<u64>, NoteError> {
        let (id, mut found) = (key.id(kind), None);
        let by_key = self.signatures.iter().filter(|(name, signer, _)| (*name, *signer) == (&*key.name, id));
        for (_, _, signature) in by_key {
            let check = || {
                let (time, signature) = match kind {
                    Kind::Plain => (0, &signature[..]),
                    Kind::Timed => {
                        signature.split_first_chunk().map(|(time, s)| (u64::from_be_bytes(*time), s))?
                    }
                };
                let signed = if kind == Kind::Timed { timed(self.text, time) } else { self.text.to_owned() };
                key.key.verify_strict(signed.as_bytes(), &Signature::from_slice(signature).ok()?).ok()?;
                Some(time)
            };
            found = Some(check().ok_or_else(|| NoteError::Wrong(key.name.clone()))?);
        }
        Ok(found)
    }
}

/// What a log had in it: the text of a note.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// Which log.
    pub origin: String,
    /// Number of its entries.
    pub size: u64,
    /// The root of the Merkle tree of them (RFC 6962).
    pub root: [u8; 32],
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}\n{}\n", self.origin, self.size, STANDARD.encode(self.root))
    }
}

impl FromStr for Checkpoint {
    type Err = NoteError;

    fn from_str(text: &str) -> Result<Self, NoteError> {
        let wrong = NoteError::NoCheckpoint;
        let mut lines = text.lines();
        let origin =
            lines.next().filter(|origin| !origin.is_empty()).ok_or(wrong("it has no origin"))?.to_owned();
        let size =
            lines.next().and_then(|size| size.parse().ok()).ok_or(wrong("its size is not a number"))?;
        let root = lines.next().and_then(|root| STANDARD.decode(root).ok()?.try_into().ok());
        let read = Self { origin, size, root: root.ok_or(wrong("its root is not a hash"))? };
        // Roomkeeper writes no extension lines.
        if read.to_string() == text {
            Ok(read)
        } else {
            Err(wrong("it has extra lines or a non-canonical form"))
        }
    }
}
