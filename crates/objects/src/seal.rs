//! Encrypts one piece of a file. A stored format:
//!
//! ```text
//! version 1, u8 │ nonce (12) │ the piece by AES-256-GCM │ tag (16)
//! ```
//!
//! The tag also covers the version, the piece's position (u64, little-endian) and the object's name. The cipher key is derived from the
//! file's key, which also authenticates tickets.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

const KEY_CONTEXT: &str = "roomkeeper file pieces, version 1";
const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + NONCE_LEN;
/// An object is this much longer than its piece.
pub(crate) const OVERHEAD_BYTES: usize = HEADER_BYTES + 16;
pub(crate) const CUT_SHORT: &str = "it is cut short";

/// Seals or opens one object.
pub(crate) struct Seal {
    key: LessSafeKey,
    context: Vec<u8>,
}

#[expect(clippy::expect_used, reason = "ring refuses only keys of another length, and inputs above 64 GiB")]
impl Seal {
    pub(crate) fn new(file_key: &[u8; 32], object: &str, position: u64) -> Self {
        let key = blake3::derive_key(KEY_CONTEXT, file_key);
        let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).expect("the key has 32 bytes"));
        let mut context = vec![VERSION];
        context.extend(position.to_le_bytes());
        context.extend_from_slice(object.as_bytes());
        Self { key, context }
    }

    pub(crate) fn close(&self, piece: &[u8]) -> Vec<u8> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        let mut sealed = Vec::with_capacity(piece.len() + OVERHEAD_BYTES);
        sealed.push(VERSION);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(piece);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self
            .key
            .seal_in_place_separate_tag(nonce, Aad::from(&self.context), &mut sealed[HEADER_BYTES..])
            .expect("the piece is small");
        sealed.extend_from_slice(tag.as_ref());
        sealed
    }

    pub(crate) fn open(&self, sealed: &[u8]) -> Result<Vec<u8>, &'static str> {
        let (version, rest) = sealed.split_first().ok_or(CUT_SHORT)?;
        if *version != VERSION {
            return Err("its format is unknown");
        }
        let (nonce, body) = rest.split_first_chunk::<NONCE_LEN>().ok_or(CUT_SHORT)?;
        let mut piece = body.to_vec();
        let length = self
            .key
            .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(&self.context), &mut piece)
            .map_err(|_| "it was changed or renamed after it was encrypted")?
            .len();
        piece.truncate(length);
        Ok(piece)
    }
}
