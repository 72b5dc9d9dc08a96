//! The file of `roomkeeper audit export`. docs/reference/admin-api.md explains it for those who check it with programs of their own.
//!
//! ```text
//! {"checkpoint":"…"}                    a signed note: what the room's log was
//! {"earlier":"…","proof":["…"]}         maybe: an earlier one, and that the log still had all of it (RFC 6962, 2.1.2)
//! {"room":"a","life":"…","offset":7,…   a message: this line is the leaf, without the line break
//! {"proof":["…"]}                       that it is in the log, at the index offset - 1 (RFC 6962, 2.1.1)
//! …
//! ```

use std::fmt;
use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ct_merkle::{ConsistencyProof, InclusionProof, RootHash};
use roomkeeper_auth::{Checkpoint, Note, NoteError, NoteKey};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::Sha256;

use crate::cli::input::json_fault;

/// The first line.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Head {
    pub(super) checkpoint: String,
}

/// The second one, if there is an earlier checkpoint.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Earlier {
    pub(super) earlier: String,
    pub(super) proof: Vec<String>,
}

/// What follows each message.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Proof {
    pub(super) proof: Vec<String>,
}

/// Where a message says it is.
#[derive(Deserialize)]
struct Place {
    room: String,
    life: String,
    offset: u64,
}

/// A line that is no message.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Line {
    Head(Head),
    Earlier(Earlier),
    Proof(Proof),
}

impl Line {
    pub(super) fn write(&self, out: &mut impl Write) -> io::Result<()> {
        serde_json::to_writer(&mut *out, self)?;
        out.write_all(b"\n")
    }
}

/// What a file proves.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Evidence {
    pub(super) checkpoint: Checkpoint,
    /// When the cluster has signed it. Times are in seconds since the Unix epoch.
    pub(super) signed: u64,
    /// Messages of the file.
    pub(super) messages: u64,
    /// Offsets of the first and the last one.
    pub(super) offsets: Option<(u64, u64)>,
    /// Size and time of an earlier checkpoint, of which nothing was changed or removed.
    pub(super) earlier: Option<(u64, u64)>,
    /// Who else has signed, and when.
    pub(super) witnesses: Vec<(String, u64)>,
}

/// Why a file proves nothing.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Wrong {
    /// From 1.
    line: usize,
    why: String,
}

impl fmt::Display for Wrong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.why)
    }
}

fn wrong(line: usize) -> impl Fn(&dyn fmt::Display) -> Wrong {
    move |why| Wrong { line, why: why.to_string() }
}

/// The lines with their numbers. Blank lines and the blanks around a line are no part of what is proven.
fn lines(file: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(file.lines().map(str::trim_ascii)).filter(|(_, line)| !line.is_empty())
}

/// The signed note of a file.
pub(super) fn checkpoint_of(file: &str) -> anyhow::Result<String> {
    let head: Head = serde_json::from_str(lines(file).next().unwrap_or_default().1)?;
    Ok(head.checkpoint)
}

/// Checks a whole file. Its checkpoints are signed with any of these keys of the cluster.
///
/// # Errors
/// The first line that is wrong.
pub(super) fn verify(file: &str, keys: &[NoteKey], witnesses: &[NoteKey]) -> Result<Evidence, Wrong> {
    let mut lines = lines(file).peekable();
    let (at, first) = lines.next().unwrap_or((1, ""));
    let Head { checkpoint: note } = read(at, first)?;
    let (checkpoint, signed, key) = signed(&note, keys).map_err(|error| wrong(at)(&error))?;
    let root = root(&checkpoint);
    let cosigned = |witness: &NoteKey| -> Result<(String, u64), Wrong> {
        let time = Note::read(&note).and_then(|note| note.check(witness)).and_then(|time| {
            // The cluster is no witness of itself.
            let time = time.filter(|_| witness.name() != key.name());
            time.ok_or_else(|| NoteError::Unsigned(witness.to_string()))
        });
        Ok((witness.name().to_owned(), time.map_err(|error| wrong(at)(&error))?))
    };
    let witnesses = witnesses.iter().map(cosigned).collect::<Result<_, _>>()?;

    let mut earlier = None;
    if let Some((at, line)) = lines.next_if(|(_, line)| line.starts_with(r#"{"earlier":"#)) {
        let read: Earlier = read(at, line)?;
        let (before, signed, _) = self::signed(&read.earlier, keys).map_err(|error| wrong(at)(&error))?;
        if before.origin != checkpoint.origin {
            return Err(wrong(at)(&"the earlier checkpoint belongs to another log"));
        }
        let proof = ConsistencyProof::try_from_bytes(hashes(at, &read.proof)?);
        let checked = proof.and_then(|proof| root.verify_consistency(&self::root(&before), &proof));
        // Of an empty log nothing can be missing.
        if checked.is_err() && before.size > 0 {
            return Err(wrong(at)(&"the log does not extend the earlier checkpoint"));
        }
        earlier = Some((before.size, signed));
    }

    let (mut messages, mut offsets) = (0, None::<(u64, u64)>);
    while let Some((at, message)) = lines.next() {
        let Place { room, life, offset } = read(at, message)?;
        if format!("{}/{room}/{life}", key.name()) != checkpoint.origin {
            return Err(wrong(at)(
                &"the message belongs to another room than the checkpoint, or to a deleted room of that name",
            ));
        }
        if offsets.is_some_and(|(_, last)| offset <= last) {
            return Err(wrong(at)(&"the message's offset is not after the previous one"));
        }
        let (proof_at, line) = lines.next().ok_or_else(|| wrong(at)(&"its proof is missing"))?;
        let Proof { proof } = read(proof_at, line)?;
        let proof = InclusionProof::<Sha256>::try_from_bytes(hashes(proof_at, &proof)?);
        let checked = proof.and_then(|proof| root.verify_inclusion(&message, offset.wrapping_sub(1), &proof));
        if checked.is_err() {
            let why = "the message does not match the log: it was changed, or its proof on the next line was";
            return Err(wrong(at)(&why));
        }
        messages += 1;
        offsets = Some((offsets.map_or(offset, |(first, _)| first), offset));
    }
    Ok(Evidence { checkpoint, signed, messages, offsets, earlier, witnesses })
}

fn read<T: DeserializeOwned>(at: usize, line: &str) -> Result<T, Wrong> {
    serde_json::from_str(line).map_err(|error| wrong(at)(&json_fault(&error)))
}

/// A checkpoint of the cluster that has one of these keys, when it was signed, and with which.
fn signed<'k>(note: &str, keys: &'k [NoteKey]) -> Result<(Checkpoint, u64, &'k NoteKey), NoteError> {
    let note = Note::read(note)?;
    let mut failure = NoteError::Unsigned(String::new());
    for key in keys {
        match note.check(key) {
            Ok(Some(signed)) => return Ok((note.checkpoint()?, signed, key)),
            // The cluster always signs the time.
            Ok(None) => failure = NoteError::Unsigned(key.to_string()),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn root(checkpoint: &Checkpoint) -> RootHash<Sha256> {
    RootHash::new(checkpoint.root.into(), checkpoint.size)
}

fn hashes(at: usize, proof: &[String]) -> Result<Vec<u8>, Wrong> {
    let hash = |text: &String| STANDARD.decode(text).ok().filter(|hash| hash.len() == 32);
    let hashes: Option<Vec<_>> = proof.iter().map(hash).collect();
    hashes.map(|hashes| hashes.concat()).ok_or_else(|| wrong(at)(&"expected hashes of 32 bytes in base64"))
}

#[cfg(test)]
mod tests {
    use ct_merkle::mem_backed_tree::MemoryBackedTree;
    use roomkeeper_auth::NoteSigner;

    use super::*;

    const NAME: &str = "roomkeeper/c";

    fn cluster() -> NoteSigner {
        NoteSigner::new(NAME.to_owned(), &[1; 32])
    }

    fn message(offset: u64) -> String {
        format!(r#"{{"room":"a","life":"0-1-0","offset":{offset},"data":"message {offset}"}}"#)
    }

    fn tree(size: u64) -> MemoryBackedTree<Sha256, String> {
        let mut tree = MemoryBackedTree::new();
        (1..=size).for_each(|offset| tree.push(message(offset)));
        tree
    }

    fn note(size: u64) -> String {
        let root = tree(size).root().as_bytes()[..].try_into().unwrap();
        let text = Checkpoint { origin: format!("{NAME}/a/0-1-0"), size, root }.to_string();
        [&*text, "\n", &cluster().sign(&text), &cluster().cosign(&text, 1_700_000_000 + size)].concat()
    }

    fn texts(proof: &[u8]) -> Vec<String> {
        proof.chunks(32).map(|hash| STANDARD.encode(hash)).collect()
    }

    /// A file with these messages of seven, and the checkpoint of three as an earlier one.
    fn file(offsets: &[u64]) -> String {
        let (tree, mut out) = (tree(7), Vec::new());
        Line::Head(Head { checkpoint: note(7) }).write(&mut out).unwrap();
        let proof = texts(tree.prove_consistency(4).as_bytes());
        Line::Earlier(Earlier { earlier: note(3), proof }).write(&mut out).unwrap();
        for offset in offsets {
            writeln!(out, "{}", message(*offset)).unwrap();
            let proof = texts(tree.prove_inclusion(*offset as usize - 1).as_bytes());
            Line::Proof(Proof { proof }).write(&mut out).unwrap();
        }
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn file_proves_its_messages_and_that_nothing_before_was_changed() {
        let evidence = verify(&file(&[2, 3, 6]), &[cluster().key()], &[]).unwrap();
        assert_eq!((evidence.messages, evidence.offsets), (3, Some((2, 6))));
        assert_eq!((evidence.checkpoint.size, evidence.signed), (7, 1_700_000_007));
        assert_eq!(evidence.earlier, Some((3, 1_700_000_003)));
        assert_eq!(verify(&file(&[]), &[cluster().key()], &[]).unwrap().messages, 0);
    }

    #[test]
    fn blanks_and_line_ends_change_nothing_and_lines_keep_their_numbers() {
        let (clean, keys) = (file(&[2, 3]), [cluster().key()]);
        let evidence = verify(&clean, &keys, &[]).unwrap();
        for saved in [clean.replace('\n', " \r\n\r\n"), clean.trim_end().to_owned()] {
            assert_eq!(verify(&saved, &keys, &[]).unwrap(), evidence);
        }
        let wrong = verify(&format!("\n{clean}\n{{n\n"), &keys, &[]).unwrap_err();
        assert_eq!(wrong.to_string(), "line 9: key must be a string at column 2");
    }

    #[test]
    fn any_byte_that_was_changed_is_found_in_its_line() {
        let file = file(&[2, 3]);
        let lines = |end: usize| 1 + file.bytes().take(end).filter(|byte| *byte == b'\n').count();
        for at in 0..file.len() {
            for bit in [1, 2, 32] {
                let mut changed = file.clone().into_bytes();
                changed[at] ^= bit;
                let Ok(changed) = String::from_utf8(changed) else { continue };
                let found = verify(&changed, &[cluster().key()], &[]);
                let Err(Wrong { line, why }) = found else { panic!("byte {at} of {changed}") };
                // A proof is named by its message, and a line break belongs to two lines.
                assert!((lines(at) - 1..=lines(at) + 1).contains(&line), "byte {at}: line {line}: {why}");
            }
        }
    }

    #[test]
    fn witness_that_was_asked_for_must_have_signed() {
        let witness = NoteSigner::new("witness.example".to_owned(), &[2; 32]);
        let key = [witness.witness_key()];
        let refused = verify(&file(&[2]), &[cluster().key()], &key).unwrap_err();
        assert!(
            refused
                .to_string()
                .starts_with("line 1: the checkpoint is not signed with the key witness.example+")
        );
        let text = note(7).split_once("\n\n").unwrap().0.to_owned() + "\n";
        let mut out = Vec::new();
        Line::Head(Head { checkpoint: note(7) + &witness.cosign(&text, 1_800_000_000) })
            .write(&mut out)
            .unwrap();
        let evidence = verify(std::str::from_utf8(&out).unwrap(), &[cluster().key()], &key).unwrap();
        assert_eq!(evidence.witnesses, [("witness.example".to_owned(), 1_800_000_000)]);
    }

    #[test]
    fn file_of_another_cluster_or_room_is_refused() {
        let other = NoteSigner::new(NAME.to_owned(), &[3; 32]);
        assert!(
            verify(&file(&[2]), &[other.key()], &[]).unwrap_err().why.contains("not signed with the key")
        );
        // Swapped proofs, doubled messages, and an end that was cut off.
        let whole = file(&[2, 3]);
        let mut lines: Vec<&str> = whole.lines().collect();
        assert_eq!(verify(&whole[..whole.len() - 9], &[cluster().key()], &[]).unwrap_err().line, 6);
        lines.swap(3, 5);
        assert_eq!(verify(&(lines.join("\n") + "\n"), &[cluster().key()], &[]).unwrap_err().line, 3);
        lines.truncate(2);
        lines.extend([whole.lines().nth(2).unwrap(), whole.lines().nth(3).unwrap()].repeat(2));
        assert_eq!(verify(&(lines.join("\n") + "\n"), &[cluster().key()], &[]).unwrap_err().line, 5);
    }
}
