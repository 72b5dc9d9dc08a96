//! The layout of archives, and the refusal of bad ones.

use roomkeeper_slack::{Error, Kind};
use serde_json::json;

use crate::export::{Converted, general, open, zip};

const DAY: &str = "general/2020-09-13.json";

fn one_message() -> String {
    json!([{ "ts": "1600000001.000100", "user": "U1", "text": "hello" }]).to_string()
}

/// Changes the unpacked size that the directory claims for the last file.
fn claim_size(archive: &mut [u8], size: u32) {
    let header = archive.windows(4).rposition(|bytes| bytes == b"PK\x01\x02").unwrap();
    archive[header + 24..header + 28].copy_from_slice(&size.to_le_bytes());
}

#[test]
fn all_kinds_of_conversation_are_found_also_in_an_export_that_was_packed_again() {
    let archive = zip(&[
        ("export/groups.json", json!([{ "id": "G1", "name": "チャネル" }, { "id": "../x" }, 7]).to_string()),
        (
            "export/mpims.json",
            json!([{ "id": "G2", "name": "mpdm-1", "members": ["U1", "U2", "U3"] }]).to_string(),
        ),
        ("export/dms.json", json!([{ "id": "D1", "members": ["U2", "U9"] }]).to_string()),
        ("export/チャネル/2020-09-13.json", one_message()),
        ("__MACOSX/export/チャネル/._2020-09-13.json", String::new()),
        ("export/stray/2020-09-13.json", one_message()),
    ]);
    let workspace = open(&archive).unwrap();
    let found: Vec<_> = workspace.conversations().iter().map(|it| (it.kind, it.title.as_str())).collect();
    assert_eq!(found, [(Kind::Private, "チャネル"), (Kind::Group, "U1, U2, U3"), (Kind::Direct, "U2, U9")]);
    let (user, other) = workspace.conversations()[2].pair().unwrap();
    assert_eq!([user.as_str(), other.as_str()], ["bob", "slack:U9"]);
    let problems = workspace.report().problems.join("\n");
    for expected in ["../x is invalid", "an element is left out", "export/stray/: no list", "ann@example.com"]
    {
        assert!(problems.contains(expected), "{problems}");
    }
    assert_eq!(Converted::of(&archive, None).unwrap().report.messages, 1);
}

#[test]
fn cut_archive_and_other_archive_are_refused() {
    let archive = general(&[(DAY, one_message())]);
    for length in [0, archive.len() / 2, archive.len() - 30] {
        assert!(matches!(open(&archive[..length]), Err(Error::NotAnArchive(_))), "{length}");
    }
    assert!(matches!(open(&zip(&[("notes.txt", String::new())])), Err(Error::NotAnExport)));
}

#[test]
fn archive_that_claims_too_much_is_refused_before_anything_is_unpacked() {
    for (size, reason) in [(2 << 30, "more than 1 GiB"), (100 << 20, "300 times its size")] {
        let mut archive = general(&[(DAY, one_message())]);
        claim_size(&mut archive, size);
        assert!(matches!(open(&archive), Err(Error::TooLarge(why)) if why.contains(reason)), "{size}");
    }
}

#[test]
fn file_that_expands_beyond_its_claim_or_has_an_endless_element_fails_its_conversation() {
    let mut archive = general(&[(DAY, format!("[\"{}\"]", "a".repeat(9 << 20)))]);
    assert!(matches!(Converted::of(&archive, None), Err(Error::TooLarge(why)) if why.contains(DAY)));
    claim_size(&mut archive, 100);
    assert!(matches!(Converted::of(&archive, None), Err(Error::Damaged { file, .. }) if file == DAY));
}

#[test]
fn day_that_is_no_json_costs_only_its_own_messages() {
    let archive = general(&[("general/2020-09-12.json", "[{\"ts\":".to_owned()), (DAY, one_message())]);
    let report = Converted::of(&archive, None).unwrap().report;
    assert_eq!((report.messages, report.problems.len()), (1, 1));
}
