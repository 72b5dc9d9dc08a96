//! Runs a trace file and compares what it says with what happens.

mod parse;
mod render;

use std::fmt::Write as _;

use roomkeeper_room::read::{AppRange, NameRange};
use roomkeeper_room::{Applier, Batch, Command, CursorId, MemRows, Quotas, Rules, Write, message_log, read};
use roomkeeper_types::{
    Epoch, LifeId, LogIndex, LogPosition, Offset, RoomName, ShardCount, ShardId, Timestamp,
};

use parse::Words;

/// From the folder of the crate, where cargo runs its tests.
pub(crate) const DIR: &str = "tests/traces";

pub(crate) fn check(name: &str) {
    let path = format!("{DIR}/{name}.trace");
    let wanted = std::fs::read_to_string(&path).unwrap();
    let happened = play(&wanted);
    if std::env::var_os("UPDATE_TRACES").is_some() {
        std::fs::write(&path, happened).unwrap();
    } else {
        assert!(wanted == happened, "{path} differs; what happened:\n\n{happened}");
    }
}

/// The trace with its outputs as they come out now.
fn play(trace: &str) -> String {
    let mut world = World::new();
    let mut out = String::new();
    for line in trace.lines() {
        let input = line.strip_prefix("> ");
        if input.is_some() || line.is_empty() || line.starts_with('#') {
            writeln!(out, "{line}").unwrap();
        }
        if let Some(input) = input {
            out.push_str(&world.carry_out(input));
        }
    }
    out
}

struct World {
    rows: MemRows,
    shard: ShardId,
    shards: ShardCount,
    epoch: u64,
    index: u64,
    time: u64,
    quotas: Quotas,
}

impl World {
    fn new() -> Self {
        let shards = ShardCount::new(1).unwrap();
        let (rows, quotas) = (MemRows::default(), Quotas::NONE);
        Self { rows, shard: ShardId(0), shards, epoch: 1, index: 0, time: 1000, quotas }
    }

    fn carry_out(&mut self, line: &str) -> String {
        let mut words = Words::of(line);
        match words.next() {
            "epoch" => self.epoch = words.number(),
            "quotas" => self.quotas = parse::quotas(&words),
            "shard" => {
                self.shard = ShardId(words.number() as u32);
                assert_eq!(words.next(), "of");
                self.shards = ShardCount::new(words.number() as u32).unwrap();
            }
            // Damage.
            "lose" => {
                let life = self.life(&words.parse());
                let key = message_log::keys::message(life, Offset(words.number()));
                self.rows.apply_writes(&[Write::Delete(key.to_vec().into())]);
            }
            "info" => return render::info(read::room(&self.rows, &words.parse()).unwrap()),
            "rows" => return render::rows(&self.rows),
            "history" => return self.history(words),
            "cursor" => {
                let life = self.life(&words.parse());
                let id = CursorId { consumer: words.parse(), user: parse::by(&words) };
                let cursor = read::cursor(&self.rows, life, &id).unwrap();
                return cursor.map_or(String::from("no cursor\n"), |offset| format!("{offset}\n"));
            }
            "holds" => {
                let life = self.life(&words.parse());
                let bytes = words.option("bytes").map_or(1 << 20, |bytes| bytes.parse().unwrap());
                let mut after = None;
                let mut pages = Vec::new();
                while let holds @ [.., last] = &read::holds(&self.rows, life, after, bytes).unwrap()[..] {
                    after = Some(last.id);
                    pages.push(holds.iter().map(render::hold).collect::<String>());
                }
                return pages.join("next page\n");
            }
            "due" => {
                let time = |name, default| words.option(name).map_or(default, |time| time.parse().unwrap());
                let times = Timestamp(time("since", 0))..=Timestamp(time("until", u64::MAX));
                let limit = words.option("limit").map_or(100, |limit| limit.parse().unwrap());
                return read::due(&self.rows, times, limit).unwrap().iter().map(render::due).collect();
            }
            "tells" => {
                let (until, bytes) = (words.option("until"), words.option("bytes"));
                let until = Timestamp(until.map_or(u64::MAX, |time| time.parse().unwrap()));
                let bytes = bytes.map_or(1 << 20, |bytes| bytes.parse().unwrap());
                let mut after = None;
                let mut pages = Vec::new();
                loop {
                    let page = read::tells(&self.rows, Timestamp(0)..=until, after.as_ref(), bytes).unwrap();
                    let Some((last, _)) = page.last() else { break };
                    after = Some(last.clone());
                    pages.push(page.iter().map(render::tell).collect::<String>());
                }
                return pages.join("next page\n");
            }
            "row" => {
                let life = self.life(&words.parse());
                let row = read::app_row(&self.rows, life, words.next().as_bytes()).unwrap();
                return row.map_or(String::from("no row\n"), |row| {
                    String::from_utf8_lossy(&row).into_owned() + "\n"
                });
            }
            "list" => {
                let life = self.life(&words.parse());
                let number = |name| words.option(name).map_or(100, |number| number.parse().unwrap());
                let after = words.option("after").map(|after| [after.as_bytes(), &[0]].concat());
                let range = AppRange {
                    prefix: words.option("prefix").unwrap_or_default().as_bytes(),
                    from: after.as_deref(),
                    before: words.option("before").map(str::as_bytes),
                    last: words.flag("last"),
                };
                let rows = read::app_rows(&self.rows, life, range, number("limit"), number("bytes")).unwrap();
                return rows.iter().map(render::app_row).collect();
            }
            "forwarded" => {
                let to = read::forward(&self.rows, &words.parse()).unwrap();
                return to.map_or(String::from("nowhere\n"), |shard| format!("to {shard}\n"));
            }
            "rooms" => {
                let prefix = words.option("prefix").unwrap_or_default();
                let range = NameRange { prefix, below: words.option("below"), after: words.option("after") };
                let number = |name| words.option(name).map_or(100, |number| number.parse().unwrap());
                let wanted = |name: &RoomName, _| {
                    Ok(words.option("only").is_none_or(|only| name.as_str().contains(only)))
                };
                let names =
                    read::names(&self.rows, range, number("limit"), &mut number("looks"), wanted).unwrap();
                let info = |(_, life)| render::info(read::life(&self.rows, life).unwrap());
                let next = names.next.map(|next| format!("next after {next}\n"));
                return names.found.into_iter().map(info).chain(next).collect();
            }
            _ => return self.run(line),
        }
        String::new()
    }

    fn history(&self, mut words: Words<'_>) -> String {
        let name = words.parse();
        let life: Option<LifeId> = words.option("life").map(|life| life.parse().unwrap());
        let life = life.unwrap_or_else(|| self.life(&name));
        let number = |name, default| words.option(name).map_or(default, |n| n.parse().unwrap());
        let (from, last) = (Offset(number("from", 1)), Offset(number("last", u64::MAX)));
        let (limit, bytes) = (number("limit", 100) as usize, number("bytes", 1 << 20) as usize);
        match read::history(&self.rows, life, from, last, limit, bytes) {
            Ok(items) => items.iter().map(|item| render::item(item) + "\n").collect(),
            Err(error) => format!("error: {error}\n"),
        }
    }

    fn life(&self, room: &RoomName) -> LifeId {
        read::room(&self.rows, room).unwrap().unwrap().life
    }

    fn run(&mut self, line: &str) -> String {
        let rows = self.rows.clone();
        let mut applier = Applier::new(&rows, self.shard, self.shards);
        let mut out = String::new();
        for entry in line.split(" | ") {
            self.index += 1;
            self.time += 1;
            let mut entry = entry;
            if let Some((time, rest)) = entry.strip_prefix('@').and_then(|entry| entry.split_once(' ')) {
                (self.time, entry) = (time.parse().unwrap(), rest);
            }
            let at = LogPosition { epoch: Epoch(self.epoch), index: LogIndex(self.index) };
            let command = |text| match text {
                "sweep" => {
                    Command::Sweep(read::due(&rows, Timestamp(0)..=Timestamp(self.time), 100).unwrap())
                }
                "delivered" => {
                    let tells = read::tells(&rows, Timestamp(0)..=Timestamp(self.time), None, usize::MAX);
                    Command::Sweep(tells.unwrap().into_iter().map(|(due, _)| due).collect())
                }
                _ => parse::command(text),
            };
            let commands: Vec<Command> = entry.split(" ; ").map(command).collect();
            // By way of its bytes, as an entry comes.
            let batch =
                Batch { time: Timestamp(self.time), quotas: self.quotas, rules: Rules::Format3, commands };
            let batch = Batch::decode(batch.encode()).unwrap();
            let mut effects = Vec::new();
            for outcome in applier.apply(at, batch, &mut effects).unwrap() {
                writeln!(out, "{}", render::outcome(&outcome)).unwrap();
            }
            effects.iter().for_each(|effect| out.push_str(&render::effect(effect)));
        }
        self.rows.apply_writes(&applier.into_writes());
        out
    }
}
