//! Compresses, encrypts and checksums a chunk, an index or a manifest's text. A stored format:
//!
//! ```text
//! plain        length u32 │ LZ4 block │ XXH3 of all before, u64                       little-endian
//! encrypted    the same two by AES-256-GCM, with its tag (16) │ nonce (12) │ XXH3
//! ```
//!
//! Each object has its own cipher key, which is derived from its path. So random nonces do not collide, and objects cannot be swapped.

use std::path::Path;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::Error;

const OBJECT_CONTEXT: &str = "roomkeeper 2026-12-26 backup objects";
const ID_CONTEXT: &str = "roomkeeper 2026-12-26 backup key id";
/// LZ4 compresses no better than this.
const RATIO_MAX: usize = 256;

/// Tells keys apart without revealing them. All zeros: no key.
pub(super) type KeyId = [u8; 8];

/// The key that backups are encrypted with.
#[derive(Clone)]
pub struct Key(pub(crate) [u8; 32]);

impl Key {
    /// Reads a file with 64 hexadecimal digits.
    ///
    /// # Errors
    /// It is unreadable, or holds something else.
    pub fn read(file: &Path) -> Result<Self, Error> {
        let wrong = |why: &dyn std::fmt::Display| Error::Input(format!("key file {}: {why}", file.display()));
        let text = roomkeeper_platform::text::read(file).map_err(|error| wrong(&error))?;
        let key = blake3::Hash::from_hex(roomkeeper_platform::text::trim(&text));
        key.map(|key| Self(key.into()))
            .map_err(|_| wrong(&"expected 64 hexadecimal digits, from `openssl rand -hex 32`"))
    }

    pub(super) fn id(key: Option<&Self>) -> KeyId {
        key.map_or([0; 8], |key| {
            let derived = blake3::derive_key(ID_CONTEXT, &key.0);
            std::array::from_fn(|at| derived[at])
        })
    }
}

/// Seals and opens the contents of one object.
pub(crate) struct Seal(Option<LessSafeKey>);

#[expect(clippy::expect_used, reason = "ring refuses only keys of another length, and inputs above 64 GiB")]
impl Seal {
    pub(super) fn new(key: Option<&Key>, path: &str) -> Self {
        Self(key.map(|key| {
            let key = blake3::derive_key(OBJECT_CONTEXT, &[&key.0, path.as_bytes()].concat());
            LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).expect("the key has 32 bytes"))
        }))
    }

    pub(crate) fn close(&self, plain: &[u8]) -> Vec<u8> {
        let mut sealed = lz4_flex::block::compress_prepend_size(plain);
        if let Some(key) = &self.0 {
            let nonce: [u8; NONCE_LEN] = rand::random();
            key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
                .expect("the input is small");
            sealed.extend(nonce);
        }
        sealed.extend(xxh3_64(&sealed).to_le_bytes());
        sealed
    }

    pub(crate) fn open(&self, sealed: &[u8]) -> Result<Vec<u8>, &'static str> {
        let (body, checksum) = sealed.split_last_chunk().ok_or("it is cut short")?;
        if xxh3_64(body) != u64::from_le_bytes(*checksum) {
            return Err("a checksum does not match");
        }
        let Some(key) = &self.0 else { return decompress(body) };
        let (body, nonce) = body.split_last_chunk().ok_or("it is cut short")?;
        let mut body = body.to_vec();
        let opened = key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut body);
        decompress(opened.map_err(|_| "it was changed or renamed after it was encrypted")?)
    }
}

fn decompress(body: &[u8]) -> Result<Vec<u8>, &'static str> {
    let sized =
        lz4_flex::block::uncompressed_size(body).ok().filter(|(len, _)| *len <= body.len() * RATIO_MAX);
    sized
        .and_then(|(len, block)| lz4_flex::block::decompress(block, len).ok())
        .ok_or("it cannot be decompressed")
}
