//! A node in memory: applies what apps do, at once, and hands out what they tell each other.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use roomkeeper_sandbox::{
    About, Accepted, Error, Event, Line, Options, Outcome, Page, Program, Publish, Range, Rows, Run, Runner,
    Seen, View,
};
use roomkeeper_types::{Access, AppCode, AppLimits, AppVersion, MessageId, Offset, Tell, Timestamp, Via};
use serde_json::Value;

/// The rows of one room. A page has few of them, so that long lists take several.
#[derive(Default)]
pub(crate) struct Room {
    pub(crate) rows: Mutex<BTreeMap<Bytes, Bytes>>,
    next: Mutex<Offset>,
    pub(crate) reads: Mutex<Vec<Range>>,
}

const PAGE_MAX: usize = 64;

impl Rows for Room {
    fn read(&self, range: Range) -> BoxFuture<'_, Option<Page>> {
        let rows = self.rows.lock().unwrap();
        let found =
            rows.range(range.from.clone()..range.to.clone()).map(|(key, row)| (key.clone(), row.clone()));
        let (all, limit) = (found.clone().count(), (range.limit as usize).min(PAGE_MAX));
        let skipped = if range.is_last { all.saturating_sub(limit) } else { 0 };
        let page = Page { rows: found.skip(skipped).take(limit).collect(), has_more: all > limit };
        self.reads.lock().unwrap().push(range);
        async { Some(page) }.boxed()
    }
}

pub(crate) struct World {
    pub(crate) runner: Runner,
    pub(crate) rooms: BTreeMap<String, Arc<Room>>,
    pub(crate) log: Arc<Mutex<Vec<Line>>>,
    /// The version that ran last, as views are told.
    pub(crate) ran_last: Option<AppVersion>,
    /// Rooms in which an event has failed. No others may have to rest.
    faulty: BTreeSet<String>,
    ids: u128,
}

/// What a publish led to.
#[derive(Debug, PartialEq)]
pub(crate) enum Answer {
    /// Answers, `null` where there is none.
    Ok(Vec<Value>),
    /// Index and reason.
    Refused(u32, String),
    /// For the app's author.
    Failed(String),
}

impl World {
    pub(crate) fn new(program: Program) -> Self {
        Self::with(program, false)
    }

    pub(crate) fn with(program: Program, is_fresh: bool) -> Self {
        Self::with_workers(program, is_fresh, NonZeroUsize::MIN)
    }

    pub(crate) fn with_workers(program: Program, is_fresh: bool, workers: NonZeroUsize) -> Self {
        let log = Arc::new(Mutex::new(Vec::new()));
        let lines = log.clone();
        let log_line = Arc::new(move |line| lines.lock().unwrap().push(line));
        let runner = Runner::start(Options {
            program,
            workers,
            limits: AppLimits::default(),
            is_fresh,
            log: log_line,
        });
        Self { runner, rooms: BTreeMap::new(), log, ran_last: None, faulty: BTreeSet::new(), ids: 0 }
    }

    pub(crate) async fn load(&self, app: &str, version: u64, source: &str) -> Result<About, String> {
        let entry = format!("{app}.ts");
        let files = BTreeMap::from([(entry.clone(), source.to_owned())]);
        self.load_code(app, version, AppCode { entry, files }).await
    }

    pub(crate) async fn load_code(&self, app: &str, version: u64, code: AppCode) -> Result<About, String> {
        self.runner.load(app.parse().unwrap(), AppVersion(version), code).await.unwrap()
    }

    /// Loads one of examples/apps.
    pub(crate) async fn load_example(&self, app: &str) -> About {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../examples/apps/{app}.ts"));
        self.load(app, 1, &std::fs::read_to_string(path).unwrap()).await.unwrap()
    }

    pub(crate) fn room(&mut self, name: &str) -> Arc<Room> {
        self.rooms.entry(name.to_owned()).or_default().clone()
    }

    pub(crate) fn publishes(&mut self, from: &str, via: Via, events: &[Value]) -> Publish {
        let event = |event: &Value| {
            self.ids += 1;
            Event::new(MessageId(self.ids.to_be_bytes()), event.to_string().into())
        };
        Publish {
            from: from.parse().unwrap(),
            via,
            can_manage: false,
            events: events.iter().map(event).collect(),
        }
    }

    pub(crate) fn run_of(&mut self, room: &str, publishes: Vec<Publish>) -> Run {
        Run {
            generation: 0,
            app: room.split(':').next().unwrap().parse().unwrap(),
            room: room.parse().unwrap(),
            access: Access::Token,
            next: *self.room(room).next.lock().unwrap(),
            is_settled: true,
            ran_last: None,
            now: Timestamp(1_000),
            publishes,
        }
    }

    /// Applies what an app did.
    pub(crate) fn apply(&mut self, room: &str, accepted: &Accepted) {
        let room = self.room(room);
        let mut rows = room.rows.lock().unwrap();
        for write in accepted.upgrade.iter().chain(accepted.events.iter().flat_map(|event| &event.writes)) {
            match &write.row {
                Some(row) => rows.insert(write.key.clone(), row.clone()),
                None => rows.remove(&write.key),
            };
        }
        let mut next = room.next.lock().unwrap();
        *next = accepted.next(*next);
    }

    /// Publishes, and then whatever apps tell because of it.
    pub(crate) async fn publish(&mut self, room: &str, from: &str, events: &[Value]) -> Answer {
        let publish = self.publishes(from, Via::Client, events);
        let (answer, tells) = self.run(room, publish).await;
        let mut due: VecDeque<_> = tells.into_iter().map(|tell| (room.to_owned(), tell)).collect();
        while let Some((from, tell)) = due.pop_front() {
            let room = tell.room.to_string();
            let via = if from == room { Via::Timer } else { Via::Room };
            let publish = self.publishes(&from, via, &[serde_json::from_slice(&tell.event).unwrap()]);
            let (answer, tells) = self.run(&room, publish).await;
            assert!(matches!(answer, Answer::Ok(_)), "{room}: {answer:?}");
            due.extend(tells.into_iter().map(|tell| (room.clone(), tell)));
        }
        answer
    }

    async fn run(&mut self, room: &str, publish: Publish) -> (Answer, Vec<Tell>) {
        let run = self.run_of(room, vec![publish]);
        let rows = self.room(room);
        let outcomes = loop {
            match self.runner.run(run.clone(), rows.clone()).await {
                // On a slow machine one such event is enough. The error says how long to wait.
                Err(Error::Rests(rest)) if self.faulty.contains(room) => tokio::time::sleep(rest).await,
                ran => break ran.unwrap(),
            }
        };
        match <[Outcome; 1]>::try_from(outcomes).unwrap() {
            [Outcome::Accepted(accepted)] => {
                self.apply(room, &accepted);
                let answer = |answer: &Option<Bytes>| {
                    answer.as_ref().map_or(Value::Null, |text| serde_json::from_slice(text).unwrap())
                };
                let answers = accepted.events.iter().map(|event| answer(&event.answer)).collect();
                // Time stands still here.
                let tells = accepted.events.into_iter().flat_map(|event| event.tells);
                (Answer::Ok(answers), tells.filter(|tell| tell.after_ms == 0).collect())
            }
            [Outcome::Refused(refusal)] => {
                let answer = match refusal.fault {
                    Some(fault) => {
                        self.faulty.insert(room.to_owned());
                        Answer::Failed(fault)
                    }
                    None => Answer::Refused(refusal.index, refusal.reason),
                };
                (answer, Vec::new())
            }
            [other] => panic!("{other:?}"),
        }
    }

    pub(crate) async fn see(&mut self, room: &str, view: &str, args: Value, from: &str) -> Seen {
        self.see_timed(room, view, args, from).await.0
    }

    pub(crate) async fn see_timed(
        &mut self,
        room: &str,
        view: &str,
        args: Value,
        from: &str,
    ) -> (Seen, std::time::Duration) {
        let view = View {
            app: room.split(':').next().unwrap().parse().unwrap(),
            room: room.parse().unwrap(),
            name: view.into(),
            args: args.to_string().into(),
            from: from.parse().unwrap(),
            ran_last: self.ran_last,
        };
        let rows = self.room(room);
        self.runner.view(view, rows).await.unwrap()
    }

    pub(crate) async fn value(&mut self, room: &str, view: &str, args: Value, from: &str) -> Value {
        match self.see(room, view, args, from).await {
            Seen::Value { value, .. } => serde_json::from_slice(&value).unwrap(),
            other => panic!("{other:?}"),
        }
    }
}

/// The worker as a process of its own.
pub(crate) fn process() -> Program {
    Program::Process(PathBuf::from(env!("CARGO_BIN_EXE_app-worker")), Vec::new())
}
