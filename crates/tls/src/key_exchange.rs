//! The hybrid key exchange X25519MLKEM768, which `ring` lacks. Without it, rustls and Node.js agree on the far slower P-384.
//!
//! ```text
//! client's share   | ML-KEM encapsulation key, 1,184 bytes | X25519 key, 32 bytes    |
//! server's share   | ML-KEM ciphertext, 1,088 bytes        | X25519 key, 32 bytes    |
//! secret           | ML-KEM secret, 32 bytes               | X25519 secret, 32 bytes |
//! ```

use libcrux_ml_kem::mlkem768::{self, MlKem768PrivateKey};
use rustls::crypto::ring::kx_group::X25519;
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};

const X25519_KEY_BYTES: usize = 32;
const INVALID_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

#[derive(Debug)]
pub(crate) struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    /// The client's first step.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let classical = X25519.start()?;
        let (private_key, public_key) = mlkem768::generate_key_pair(random()?).into_parts();
        let share = [public_key.as_ref(), classical.pub_key()].concat();
        Ok(Box::new(Offer { classical, private_key, share }))
    }

    /// The server's only step.
    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (public_key, classical) = split(client_share)?;
        if !mlkem768::validate_public_key(&public_key) {
            return Err(INVALID_SHARE);
        }
        let classical = X25519.start_and_complete(classical)?;
        let (ciphertext, secret) = mlkem768::encapsulate(&public_key, random()?);
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [ciphertext.as_ref(), &classical.pub_key].concat(),
            secret: combine(&secret, &classical.secret),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

/// A client's keys, until the server has answered.
struct Offer {
    classical: Box<dyn ActiveKeyExchange>,
    private_key: MlKem768PrivateKey,
    share: Vec<u8>,
}

impl ActiveKeyExchange for Offer {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, classical) = split(server_share)?;
        let secret = mlkem768::decapsulate(&self.private_key, &ciphertext);
        Ok(combine(&secret, &self.classical.complete(classical)?))
    }

    /// Offers the X25519 key alone too, which saves a server without ML-KEM a round trip.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((self.classical.group(), self.classical.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        self.classical.complete(server_share)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

/// Splits a share into its ML-KEM part and its X25519 key.
fn split<'share, T: TryFrom<&'share [u8]>>(share: &'share [u8]) -> Result<(T, &'share [u8]), Error> {
    let (post_quantum, classical) = share.split_last_chunk::<X25519_KEY_BYTES>().ok_or(INVALID_SHARE)?;
    Ok((T::try_from(post_quantum).map_err(|_| INVALID_SHARE)?, classical))
}

fn combine(post_quantum: &[u8], classical: &SharedSecret) -> SharedSecret {
    [post_quantum, classical.secret_bytes()].concat().into()
}

fn random<const BYTES: usize>() -> Result<[u8; BYTES], Error> {
    let mut bytes = [0; BYTES];
    crate::provider().secure_random.fill(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_derive_the_same_secret() {
        let client = X25519MlKem768.start().unwrap();
        let server = X25519MlKem768.start_and_complete(client.pub_key()).unwrap();
        assert_eq!((client.pub_key().len(), server.pub_key.len()), (1_216, 1_120));
        assert_eq!(client.complete(&server.pub_key).unwrap().secret_bytes(), server.secret.secret_bytes());
    }

    #[test]
    fn malformed_shares_are_refused() {
        let valid = X25519MlKem768.start().unwrap().pub_key().to_vec();
        let out_of_range = [&[0xff; 3], &valid[3..]].concat();
        let zero_point = [&valid[..1_184], &[0; X25519_KEY_BYTES]].concat();
        for share in [&[][..], &valid[1..], &out_of_range, &zero_point] {
            assert_eq!(X25519MlKem768.start_and_complete(share).err(), Some(INVALID_SHARE));
            assert_eq!(X25519MlKem768.start().unwrap().complete(share).err(), Some(INVALID_SHARE));
        }
    }
}
