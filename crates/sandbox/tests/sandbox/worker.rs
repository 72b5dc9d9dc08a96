//! What the node can rely on, whatever apps do to the worker.

use std::io::Read;
use std::num::NonZeroUsize;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use roomkeeper_sandbox::{Error, Outcome, Page, Program, Range, Refusal, Rows, Run, Seen};
use roomkeeper_types::{AppVersion, Offset, RowWrite, Via};
use serde_json::{Value, json};

use crate::world::{Answer, Room, World, process};

/// `stuck` never comes back from a built-in function that looks at no clock.
const COUNTER: &str = "
    import { app, send, table, value } from 'roomkeeper:app';
    const count = value<number>('count');
    const rows = table<number>('rows');
    let variable = 0;
    const left: unknown[] = [];
    export default app({
      on: {
        add() { count.set((count.get() ?? 0) + 1); return count.get(); },
        draw: (_, { id, now }) => [id, now, Date.now(), Math.random(), Math.random()],
        stuck() { Array.prototype.reverse.call({ length: 2 ** 53 - 1 }); },
        sends() { send('a'); send('b'); },
        remember: () => ++variable, work() { let sum = 0; for (let at = 0; at < 5_000; at++) sum += at; return sum; },
        leak() { for (let at = 0; at < 20; at++) left.push(new Uint8Array(2 ** 20)); return 'fine'; },
        say() { console.log('hello', { a: 1 }); for (let at = 0; at < 200; at++) console.warn(at); },
        list: () => rows.list().length,
        read({ from, to }) { let read = 0; for (let at = from; at < to; at++) if (rows.get(`${at}`)) read++; return read; },
        guess() { try { return count.get() ?? 'none'; } catch { return 'guessed'; } },
        all: () => rows.list({ last: 1000 }).length,
      },
      views: {
        stuck() { Array.prototype.reverse.call({ length: 2 ** 53 - 1 }); },
        count: () => count.get(),
        long: () => 'x'.repeat(256 * 1024 - 1),
        loop() { for (;;); },
        write() { count.set(1); },
        many: () => rows.list().length,
      },
    });";

fn event(kind: &str) -> [Value; 1] {
    [json!({ "type": kind })]
}

async fn world(program: Program) -> World {
    let world = World::new(program);
    world.load("counter", 1, COUNTER).await.unwrap();
    world
}

/// A run of events to one room, one publish each.
fn run(world: &mut World, kinds: &[&str]) -> Run {
    let publishes = kinds.iter().map(|kind| world.publishes("ann", Via::Client, &event(kind))).collect();
    world.run_of("counter:1", publishes)
}

fn answer(outcome: &Outcome) -> Value {
    match outcome {
        Outcome::Accepted(accepted) => {
            serde_json::from_slice(accepted.events[0].answer.as_ref().unwrap()).unwrap()
        }
        other => panic!("{other:?}"),
    }
}

/// Runs publishes as a room's queue does: what did not run is run again when everything before it is applied.
async fn run_all(world: &mut World, mut left: Run) -> Vec<Outcome> {
    let (room, rows, mut outcomes) = (left.room.to_string(), world.room(left.room.as_str()), Vec::new());
    while !left.publishes.is_empty() {
        let ran = world.runner.run(left.clone(), rows.clone()).await.unwrap();
        let ran: Vec<_> = ran.into_iter().take_while(|outcome| *outcome != Outcome::Unsettled).collect();
        for outcome in &ran {
            if let Outcome::Accepted(accepted) = outcome {
                world.apply(&room, accepted);
                left.next = accepted.next(left.next);
            }
        }
        left.publishes.drain(..ran.len());
        outcomes.extend(ran);
    }
    outcomes
}

#[tokio::test]
async fn event_that_ends_its_worker_twice_is_refused_and_the_others_are_run() {
    let mut world = world(process()).await;
    let runner = world.runner.clone();
    let others: Vec<_> = (0..20)
        .map(|room| Run {
            room: format!("counter:other{room}").parse().unwrap(),
            ..run(&mut world, &["add"])
        })
        .collect();
    let others = async {
        let mut answers = Vec::new();
        for other in others {
            answers.push(answer(&runner.run(other, Arc::new(Room::default())).await.unwrap()[0]));
        }
        answers
    };
    let stuck = run(&mut world, &["add", "stuck", "add"]);
    let (outcomes, others) = tokio::join!(run_all(&mut world, stuck), others);
    assert_eq!((answer(&outcomes[0]), answer(&outcomes[2])), (json!(1), json!(2)));
    let Outcome::Refused(refusal) = &outcomes[1] else { panic!("{outcomes:?}") };
    assert_eq!(refusal.fault.as_deref(), Some("it ended the worker twice: it ran longer than 250ms"));
    assert_eq!(others, vec![json!(1); 20]);
    assert_eq!(world.runner.workers_lost().load(Ordering::Relaxed), 2);
}

/// The worker forgets a room's rows after each publish if it has read more of them than it keeps.
#[tokio::test]
async fn publishes_run_upon_each_other_also_in_a_room_that_the_worker_cannot_keep() {
    let mut world = world(Program::Thread).await;
    let rows = world.room("counter:1");
    let row = Bytes::from(format!("\"{}\"", "x".repeat(64 << 10)));
    rows.rows.lock().unwrap().extend((0..1_100).map(|at| (format!("rows\0{at}").into(), row.clone())));
    for part in 0..22 {
        let read = json!({ "type": "read", "from": 50 * part, "to": 50 * part + 50 });
        assert_eq!(world.publish("counter:1", "ann", &[read]).await, Answer::Ok(vec![json!(50)]));
    }
    let adds = run(&mut world, &["add", "add", "add"]);
    let outcomes = run_all(&mut world, adds).await;
    assert_eq!(outcomes.iter().map(answer).collect::<Vec<_>>(), [1, 2, 3]);
}

async fn refusal(world: &mut World, view: &str) -> Refusal {
    match world.see("counter:1", view, json!({}), "ann").await {
        Seen::Refused { refusal, .. } => refusal,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn view_that_fails_names_file_and_line_and_what_it_read() {
    let mut world = world(Program::Thread).await;
    for (view, line, says) in [
        ("long", 24, "has 262145 characters: at most 262144 are allowed"),
        ("loop", 25, "ran longer than 50ms"),
        ("write", 26, "a view only reads"),
    ] {
        let fault = refusal(&mut world, view).await.fault.unwrap();
        assert!(fault.contains(&format!("counter.ts:{line}")) && fault.contains(says), "{view}: {fault}");
    }
    let rows = world.room("counter:1");
    rows.rows.lock().unwrap().extend((0..1_001).map(|at| (format!("rows\0{at:04}").into(), "1".into())));
    let Seen::Refused { reads, .. } = world.see("counter:1", "many", json!({}), "ann").await else {
        panic!()
    };
    assert!(reads.includes(b"rows\x000500") && !reads.from, "fewer rows are another result: {reads:?}");
}

/// Until the first event under the new version its rows are the old ones.
#[tokio::test]
async fn view_of_a_new_version_sees_the_rows_as_that_will_change_them() {
    let mut world = world(Program::Thread).await;
    world.publish("counter:1", "ann", &event("add")).await;
    let upgrade =
        COUNTER.replace("export default app({", "export default app({ upgrade: () => count.set(7),");
    world.load("counter", 2, &upgrade).await.unwrap();
    assert_eq!(world.value("counter:1", "count", json!({}), "ann").await, 1);
    world.ran_last = Some(AppVersion(1));
    assert_eq!(world.value("counter:1", "count", json!({}), "ann").await, 7);
    world.ran_last = Some(AppVersion(2));
    assert_eq!(world.value("counter:1", "count", json!({}), "ann").await, 1);
}

/// Together they take longer than one event may, and less than all of them may, on slow machines too.
#[tokio::test]
async fn many_events_of_one_publish_have_time_for_all_of_them() {
    let mut world = world(process()).await;
    let publish = world.publishes("ann", Via::Client, &vec![json!({ "type": "work" }); 1_000]);
    let (run, rows) = (world.run_of("counter:1", vec![publish]), world.room("counter:1"));
    assert_eq!(answer(&world.runner.run(run, rows).await.unwrap()[0]), 12_497_500);
}

#[tokio::test]
async fn view_that_ends_its_worker_twice_is_refused() {
    let mut world = world(process()).await;
    let refusal = refusal(&mut world, "stuck").await;
    assert!(refusal.fault.unwrap().contains("ended the worker twice"));
    assert_eq!(world.value("counter:1", "count", json!({}), "ann").await, Value::Null);
}

/// Starts a worker that gets no work, and waits until it has begun. Returns the node's end of its input, too.
fn lone_worker(command: &mut Command) -> (Child, ChildStdin) {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    assert_ne!(child.stdout.as_mut().unwrap().read(&mut [0; 64]).unwrap(), 0);
    let node = child.stdin.take().unwrap();
    (child, node)
}

const WORKER: &str = env!("CARGO_BIN_EXE_app-worker");

#[test]
fn worker_ends_with_its_node() {
    let (mut worker, node) = lone_worker(&mut Command::new(WORKER));
    drop(node);
    assert!(worker.wait().unwrap().success());
}

#[test]
fn worker_whose_node_ended_but_not_its_input_ends_without_a_word() {
    // A shell takes standard input from what it starts in the background.
    let script = "exec 3<&0; \"$0\" <&3 3<&- & wait";
    let (mut parent, _input) =
        lone_worker(Command::new("sh").args(["-c", script, WORKER]).stderr(Stdio::piped()));
    parent.kill().unwrap();
    parent.wait().unwrap();
    // The worker holds it open until it ends.
    let mut said = String::new();
    parent.stderr.unwrap().read_to_string(&mut said).unwrap();
    assert_eq!(said, "");
}

#[test]
fn worker_can_open_neither_files_nor_connections() {
    let (mut worker, node) = lone_worker(&mut Command::new(WORKER));
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", worker.id())).unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    let files: Vec<&str> = files.split_whitespace().collect();
    assert_eq!(files, ["0", "0", "files"]);
    drop(node);
    worker.wait().unwrap();
}

#[tokio::test]
async fn program_that_is_no_worker_is_an_error_and_no_event_is_blamed() {
    let world = World::new(Program::Process("/bin/true".into(), Vec::new()));
    let code =
        roomkeeper_types::AppCode { entry: "a.ts".into(), files: [("a.ts".into(), String::new())].into() };
    let error = world.runner.load("a".parse().unwrap(), AppVersion(1), code).await.unwrap_err();
    assert!(matches!(error, Error::Worker(_)), "{error}");
}

#[tokio::test]
async fn room_that_the_worker_does_not_know_waits_until_it_is_settled() {
    let mut world = world(Program::Thread).await;
    let rows = world.room("counter:1");
    let unsettled = Run { is_settled: false, ..run(&mut world, &["add", "add"]) };
    let outcomes = world.runner.run(unsettled.clone(), rows.clone()).await.unwrap();
    assert_eq!(outcomes, [Outcome::Unsettled, Outcome::Unsettled]);

    // It goes on upon what it ran itself, applied or not.
    let first = run(&mut world, &["add", "sends"]);
    let outcomes = world.runner.run(first.clone(), rows.clone()).await.unwrap();
    assert_eq!(answer(&outcomes[0]), 1);
    let next = Offset(first.next.get() + 4);
    let second = Run { next, is_settled: false, ..run(&mut world, &["add"]) };
    assert_eq!(answer(&world.runner.run(second, rows.clone()).await.unwrap()[0]), 2);

    // None of it was applied after all.
    let third = Run { generation: 1, next: next.next(), ..unsettled };
    assert_eq!(world.runner.run(third, rows.clone()).await.unwrap()[0], Outcome::Unsettled);
    let again = run(&mut world, &["add"]);
    assert_eq!(answer(&world.runner.run(again, rows).await.unwrap()[0]), 1);
}

struct Unreadable;

impl Rows for Unreadable {
    fn read(&self, _: Range) -> BoxFuture<'_, Option<Page>> {
        async { None }.boxed()
    }
}

/// That holds even if the app's code catches the error. Later events keep their place.
#[tokio::test]
async fn nothing_is_decided_upon_rows_that_cannot_be_read() {
    let mut world = world(Program::Thread).await;
    let first = run(&mut world, &["guess", "add"]);
    let outcomes = world.runner.run(first.clone(), Arc::new(Unreadable)).await.unwrap();
    assert_eq!(outcomes, [Outcome::Unreadable, Outcome::Unreadable]);
    let rows = world.room("counter:1");
    let outcomes = world.runner.run(first, rows).await.unwrap();
    assert_eq!((answer(&outcomes[0]), answer(&outcomes[1])), (json!("none"), json!(1)));
}

#[tokio::test]
async fn event_knows_no_other_time_than_its_own_and_its_id_does_not_decide_what_it_draws() {
    let mut world = world(process()).await;
    let (run, rows) = (run(&mut world, &["draw"]), world.room("counter:1"));
    let one = answer(&world.runner.run(run.clone(), rows.clone()).await.unwrap()[0]);
    let again = answer(&world.runner.run(run, rows).await.unwrap()[0]);
    assert_eq!((&one[1], &one[2]), (&json!(1_000), &json!(1_000)));
    assert!((0.0..1.0).contains(&one[3].as_f64().unwrap()), "{one}");
    assert_ne!(one[3], one[4]);
    assert_eq!(one[0], again[0]);
    assert_ne!(one[3], again[3], "a client could look for an id that wins");
}

#[tokio::test]
async fn new_version_changes_the_rows_before_its_first_event() {
    let mut world = world(Program::Thread).await;
    let rows = world.room("counter:1");
    let upgrade = COUNTER
        .replace("export default app({", "export default app({ upgrade: from => count.set(10 * from),");
    let about = world.load("counter", 2, &upgrade).await.unwrap();
    assert!(about.upgrades);
    let run = Run { ran_last: Some(AppVersion(1)), ..run(&mut world, &["add", "add"]) };
    let outcomes = world.runner.run(run, rows).await.unwrap();
    let Outcome::Accepted(first) = &outcomes[0] else { panic!("{outcomes:?}") };
    assert_eq!(first.upgrade, [RowWrite { key: "count\0".into(), row: Some("10".into()) }]);
    assert_eq!(
        (first.version, answer(&outcomes[0]), answer(&outcomes[1])),
        (AppVersion(2), json!(11), json!(12))
    );
}

#[tokio::test]
async fn private_inputs_are_marked_whoever_sends_them() {
    let mut world = World::new(Program::Thread);
    let source = "import { app } from 'roomkeeper:app';
                  export default app({ inputs: 'private', on: { a() {} }, told: { a() {} } });";
    assert!(world.load("secret", 1, source).await.unwrap().is_private);
    let publishes =
        [Via::Client, Via::Room, Via::Timer].map(|via| world.publishes("ann", via, &event("a"))).into();
    let run = world.run_of("secret:1", publishes);
    let outcomes = world.runner.run(run, world.rooms["secret:1"].clone()).await.unwrap();
    let is_private =
        |outcome: &Outcome| matches!(outcome, Outcome::Accepted(accepted) if accepted.events[0].is_private);
    assert_eq!(outcomes.iter().map(is_private).collect::<Vec<_>>(), [true; 3]);
}

#[tokio::test]
async fn throw_in_an_async_function_fails_an_upgrade_or_view() {
    let mut world = World::new(Program::Thread);
    let source = "import { app } from 'roomkeeper:app';
                  const half = () => void (async () => { throw new Error('half') })();
                  export default app({ upgrade: half, on: { add() {} }, views: { half } });";
    world.load("counter", 2, source).await.unwrap();
    assert!(refusal(&mut world, "half").await.fault.unwrap().contains("half"));
    let run = Run { ran_last: Some(AppVersion(1)), ..run(&mut world, &["add"]) };
    let outcomes = run_all(&mut world, run).await;
    let is_half = |refusal: &Refusal| refusal.fault.as_ref().is_some_and(|fault| fault.contains("half"));
    assert!(matches!(&outcomes[0], Outcome::Refused(refusal) if is_half(refusal)), "{outcomes:?}");
}

#[tokio::test]
async fn what_files_leave_on_the_global_object_or_in_promises_is_theirs_at_events() {
    let mut world = World::new(Program::Thread);
    let source = "import { app } from 'roomkeeper:app';
                  globalThis.settings = {};
                  globalThis.crypto = { own: true };
                  Promise.resolve().then(() => 1).then(() => 2).then(() => 3).then(() => { settings.late = true });
                  export default app({ on: { go: () => Object.assign(settings, crypto) } });";
    world.load("own", 1, source).await.unwrap();
    let answer = world.publish("own:1", "ann", &event("go")).await;
    assert_eq!(answer, Answer::Ok(vec![json!({"late": true, "own": true})]));
}

#[tokio::test]
async fn variables_are_gone_at_once_in_development() {
    for (is_fresh, expected) in [(true, 1), (false, 3)] {
        let mut world = World::with(Program::Thread, is_fresh);
        world.load("counter", 1, COUNTER).await.unwrap();
        let answers = [event("remember"), event("remember"), event("remember")].concat();
        let Answer::Ok(answers) = world.publish("counter:1", "ann", &answers).await else { panic!() };
        assert_eq!(answers[2], expected);
    }
}

#[tokio::test]
async fn rooms_share_several_workers_and_all_run_the_last_version_that_loaded() {
    let mut world = World::with_workers(Program::Thread, false, NonZeroUsize::new(3).unwrap());
    let source = |version: u64| {
        format!(
            "import {{ app }} from 'roomkeeper:app';
             let events = 0;
             export default app({{ on: {{ go: () => [{version}, ++events] }} }});"
        )
    };
    for version in [1, 2] {
        world.load("many", version, &source(version)).await.unwrap();
        world.load("many", version + 10, "throw 1").await.unwrap_err();
        let mut first_events = 0;
        for room in (0..20).map(|number| format!("many:{number}")) {
            let Answer::Ok(one) = world.publish(&room, "ann", &event("go")).await else { panic!() };
            let events = one[0][1].as_u64().unwrap();
            first_events += usize::from(events == 1);
            let other = world.publish(&room, "ann", &event("go")).await;
            assert_eq!(other, Answer::Ok(vec![json!([version, events + 1])]), "{room} keeps its worker");
        }
        assert_eq!(first_events, 3, "each worker counts for itself");
    }
}

/// 64 MiB hold three of these events, and each of ten has 20 MiB of its own.
#[tokio::test]
async fn memory_that_other_events_kept_is_given_back() {
    let mut world = world(Program::Thread).await;
    for room in 0..10 {
        let answer = world.publish(&format!("counter:{room}"), "ann", &event("leak")).await;
        assert_eq!(answer, Answer::Ok(vec![json!("fine")]));
    }
}

#[tokio::test]
async fn log_lines_name_app_and_room_and_are_bounded() {
    let mut world = world(Program::Thread).await;
    world.publish("counter:1", "ann", &event("say")).await;
    let log = world.log.lock().unwrap();
    assert_eq!((log[0].level.as_str(), log[0].text.as_str()), ("info", r#"hello {"a":1}"#));
    assert_eq!((log[0].app.as_str(), log[0].room.as_ref().unwrap().as_str()), ("counter", "counter:1"));
    assert_eq!(log.len(), 101);
    assert!(log[100].text.contains("the rest is not kept"));
}

#[tokio::test]
async fn rows_are_read_once_and_long_tables_in_parts() {
    let mut world = world(Program::Thread).await;
    let rows = world.room("counter:1");
    rows.rows.lock().unwrap().extend((0..1_000).map(|at| (format!("rows\0{at:04}").into(), "1".into())));
    for _ in 0..3 {
        assert_eq!(world.publish("counter:1", "ann", &event("list")).await, Answer::Ok(vec![json!(1_000)]));
        assert_eq!(world.publish("counter:1", "ann", &event("all")).await, Answer::Ok(vec![json!(1_000)]));
    }
    let reads = rows.reads.lock().unwrap().len();
    assert!((16..=17).contains(&reads), "{reads} reads of 64 rows");

    world
        .room("counter:2")
        .rows
        .lock()
        .unwrap()
        .extend((0..1_001).map(|at| (format!("rows\0{at:04}").into(), "1".into())));
    let Answer::Failed(fault) = world.publish("counter:2", "ann", &event("list")).await else { panic!() };
    assert!(fault.contains("\"rows\" has more than 1000 rows here: list them in parts"), "{fault}");
}

#[tokio::test]
async fn stored_row_that_a_refused_event_overwrote_and_listed_is_still_there() {
    let mut world = World::new(Program::Thread);
    let source = "
        import { app, refuse, table } from 'roomkeeper:app';
        const rows = table<number>('rows');
        export default app({ on: {
          exceed() { rows.set('a', 99); refuse(`${rows.list()} is too much`); },
          read: () => [rows.get('a') ?? null, rows.list()],
        } });";
    world.load("budget", 1, source).await.unwrap();
    world.room("budget:1").rows.lock().unwrap().insert("rows\0a".into(), "1".into());
    assert!(matches!(world.publish("budget:1", "ann", &event("exceed")).await, Answer::Refused(..)));
    assert_eq!(
        world.publish("budget:1", "ann", &event("read")).await,
        Answer::Ok(vec![json!([1, [["a", 1]]])])
    );
}

#[tokio::test]
async fn upgrade_that_fails_changes_nothing_and_runs_again_with_the_next_version() {
    let mut world = world(Program::Thread).await;
    world.publish("counter:1", "ann", &event("add")).await;
    let upgrade = |then: &str| {
        let upgrade = format!("export default app({{ upgrade() {{ count.set(10 * count.get()); {then} }},");
        COUNTER.replace("export default app({", &upgrade).replace("{ app,", "{ app, refuse,")
    };
    let add = Run { ran_last: Some(AppVersion(1)), ..run(&mut world, &["add"]) };
    for (version, then, says) in
        [(2, "null.a", "counter.ts:7: TypeError"), (3, "refuse('no')", "upgrade refused: no")]
    {
        world.load("counter", version, &upgrade(then)).await.unwrap();
        let outcomes = run_all(&mut world, add.clone()).await;
        let Outcome::Refused(Refusal { fault: Some(fault), .. }) = &outcomes[0] else {
            panic!("{outcomes:?}")
        };
        assert!(fault.contains(says), "{fault}");
    }
    world.load("counter", 4, &upgrade("")).await.unwrap();
    assert_eq!(answer(&run_all(&mut world, add).await[0]), 11);
}

#[tokio::test]
async fn text_that_is_cut_within_a_character_can_be_logged_and_be_a_reason() {
    let mut world = World::new(Program::Thread);
    let source = "import { app, refuse } from 'roomkeeper:app';
        export default app({ on: { cut() { console.log('hi😀'.slice(0, 3)); refuse('no😀'.slice(0, 3)); } } });";
    world.load("cut", 1, source).await.unwrap();
    assert_eq!(world.publish("cut:1", "ann", &event("cut")).await, Answer::Refused(0, "no\u{fffd}".into()));
    assert_eq!(world.log.lock().unwrap()[0].text, "hi\u{fffd}");
}

/// JavaScript writes 2^60 as 1152921504606847000, which would be refused from a client.
#[tokio::test]
async fn large_number_that_an_app_tells_arrives_unchanged() {
    let mut world = World::new(Program::Thread);
    let source = "import { app, tell, value } from 'roomkeeper:app';
        const same = value('same');
        export default app({
          on: { go: () => tell('large:b', { type: 'got', n: 2 ** 60 }) },
          told: { got: ({ n }) => same.set(n === 2 ** 60) },
          views: { same: () => same.get() },
        });";
    world.load("large", 1, source).await.unwrap();
    world.publish("large:a", "ann", &event("go")).await;
    assert_eq!(world.value("large:b", "same", json!({}), "ann").await, true);
}

/// An app that is close to the time limit loads only sometimes.
#[tokio::test]
async fn app_that_does_not_load_in_the_next_worker_is_tried_again_and_refuses_nothing() {
    let mut world = world(process()).await;
    let source = format!("{COUNTER} if (Math.random() < 0.6) throw new Error('not now');");
    while world.load("moody", 1, &source).await.is_err() {}
    for round in 0..2 {
        let stuck = world.publish(&format!("counter:{round}"), "ann", &event("stuck")).await;
        assert!(matches!(stuck, Answer::Failed(_)), "{stuck:?}");
        let room = format!("moody:{round}");
        let publish = world.publishes("ann", Via::Client, &event("add"));
        let (run, rows) = (world.run_of(&room, vec![publish]), world.room(&room));
        let mut failures = 0;
        let outcomes = loop {
            match world.runner.run(run.clone(), rows.clone()).await {
                Err(Error::Worker(_)) => {
                    failures += 1;
                    assert!(failures < 200, "one attempt in six should load");
                    assert!(world.log.lock().unwrap().pop().unwrap().text.contains("not now"))
                }
                Err(Error::Rests(rest)) => tokio::time::sleep(rest).await,
                ran => break ran.unwrap(),
            }
        };
        assert_eq!(answer(&outcomes[0]), 1);
    }
}

#[tokio::test]
async fn syntax_works_or_is_refused_at_the_deploy_and_deployed_versions_still_load() {
    let world = World::new(process());
    let source = |top: &str| {
        format!(
            "import {{ app }} from 'roomkeeper:app';\n{top}\nexport default app({{ on: {{ go() {{}} }} }});"
        )
    };
    let namespace = source("namespace Rules { export const max = 3; }");
    let refusal = world.load("quiz", 0, &namespace).await.unwrap_err();
    assert!(refusal.starts_with("quiz.ts:2:1: a namespace with values"), "{refusal}");
    world.load("quiz", 1, &namespace).await.unwrap();
    let with_package = world.load("bundled", 0, &format!("import 'zod'; {namespace}")).await.unwrap_err();
    assert!(roomkeeper_sandbox::needs_bundle(&with_package), "{with_package}");
    assert!(world.load("required", 0, &source("import a = require('a'); const b = () => a;")).await.is_err());
    // These reach the engine as they are.
    for top in [
        "class A { accessor b = 3; } if (new A().b !== 3) throw new Error('miscompiled');",
        "let a = 0; { using b = { [Symbol.dispose]() { a = 3; } }; } if (a !== 3) throw new Error('miscompiled');",
    ] {
        let loaded = world.load("newer", 0, &source(top)).await;
        assert!(!loaded.is_err_and(|why| why.contains("miscompiled")), "{top}");
    }
}
