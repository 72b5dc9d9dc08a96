//! Times the JSON codec on the frames that most traffic consists of, in ns each.
//! `codec [CASE [COUNT]]` runs one case COUNT times, for a profiler.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "an example that measures real time")]

use std::hint::black_box;
use std::time::{Duration, Instant};

use roomkeeper_protocol::{
    Codec, Command, CommandKind, Commit, Data, Item, Limits, NewMessage, Publish, PublishOk, Push, Reply,
    Request, RoomRef,
};
use roomkeeper_types::{Epoch, MessageId, Offset, Timestamp, Via};

fn main() {
    let mut args = std::env::args().skip(1);
    let only = args.next();
    let count: Option<u32> = args.next().map(|count| count.parse().unwrap());
    for (name, mut run) in cases() {
        if only.as_ref().is_some_and(|only| *only != name) {
            continue;
        }
        if let Some(count) = count {
            (0..count).for_each(|_| run());
            continue;
        }
        let mut best = f64::MAX;
        for _ in 0..20 {
            let (begin, mut rounds) = (Instant::now(), 0_u32);
            while begin.elapsed() < Duration::from_millis(10) {
                (0..100).for_each(|_| run());
                rounds += 100;
            }
            best = best.min(begin.elapsed().as_secs_f64() * 1e9 / f64::from(rounds));
        }
        println!("{name:28} {best:8.0}");
    }
}

fn data(len: usize) -> Data {
    Data::json(format!("{{\"text\": \"{}\"}}", "Lorem ipsum ".repeat(len / 12))).unwrap()
}

fn item(offset: u64, len: usize) -> Item {
    Item {
        offset: Offset(offset),
        epoch: Epoch(3),
        id: MessageId(*b"0123456789abcdef"),
        from: "ann".parse().unwrap(),
        time: Timestamp(1_700_000_000_000),
        sent: Some(Timestamp(1_700_000_000_000)),
        via: Via::Client,
        data: data(len),
        attributes: None,
    }
}

fn publish(count: u8, len: usize) -> Request {
    let message = |n| NewMessage {
        id: MessageId([n; 16]),
        data: data(len),
        sent: Some(Timestamp(1_700_000_000_000)),
        attributes: None,
    };
    let publish = Publish {
        room: RoomRef { room: Some("general".parse().unwrap()), life: None },
        messages: (0..count).map(message).collect(),
        expect: None,
        hold_ms: None,
        timeout_ms: None,
    };
    Request { id: 7, command: Command::Publish(publish) }
}

fn cases() -> Vec<(String, Box<dyn FnMut()>)> {
    const JSON: Codec = Codec::Json;
    let limits = Limits::default();
    let mut cases: Vec<(String, Box<dyn FnMut()>)> = Vec::new();
    let mut case = |name: String, run: Box<dyn FnMut()>| cases.push((name, run));
    for (count, len) in [(1, 128), (1, 1024), (1, 16384), (100, 128)] {
        let request = publish(count, len);
        let frame = JSON.encode_request(&request);
        case(
            format!("publish-encode-{count}x{len}"),
            Box::new(move || drop(black_box(JSON.encode_request(black_box(&request))))),
        );
        case(
            format!("publish-decode-{count}x{len}"),
            Box::new(move || drop(black_box(JSON.decode_request(black_box(&frame), &limits).unwrap()))),
        );
        let items: Vec<_> = (1..=count.into()).map(|offset| item(offset, len)).collect();
        let room = "general".parse().unwrap();
        let frame = JSON.encode_messages(&room, &items);
        case(
            format!("messages-encode-{count}x{len}"),
            Box::new(move || drop(black_box(JSON.encode_messages(&room, black_box(&items))))),
        );
        case(
            format!("messages-decode-{count}x{len}"),
            Box::new(move || drop(black_box(JSON.decode_server(black_box(&frame), |_| None).unwrap()))),
        );
    }
    let ack = PublishOk {
        epoch: Epoch(3),
        offsets: vec![Offset(123_456)],
        duplicates: vec![false],
        held: false,
        expires: None,
        answers: Vec::new(),
    };
    let ack = Ok(Reply::Publish(ack));
    let frame = JSON.encode_reply(7, &ack);
    case("ack-encode".to_owned(), Box::new(move || drop(black_box(JSON.encode_reply(7, black_box(&ack))))));
    case(
        "ack-decode".to_owned(),
        Box::new(move || {
            drop(black_box(JSON.decode_server(black_box(&frame), |_| Some(CommandKind::Publish)).unwrap()));
        }),
    );
    let room = RoomRef { room: Some("general".parse().unwrap()), life: None };
    let consumer = "worker".parse().unwrap();
    let commit = Commit { room, consumer, offset: Offset(123_456), reset: false, user: None, lazy: false };
    let frame = JSON.encode_request(&Request { id: 7, command: Command::Commit(commit) });
    case(
        "commit-decode".to_owned(),
        Box::new(move || drop(black_box(JSON.decode_request(black_box(&frame), &limits).unwrap()))),
    );
    let held = JSON.encode_push(&Push::Held {
        room: "general".parse().unwrap(),
        items: vec![Item { offset: Offset(0), ..item(1, 128) }],
        expires: Timestamp(1_700_000_000_000),
    });
    case(
        "held-decode".to_owned(),
        Box::new(move || drop(black_box(JSON.decode_server(black_box(&held), |_| None).unwrap()))),
    );
    cases
}
