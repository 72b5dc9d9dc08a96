//! Which tokens are revoked. Pure: equal on every replica.
//!
//! ```text
//! 05    all revocations
//! ```

use bytes::Bytes;
use roomkeeper_auth::{Keeping, Revocation, Revocations, Subject};
use roomkeeper_consensus::versioned;
use roomkeeper_rows::{Rows, RowsError, Write};
use serde::{Deserialize, Serialize};

use crate::command::{MetaReply, Refusal};
use crate::format::Format;

const KEY: &[u8] = &[0x05];
const VERSION: u8 = 1;

/// A change of the revocations. May be ordered twice: the second time changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RevocationOrder {
    /// These tokens are not valid any more.
    Add(Revocation),
    /// They are again, unless they have expired.
    Remove(Subject),
}

/// What the rows hold: nothing until the first revocation.
pub(crate) fn read<R: Rows>(rows: &R) -> Result<Revocations, RowsError> {
    let Some(row) = rows.get(KEY)? else { return Ok(Revocations::default()) };
    versioned::decode(VERSION, &row).map_err(|error| RowsError::Io(Box::new(error)))
}

pub(crate) fn write(revocations: &Revocations) -> Write {
    Write::Put(Bytes::from_static(KEY), versioned::encode(VERSION, revocations))
}

/// Carries out an order. What is refused changes nothing.
pub(crate) fn change(revocations: &mut Revocations, order: RevocationOrder, format: Format) -> MetaReply {
    let keeping = match format.0 {
        ..5 => Keeping::UntilEnd,
        5..8 => Keeping::WhileThereIsSpace,
        8.. => Keeping::WithPermanentSignOuts,
    };
    match order {
        RevocationOrder::Add(revocation) => match revocations.add(revocation, keeping) {
            Ok(()) => MetaReply::Done,
            Err(refusal) => MetaReply::Refused(Refusal::Revocation(refusal)),
        },
        RevocationOrder::Remove(subject) => {
            revocations.remove(&subject);
            MetaReply::Done
        }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_rows::MemRows;
    use roomkeeper_types::Timestamp;

    use super::*;

    #[test]
    fn revocations_are_read_back_from_their_row() {
        let mut rows = MemRows::default();
        assert_eq!(read(&rows).unwrap(), Revocations::default());
        let mut revocations = Revocations::default();
        let subjects = [Subject::User("ann".into()), Subject::Id("1".into()), Subject::Key("main".into())];
        for (subject, issued_before) in subjects.into_iter().zip([None, Some(Timestamp(7)), None]) {
            let revocation =
                Revocation { subject, issued_before, until: Timestamp(9), by: "op".into(), at: Timestamp(1) };
            assert_eq!(
                change(&mut revocations, RevocationOrder::Add(revocation), Format(5)),
                MetaReply::Done
            );
        }
        rows.apply_writes(&[write(&revocations)]);
        assert_eq!(read(&rows).unwrap(), revocations);
        assert_eq!(revocations.iter().count(), 3);
    }

    #[test]
    fn ended_revocation_is_kept_from_format_5_on() {
        for (format, kept) in [(Format(4), 1), (Format(5), 2)] {
            let mut revocations = Revocations::default();
            for time in [1, 5] {
                let revocation = Revocation {
                    subject: Subject::Id(time.to_string()),
                    issued_before: None,
                    until: Timestamp(time + 1),
                    by: "op".into(),
                    at: Timestamp(time),
                };
                change(&mut revocations, RevocationOrder::Add(revocation), format);
            }
            assert_eq!(revocations.iter().count(), kept);
        }
    }
}
