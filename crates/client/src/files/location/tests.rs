use super::picture::{FINDS_MAX, MARGIN_BYTES, WINDOW_BYTES};
use super::*;

#[derive(Default)]
struct Vector {
    title: &'static str,
    input: Vec<u8>,
    output: Vec<u8>,
}

fn decode(line: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (index, part) in line.split('`').enumerate() {
        if index % 2 == 1 {
            bytes.extend(part.bytes());
        } else {
            let hex = part.replace(' ', "");
            bytes.extend(
                (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()),
            );
        }
    }
    bytes
}

fn vectors() -> impl Iterator<Item = Vector> {
    include_str!("vectors.txt").split("\n\n").skip(1).map(|paragraph| {
        let (title, lines) = paragraph.split_once('\n').unwrap();
        let mut vector = Vector { title, ..Vector::default() };
        for line in lines.lines() {
            let (old, new) = line.split_once(" => ").unwrap_or((line, line));
            vector.input.extend(decode(old));
            match new {
                "zeros" => vector.output.resize(vector.input.len(), 0),
                "blanks" => vector.output.resize(vector.input.len(), b' '),
                _ => vector.output.extend(decode(new)),
            }
        }
        vector
    })
}

/// Cleans the bytes piece by piece, and returns whether they may keep a location.
fn clean(bytes: &mut [u8], piece_bytes: usize) -> bool {
    let mut scan = Scan::new(&bytes[..bytes.len().min(HEAD_BYTES)], bytes.len() as u64);
    while let Some(wanted) = scan.next_read() {
        scan.feed(bytes[wanted.start as usize..wanted.end as usize].to_vec());
    }
    for (index, piece) in bytes.chunks_mut(piece_bytes).enumerate() {
        scan.apply((index * piece_bytes) as u64, piece);
    }
    scan.may_keep_location("", false)
}

#[test]
fn only_the_location_changes() {
    for Vector { title, mut input, output } in vectors() {
        assert_eq!(clean(&mut input, 7), title.starts_with("may keep:"), "{title}");
        assert_eq!(input, output, "{title}");
    }
}

#[test]
fn metadata_may_cross_the_edge_of_a_window() {
    for Vector { title, input, output } in vectors().take(2) {
        for edge in [WINDOW_BYTES - MARGIN_BYTES, WINDOW_BYTES] {
            let length = edge - 60;
            let pixels = [&(length as u32).to_be_bytes()[..], b"IDAT", &vec![1; length + 4]].concat();
            let pad = |bytes: &[u8]| [&bytes[..8], &pixels, &bytes[8..], &pixels].concat();
            let mut padded = pad(&input);
            assert!(!clean(&mut padded, WINDOW_BYTES), "{title}");
            assert!(padded == pad(&output), "{title}");
        }
    }
}

#[test]
fn damaged_file_keeps_its_signature_and_causes_no_panic() {
    for Vector { title, input, .. } in vectors() {
        for at in 4..input.len() {
            let with = |byte: u8| [&input[..at], &[byte], &input[at + 1..]].concat();
            for mut damaged in [input[..at].to_vec(), with(0), with(0xff)] {
                clean(&mut damaged, WINDOW_BYTES);
                assert_eq!(damaged[..4], input[..4], "{title}, byte {at}");
            }
        }
    }
}

#[test]
fn frames_of_a_large_video_are_not_read() {
    let size: u64 = 5 << 30;
    let head = [&b"\0\0\0\x01mdat"[..], &size.to_be_bytes()].concat();
    let mut index = *b"\0\0\0\x1cmoov\0\0\0\x14udta\0\0\0\x0c\xa9xyz+1+2";
    let mut scan = Scan::new(&head, size + index.len() as u64);
    assert_eq!(scan.next_read(), Some(0..16));
    scan.feed(head);
    while let Some(wanted) = scan.next_read() {
        scan.feed(index[(wanted.start - size) as usize..(wanted.end - size) as usize].to_vec());
    }
    scan.apply(size, &mut index);
    assert!(index.ends_with(b"free\0\0\0\0"));
    assert!(!scan.may_keep_location("", false));
}

#[test]
fn scan_gives_up_on_endless_signatures() {
    let mut bytes = [&b"\xff\xd8\xff"[..], &b"MM\0*".repeat(FINDS_MAX + 1)].concat();
    assert!(clean(&mut bytes, WINDOW_BYTES));
}
