use roomkeeper_types::Timestamp;

use super::*;
use crate::{Claims, KeyPair, SigningKey, Verifier};

fn id(text: &str) -> KeyId {
    text.parse().unwrap()
}

fn public(seed: u8) -> String {
    KeyPair::of_seed(&[seed; 32]).unwrap().public_pem
}

/// A node whose configuration has this key as `main`.
fn node(seed: u8) -> Verifier {
    let key = VerifyingKey::read(Algorithm::EdDsa, &public(seed)).unwrap();
    Verifier::new([(id("main"), key)], None, None).unwrap()
}

fn accepts(node: &Verifier, ring: &KeyRing, kid: &str, seed: u8) -> bool {
    let claims: Claims = serde_json::from_str(r#"{"sub":"ann","exp":100}"#).unwrap();
    let key = SigningKey::read(&KeyPair::of_seed(&[seed; 32]).unwrap().private_pem).unwrap();
    node.with_ring(ring).verify(&key.sign(&id(kid), &claims).unwrap(), Timestamp(0)).is_ok()
}

/// The ring after adding `main-2`, and after retiring `main`.
fn rotation() -> [KeyRing; 2] {
    let configured = node(1).configured_keys();
    let mut added = KeyRing::default();
    added.add(id("main-2"), public(2), &configured).unwrap();
    let mut retired = added.clone();
    retired.retire(&id("main"), &configured).unwrap();
    [added, retired]
}

#[test]
fn ring_overrides_a_configuration_that_never_changed() {
    let [added, retired] = rotation();
    assert!(accepts(&node(1), &added, "main", 1) && accepts(&node(1), &added, "main-2", 2));
    assert!(!accepts(&node(1), &retired, "main", 1) && accepts(&node(1), &retired, "main-2", 2));
    assert!(accepts(&node(9), &retired, "main", 9), "another key may have the id of a retired one");
}

#[test]
fn older_copy_revives_no_key_in_either_order() {
    let [added, mut newest] = rotation();
    newest.add(id("main-3"), public(3), &[]).unwrap();
    newest.retire(&id("main-2"), &[]).unwrap();
    let mut older = added.clone();
    assert!(older.merge(newest.keys()));
    assert!(!newest.merge(added.keys()));
    assert_eq!(older, newest);
    assert!(!accepts(&node(1), &older, "main-2", 2));
}

#[test]
fn changes_repeat_and_refusals_name_their_reason() {
    let [_, mut ring] = rotation();
    let (before, configured) = (ring.clone(), node(1).configured_keys());
    assert_eq!(ring.add(id("main-2"), public(2), &configured), Ok(()));
    assert_eq!(ring.retire(&id("main"), &configured), Ok(()));
    assert_eq!(ring.add(id("again"), public(1), &configured), Err(RingError::Retired(id("again"))));
    assert_eq!(ring.add(id("main-2"), public(3), &configured), Err(RingError::IdTaken(id("main-2"))));
    assert_eq!(ring.retire(&id("main-2"), &configured), Err(RingError::Last(id("main-2"))));
    assert_eq!(ring.retire(&id("other"), &configured), Err(RingError::Unknown(id("other"))));
    assert_eq!(ring, before);
}

#[test]
fn restore_with_new_keys_keeps_only_the_retirements() {
    let [_, ring] = rotation();
    let own = |seed| [Fingerprint::of_pem(&public(seed)).unwrap()];
    assert_eq!(ring.clone().restored_with(&own(1)), ring);
    let foreign = ring.restored_with(&own(9));
    assert!(!accepts(&node(9), &foreign, "main-2", 2) && !accepts(&node(1), &foreign, "main", 1));
}

#[test]
fn stored_form_is_read_again() {
    let stored = b"\x01{\"keys\":[{\"id\":\"main\",\"fingerprint\":\"00\",\"is_retired\":true}]}";
    assert_eq!(KeyRing::decode(stored).unwrap().encode(), stored);
    assert_eq!(KeyRing::decode(b"\x02{}"), Err(RingError::Unreadable));
}
