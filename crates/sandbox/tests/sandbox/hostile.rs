//! Apps that do what they should not. Each gets a clear error, to the client or to the app's author, and the worker serves the next
//! room unharmed.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use roomkeeper_sandbox::Program;
use roomkeeper_types::Via;
use serde_json::{Value, json};

use crate::world::{Answer, World, process};

/// What a handler does, and a part of what the app's author reads.
const FAULTS: &[(&str, &str, &str)] = &[
    ("endless loop", "for (;;) {}", "ran longer than 50ms"),
    (
        "endless loop that catches",
        "for (;;) { try { for (;;) {} } catch {} finally { continue } }",
        "ran longer than 50ms",
    ),
    ("endless recursion", "const f = () => f() + 1; f()", "call stack"),
    (
        "endless recursion that catches",
        "const f = () => { try { f() } catch { f() } }; f()",
        "ran longer than 50ms",
    ),
    ("endless getter", "const o = { get a() { return this.a } }; o.a", "call stack"),
    ("endless proxy", "const p = new Proxy({}, { get: (t, k, r) => r[k] }); p.a", "call stack"),
    ("endless toString", "const o = { toString() { return `${this}` } }; `${o}`", "call stack"),
    (
        "endless iterator",
        "const all = []; for (const x of { [Symbol.iterator]: () => ({ next: () => ({}) }) }) all.length = 0",
        "ran longer",
    ),
    ("evil pattern", "/^(a+)+$/.test('a'.repeat(40) + 'b')", "ran longer than 50ms"),
    ("evil pattern with references", "/(.*)*\\1{30}x/.test('ab'.repeat(200))", "ran longer than 50ms"),
    ("built-in that looks at no clock", "[].reverse.call({ length: 2 ** 53 - 1 })", "ended the worker twice"),
    (
        "slow built-in between questions to the node",
        "for (let i = 0; i < 200; i++) { [].reverse.call({ length: 1e6 }); rows.get(`${i}`) }",
        "ran longer",
    ),
    ("memory by array", "const a = []; for (;;) a.push({ a: [1] })", ""),
    ("memory by string", "let s = 'ab'; for (;;) s += s + 'c'", ""),
    ("memory by repeat", "'a'.repeat(2 ** 28)", "out of memory"),
    ("memory by buffer", "new Uint8Array(2 ** 30)", "out of memory"),
    ("memory by join", "new Array(2 ** 27).join('abc')", ""),
    ("memory by spread", "const a = new Array(2 ** 26).fill(1); f(...a); function f() {}", ""),
    ("memory by map", "const m = new Map(); for (let i = 0; ; i++) m.set(i, 'x' + i)", ""),
    (
        "memory by closures",
        "let f = () => 0; for (;;) { const g = f; f = () => g; f.all = [g, `${Math.random()}`] }",
        "",
    ),
    ("memory by cycles", "for (;;) { const a = { b: new Array(1000) }; a.a = a }", ""),
    ("memory by number", "let n = 3n; for (;;) n = n * n", ""),
    ("memory by sparse array", "const a = []; a[2 ** 32 - 2] = 1; a.fill(0)", ""),
    (
        "memory that is caught",
        "const a = []; try { for (;;) a.push(new Array(1000).fill(a)) } catch {} for (;;) a.push([])",
        "",
    ),
    ("prototype pollution", "Object.prototype.isAdmin = true", "TypeError"),
    ("method pollution", "Array.prototype.map = () => []", "TypeError"),
    ("pollution by __proto__", "({}).__proto__.x = 1", "TypeError"),
    ("pollution of a constructor", "({}).constructor.assign = null", "TypeError"),
    ("pollution of iterator helpers", "Object.getPrototypeOf([].values().drop(1)).left = 1", "TypeError"),
    (
        "pollution of wrapped iterators",
        "Object.getPrototypeOf(Iterator.from({ next() {} })).left = 1",
        "TypeError",
    ),
    ("hook for stack traces", "Error.prepareStackTrace = () => 1", "TypeError"),
    ("stack traces turned off", "Error.stackTraceLimit = 0", "TypeError"),
    ("global left behind", "globalThis.left = 1", "TypeError"),
    ("global replaced", "JSON.parse = () => 1", "TypeError"),
    ("undeclared variable", "undeclared = 1", "undeclared"),
    ("eval", "eval('1 + 1')", "eval and new Function are not available"),
    ("indirect eval", "(0, globalThis.eval)('1 + 1')", "eval and new Function are not available"),
    ("Function", "new Function('return 1')()", "eval and new Function are not available"),
    ("hidden Function", "(() => 1).constructor('return 1')()", "eval and new Function are not available"),
    (
        "hidden generator",
        "(function* () {}).constructor('yield 1')()",
        "eval and new Function are not available",
    ),
    ("promise", "return Promise.resolve(1)", "returned a promise"),
    ("promise behind the event", "Promise.resolve().then(() => rows.set('a', 1))", "promise that goes on"),
    (
        "async function behind the event",
        "(async () => { await 1; rows.set('a', 1) })()",
        "promise that goes on",
    ),
    ("throw in an async function", "[1].forEach(async () => { null.a })", "bad.ts:6: TypeError"),
    ("throw in an executor", "new Promise(() => { throw new Error('half') })", "bad.ts:6: Error: half"),
    ("throw in an async generator", "(async function* () { throw new Error('half') })().next()", "half"),
    (
        "await that never ends",
        "(async () => { await new Promise(() => {}); rows.set('a', 1) })()",
        "promise that goes on",
    ),
    ("pollution of web APIs", "URL.prototype.toString = () => ''", "TypeError"),
    ("thenable", "return { then: f => f(1) }", "returned a promise"),
    ("import at the event", "import('./other').then(m => m.f())", "promise that goes on"),
    ("timer", "setTimeout(() => {}, 1)", "setTimeout is not defined: `tell(room, event, ms)`"),
    ("network", "fetch('http://localhost')", "fetch is not defined: apps have no network"),
    ("missing import", "send(1)", "send is not defined: import it from \"roomkeeper:app\""),
    ("files", "require('fs')", "require"),
    ("process", "process.exit(1)", "process"),
    ("throws a string", "throw 'no'", "threw no, which is no Error: `throw new Error(…)`"),
    ("throws nothing", "throw undefined", "threw undefined"),
    ("throws null", "throw null", "threw null"),
    ("throws an object", "throw { toString() { for (;;) {} } }", "threw an object"),
    ("throws a symbol", "throw Symbol('a')", "which is no Error"),
    ("throws a trap", "throw Object.defineProperty(new Error(), 'message', { get() { throw 1 } })", "Error"),
    (
        "throws an endless trap",
        "throw Object.defineProperty(new Error(), 'message', { get() { for (;;) {} } })",
        "ran longer",
    ),
    ("getter that throws", "rows.set('a', { get a() { throw new Error('trap') } })", "trap"),
    (
        "proxy that lies",
        "rows.set('a', new Proxy({}, { ownKeys: () => ['a'], getOwnPropertyDescriptor: () => 1 }))",
        "TypeError",
    ),
    ("revoked proxy", "const p = Proxy.revocable({}, {}); p.revoke(); rows.set('a', p.proxy)", "TypeError"),
    ("NaN", "rows.set('a', { at: 0 / 0 })", "rows[\"a\"].at is NaN"),
    ("undefined", "rows.set('a', undefined)", "rows[\"a\"] is undefined"),
    ("hole", "rows.set('a', [1, , 2])", "rows[\"a\"][1] is undefined"),
    ("function", "rows.set('a', () => 1)", "is a function"),
    (
        "cycle",
        "const a = {}; a.a = a; rows.set('a', a)",
        "nested more than 100 levels deep, or contains itself",
    ),
    ("date", "rows.set('a', new Date())", "is a Date"),
    (
        "deep value",
        "let a = []; for (let i = 0; i < 5000; i++) a = [a]; rows.set('a', a)",
        "nested more than 100",
    ),
    ("row too large", "rows.set('a', 'a'.repeat(70_000))", "one has at most 65536"),
    (
        "too many bytes",
        "for (let i = 0; i < 9; i++) rows.set(`${i}`, 'a'.repeat(60_000))",
        "at most 262144 are allowed",
    ),
    ("too many rows", "for (let i = 0; i < 1001; i++) rows.set(`${i}`, 1)", "at most 1000 of each"),
    ("too many tells", "for (let i = 0; i < 1001; i++) tell(room, { type: 'a' })", "at most 1000 of each"),
    ("answer too large", "return 'a'.repeat(70_000)", "at most 65536"),
    ("key too long", "rows.set('a'.repeat(2000), 1)", "at most 1023"),
    ("empty key", "rows.set('', 1)", "is empty"),
    ("number as key", "rows.get(1)", "is a number: expected a string"),
    ("half a character", "rows.set('\\ud800', 1)", "half a character"),
    ("half a character as a bound", "rows.list({ after: '\\ud800' })", "half a character"),
    ("tell to no room", "tell('no room', { type: 'a' })", "a room name is made of"),
    ("tell without type", "tell(room, {})", "an event is an object with a \"type\""),
    ("list too long", "rows.list({ limit: 1e9 })", "expected a whole number from 0 to 1000"),
];

/// Whole files, and a part of the error at loading.
const FILES: &[(&str, &str, &str)] = &[
    ("syntax", "let a = 1;\nlet b: = 2;", "clock.ts:2:8: SyntaxError"),
    ("script syntax", "let a = 1;\nlet a = 2;", "clock.ts:2: SyntaxError"),
    ("no app", "export const a = 1;", "clock.ts: TypeError: the file has no `export default app({ … })`"),
    ("throws a string", "throw 'no';", "clock.ts: threw no"),
    ("not an app", "export default { on: {} };", "no `export default app({ … })`"),
    ("empty file", "", "no `export default app({ … })`"),
    ("missing file", "import { a } from './missing'; a();", "the app has no file missing"),
    ("missing name", "import { missing } from 'roomkeeper:app'; missing();", "missing"),
    ("package", "import _ from 'lodash'; _();", "apps import \"roomkeeper:app\" and files of their own"),
    ("outside", "import a from '../../etc/passwd'; a();", "outside of the app's folder"),
    ("endless loop", "for (;;) {}", "took more than"),
    ("top-level await", "await new Promise(() => {});", "top-level await never ends"),
    (
        "rows too early",
        "import { table } from 'roomkeeper:app';\n\ntable('a').get('a');",
        "clock.ts:3: RangeError: there are no rows",
    ),
    ("clock too early", "Date.now();", "there is no clock here"),
    (
        "async handler",
        "import { app } from 'roomkeeper:app'; export default app({ on: { async a() {} } });",
        "is async",
    ),
    ("memory", "const a = []; for (;;) a.push([])", ""),
    ("throws", "\n\nnull.a;", "clock.ts:3: TypeError"),
];

fn app(handler: &str) -> String {
    format!(
        "import {{ app, refuse, table, tell, value }} from 'roomkeeper:app';\n\
         const rows = table<unknown>('rows');\nconst count = value<number>('count');\n\
         export default app({{ on: {{\n\
           bad(_, {{ room }}) {{ rows.set('left', 1);\n{handler}\n}},\n\
           good() {{ count.set((count.get() ?? 0) + 1); return [count.get(), rows.list()]; }},\n\
         }} }});\n"
    )
}

/// A worker that also serves time clocks.
async fn with_clocks() -> World {
    let world = World::new(process());
    world.load_example("clock").await;
    world
}

/// Starts a new clock, whatever has happened to the worker before.
async fn clock_runs(world: &mut World, at: u64, name: &str) {
    let start = [json!({"type": "start", "entry": "a", "at": 1})];
    let answer = world.publish(&format!("clock:{at}"), "ann", &start).await;
    assert_eq!(answer, Answer::Ok(vec![Value::Null]), "{name}");
}

/// Counts one more event in a room of [`app`], which has no rows but the count.
async fn room_counts(world: &mut World, room: &str, count: u64, name: &str) {
    let answer = world.publish(room, "ann", &[json!({ "type": "good" })]).await;
    assert_eq!(answer, Answer::Ok(vec![json!([count, []])]), "{name}");
}

#[tokio::test]
async fn hostile_events_cost_nobody_but_themselves() {
    let mut world = with_clocks().await;
    let mut wrong = Vec::new();
    for (at, (name, handler, expected)) in (1..).zip(FAULTS) {
        let about = world.load("bad", at, &app(handler)).await;
        assert!(about.is_ok(), "{name}: {about:?}");
        let room = format!("bad:{at}");
        room_counts(&mut world, &room, 1, name).await;
        match world.publish(&room, "eve", &[json!({ "type": "bad" })]).await {
            Answer::Failed(fault) if fault.contains(expected) => {}
            answer => wrong.push((name, answer)),
        }
        // Nothing is left of it, in its room or in others.
        room_counts(&mut world, &room, 2, name).await;
        clock_runs(&mut world, at, name).await;
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Each event stays within its own limit, and shows the node that the worker is alive.
#[tokio::test]
async fn publish_of_many_slow_events_is_stopped() {
    let mut world = with_clocks().await;
    world.load("bad", 1, &app("[].reverse.call({ length: 7e5 }); console.log('alive')")).await.unwrap();
    let answer = world.publish("bad:1", "eve", &vec![json!({ "type": "bad" }); 100]).await;
    assert!(matches!(&answer, Answer::Failed(fault) if fault.contains("ran longer")), "{answer:?}");
    room_counts(&mut world, "bad:1", 1, "slow events").await;
    clock_runs(&mut world, 1, "slow events").await;
}

/// The app needs a tenth of its time limit, whatever the machine's speed, and longer than an event may take.
#[tokio::test]
async fn slow_load_does_not_count_against_the_events_that_wait_for_it() {
    let mut world = with_clocks().await;
    let step = "for (let i = 0; i < 20000; i++);";
    let source = format!(
        "import {{ app }} from 'roomkeeper:app'; export default app({{ on: {{}}, views: {{ step() {{ {step} return 1; }} }} }});"
    );
    world.load("timed", 1, &source).await.unwrap();
    let mut steps = 0;
    let mut used = Duration::ZERO;
    while used < Duration::from_millis(350) {
        used += world.see_timed("timed:1", "step", Value::Null, "ann").await.1;
        steps += 1;
    }
    let slow = format!("{} (() => {{ for (let n = 0; n < {steps}; n++) {step} }})();", app("for (;;);"));
    world.load("slow", 1, &slow).await.unwrap();
    // The stopped event spoils the context, so the next publish loads the app again.
    let stopped = world.publish("slow:1", "eve", &[json!({ "type": "bad" })]).await;
    assert!(
        matches!(&stopped, Answer::Failed(fault) if fault.contains("ran longer than 50ms")),
        "{stopped:?}"
    );
    let answer =
        world.publish("slow:2", "ann", &[json!({ "type": "good" }), json!({ "type": "good" })]).await;
    assert_eq!(answer, Answer::Ok(vec![json!([1, []]), json!([2, []])]));
    assert_eq!(world.runner.workers_lost().load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn hostile_files_do_not_load_and_the_app_before_stays() {
    let mut world = with_clocks().await;
    let mut wrong = Vec::new();
    for (at, (name, source, expected)) in (2..).zip(FILES) {
        match world.load("clock", 0, source).await {
            Err(error) if error.contains(expected) => {}
            loaded => wrong.push((name, loaded)),
        }
        clock_runs(&mut world, at, name).await;
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// What clients send, to an app that means well.
#[tokio::test]
async fn hostile_clients_are_refused_and_the_app_is_not_blamed() {
    let mut world = World::new(Program::Thread);
    let source = app("return _.data ?? null");
    world.load("good", 1, &source).await.unwrap();
    let deep = format!("{{\"type\": \"good\", \"a\": {}1{}}}", "[".repeat(200_000), "]".repeat(200_000));
    for (data, expected) in [
        ("1", "an event is an object with a \"type\""),
        ("null", "an event is an object with a \"type\""),
        (r#"{"type": 1}"#, "an event is an object with a \"type\""),
        (r#"{"type": "no"}"#, "there is no event \"no\" here, only: bad, good"),
        (r#"{"type": "toString"}"#, "there is no event \"toString\""),
        (r#"{"type": "__proto__"}"#, "there is no event \"__proto__\""),
        (
            r#"{"type": "good", "a": 12345678901234567890}"#,
            "12345678901234567890 is a number that JavaScript would change",
        ),
        ("{", "cannot be read as JSON"),
        (&deep, "cannot be read as JSON"),
    ] {
        let mut publish = world.publishes("eve", Via::Client, &[Value::Null]);
        publish.events[0].data = data.to_owned().into();
        let run = world.run_of("good:1", vec![publish]);
        let rows = world.room("good:1");
        let outcomes = world.runner.run(run, rows).await.unwrap();
        let roomkeeper_sandbox::Outcome::Refused(refusal) = &outcomes[0] else {
            panic!("{data:.80}: {outcomes:?}")
        };
        assert_eq!(refusal.fault, None, "{data:.80}");
        assert!(refusal.reason.contains(expected), "{data:.80}: {}", refusal.reason);
    }
    // A key of a prototype is data like any other.
    let polite =
        json!({"type": "bad", "data": {"__proto__": {"a": 1}, "constructor": 1, "ü\u{0}": "\u{1f600}"}});
    assert_eq!(
        world.publish("good:1", "ann", std::slice::from_ref(&polite)).await,
        Answer::Ok(vec![polite["data"].clone()])
    );
}

/// Counts turns, not time: the clock's event comes last, and does not wait for all that came before.
#[tokio::test]
async fn app_with_many_slow_rooms_holds_up_another_app_for_one_turn() {
    for (handler, is_named) in [
        ("for (;;);", true),
        ("'a'.repeat(4e6).indexOf('a'.repeat(1e6) + 'b')", true),
        ("[].reverse.call({ length: 1e6 })", true),
        // Rooms that were created with an app have any name.
        ("[].reverse.call({ length: 1e6 })", false),
    ] {
        let mut world = with_clocks().await;
        world.load("bad", 1, &app(handler)).await.unwrap();
        let runner = world.runner.clone();
        let rooms = (0..24).map(|n| (format!("bad:{n}"), "bad")).chain([("clock:a".to_owned(), "start")]);
        let mut runs = FuturesUnordered::new();
        for (room, kind) in rooms {
            let publish =
                world.publishes("eve", Via::Client, &[json!({ "type": kind, "entry": "a", "at": 1 })]);
            let mut run = world.run_of(&room, vec![publish]);
            if !is_named {
                run.room = room.replace(':', "-").parse().unwrap();
            }
            let run = runner.run(run, world.room(&room));
            runs.push(async move { (kind, run.await) });
        }
        let mut before = 0;
        while let ("bad", _) = runs.next().await.unwrap() {
            before += 1;
        }
        assert!(before < 12, "{handler}: the clock waited for {before} rooms");
    }
}

#[tokio::test]
async fn user_with_many_rooms_holds_up_another_user_of_the_app_for_one_room() {
    let mut world = World::new(Program::Thread);
    world.load("good", 1, &app("")).await.unwrap();
    let runner = world.runner.clone();
    let mut runs = FuturesUnordered::new();
    for (n, user) in ["eve"; 40].into_iter().chain(["ann"]).enumerate() {
        let room = format!("good:{n}");
        let publish = world.publishes(user, Via::Client, &[json!({ "type": "good" })]);
        let run = runner.run(world.run_of(&room, vec![publish]), world.room(&room));
        runs.push(async move { run.await.map(|_| user).unwrap() });
    }
    assert_eq!(runs.by_ref().take(3).collect::<Vec<_>>().await, ["eve", "ann", "eve"]);
    assert_eq!(runs.count().await, 38);
}

/// Anybody may begin a session, and so have any number of rooms.
#[tokio::test]
async fn rooms_whose_events_loop_lock_no_other_room_of_their_app_out() {
    let mut world = World::new(Program::Thread);
    world.load("bad", 1, &app("for (;;);")).await.unwrap();
    for room in 0..45 {
        world.publish(&format!("bad:{room}"), "eve", &[json!({ "type": "bad" })]).await;
    }
    room_counts(&mut world, "bad:innocent", 1, "a room without a failure").await;
}

/// Most handlers throw when a field is missing, and many users may share a room.
#[tokio::test]
async fn events_that_throw_lock_nobody_out_of_their_room() {
    let mut world = World::new(Program::Thread);
    world.load("bad", 1, &app("[].reverse.call({ length: 1e5 }); _.missing.field")).await.unwrap();
    let mut events = vec![json!({ "type": "good" }); 30];
    events.push(json!({ "type": "bad" }));
    for _ in 0..150 {
        let publish = world.publishes("eve", Via::Client, &events);
        let (run, rows) = (world.run_of("bad:1", vec![publish]), world.room("bad:1"));
        world.runner.run(run, rows).await.unwrap();
    }
    room_counts(&mut world, "bad:1", 1, "events that throw").await;
}
