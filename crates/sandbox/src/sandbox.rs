//! One app's code in a QuickJS context, with its limits.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use rquickjs::convert::Coerced;
use rquickjs::function::IntoArgs;
use rquickjs::{Context, Ctx, Error, Exception, Function, Module, Object, Persistent, Runtime, Value};

use crate::files::Files;
use crate::origins::Origins;
use crate::promises::Promises;
use crate::protocol::About;
use crate::time::{EVENT_MAX, time_used};
use crate::turn::{LINE_MAX, Phase, Turn, shorten};
use crate::web;

/// Most memory of a context, in bytes.
pub(crate) const MEMORY_MAX: usize = 64 << 20;

/// Why code gave no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The app refused, for this reason.
    Refused(String),
    /// The room's session has ended; with the reason for the sender.
    SessionOver(String),
    /// The app failed: for its author.
    Fault(String),
    /// The code was stopped at a time limit: for its author.
    TooSlow(String),
    /// The context has no memory left.
    OutOfMemory(String),
    /// [`Turn::halt`] says why.
    Halted,
}

/// Stops code that runs too long.
struct Watch {
    files: Files,
    until: Cell<Duration>,
    is_over: Cell<bool>,
}

impl Watch {
    fn new(files: Files) -> Self {
        Self { files, until: Cell::default(), is_over: Cell::default() }
    }

    /// A clock that stands still while types are removed.
    fn now(&self) -> Duration {
        time_used().saturating_sub(self.files.time_stripping())
    }

    fn start(&self, limit: Duration) {
        self.until.set(self.now() + limit);
        self.is_over.set(false);
    }

    fn stop(&self) {
        self.until.set(Duration::ZERO);
    }

    fn is_over(&self) -> bool {
        self.is_over.set(self.now() > self.until.get());
        self.is_over.get()
    }
}

pub(crate) struct Sandbox {
    // Dropped before the context, to which they belong.
    handle: Persistent<Function<'static>>,
    see: Persistent<Function<'static>>,
    upgrade: Persistent<Function<'static>>,
    promises: Promises,
    context: Context,
    runtime: Runtime,
    turn: Rc<RefCell<Turn>>,
    watch: Rc<Watch>,
    origins: Rc<Origins>,
    /// Whether what ran last may have left it broken: it must not run anything more.
    pub(crate) is_spoiled: bool,
}

impl Sandbox {
    /// Runs the app's files, for at most `limit`. An error is for the app's author.
    pub(crate) fn load(
        files: &Files,
        turn: &Rc<RefCell<Turn>>,
        limit: Duration,
    ) -> Result<(Self, About), String> {
        turn.borrow_mut().begin(Phase::Load);
        let runtime = Runtime::new().map_err(|error| error.to_string())?;
        runtime.set_memory_limit(MEMORY_MAX);
        runtime.set_max_stack_size(crate::STACK_MAX);
        runtime.set_loader(files.clone(), files.clone());
        let watch = Rc::new(Watch::new(files.clone()));
        watch.start(limit);
        let watched = watch.clone();
        runtime.set_interrupt_handler(Some(Box::new(move || watched.is_over())));
        let context = Context::full(&runtime).map_err(|error| error.to_string())?;
        // Read here, so that an error in its types names the line.
        let entry = &files.code.entry;
        let script = files.script(entry)?;

        let loaded = context.with(|ctx| {
            let load = || {
                let host = host(&ctx, turn, &watch)?;
                let locale = include_str!("../../../clients/app/src/locale.js");
                export(&ctx, "roomkeeper:locale", locale, "install")?.call::<_, ()>(())?;
                export(&ctx, "roomkeeper:web", include_str!("web.js"), "install")?
                    .call::<_, ()>((web::natives(&ctx)?,))?;
                export(&ctx, "roomkeeper:clone", include_str!("clone.js"), "install")?.call::<_, ()>(())?;
                let prepare: Function = ctx.eval(include_str!("sandbox.js"))?;
                let seal: Function = prepare.call((host.clone(),))?;
                let source = include_str!("../../../clients/app/src/library.js");
                let library: Object = export(&ctx, "roomkeeper:library", source, "library")?.call((host,))?;
                ctx.globals().set("roomkeeper", library.clone())?;
                let source =
                    "export const { app, refuse, table, value, tell, send, grant, revoke, call, cancel } = roomkeeper;";
                Module::evaluate(ctx.clone(), "roomkeeper:app", source)?.finish::<()>()?;
                ctx.globals().remove("roomkeeper")?;

                let (module, done) = Module::declare(ctx.clone(), entry.as_str(), &*script)?.eval()?;
                done.finish::<()>()?;
                // Jobs that the files left waiting would fail every event.
                ctx.drain_jobs().map_err(|error| {
                    error.into_value(&ctx).map_or_else(|error| error, |value| ctx.throw(value))
                })?;
                let definition: Value = module.namespace()?.get("default")?;
                let app: Object = library.get::<_, Function>("open")?.call((definition,))?;
                seal.call::<_, ()>(())?;
                let function = |name| Ok::<_, Error>(Persistent::save(&ctx, app.get::<_, Function>(name)?));
                Ok((
                    function("handle")?,
                    function("see")?,
                    function("upgrade")?,
                    app.get::<_, String>("about")?,
                ))
            };
            load().map_err(|error| match error {
                Error::WouldBlock => {
                    format!("{entry}: a top-level await never ends: an app has nothing to wait for")
                }
                error => {
                    let (what, _) = thrown(&ctx, error, &files.origins);
                    match files.take_failure() {
                        Some(why) => why,
                        None if watch.is_over.get() => format!("{entry} took more than {limit:?} to load"),
                        None if files.code.files.keys().any(|file| what.starts_with(file)) => what,
                        None if files.origins.is_bundle() => what,
                        None => format!("{entry}: {what}"),
                    }
                }
            })
        });
        let (handle, see, upgrade, about) = loaded?;
        let about =
            serde_json::from_str(&about).map_err(|error| format!("{entry}: app({{ … }}): {error}"))?;
        let (turn, origins, promises) = (turn.clone(), files.origins.clone(), Promises::watch(&runtime));
        let sandbox = Self {
            handle,
            see,
            upgrade,
            promises,
            context,
            runtime,
            turn,
            watch,
            origins,
            is_spoiled: false,
        };
        Ok((sandbox, about))
    }

    /// Runs the handler of an event. Returns the JSON text of its answer.
    pub(crate) fn handle(&mut self, phase: Phase, call: Call<'_>) -> Result<Option<String>, Failure> {
        let Call { data, id, from, via, now, room, details } = call;
        self.call(phase, self.handle.clone(), (data, id, from, via, now, room, details))
    }

    /// Changes the room's rows to those of this version, from those of an older one.
    pub(crate) fn upgrade(&mut self, from: f64) -> Result<(), Failure> {
        match self.call(Phase::Upgrade, self.upgrade.clone(), (from,)) {
            // That is no verdict on the event that comes next.
            Err(Failure::Refused(why)) => Err(Failure::Fault(format!("upgrade refused: {why}"))),
            result => result.map(drop),
        }
    }

    /// The JSON text of a view's value.
    pub(crate) fn see(&mut self, name: &str, args: &str, from: &str, room: &str) -> Result<String, Failure> {
        let value = self.call(Phase::View, self.see.clone(), (name, args, from, room))?;
        value.ok_or_else(|| Failure::Fault("the view has no value".into()))
    }

    fn call<A>(
        &mut self,
        phase: Phase,
        function: Persistent<Function<'static>>,
        args: A,
    ) -> Result<Option<String>, Failure>
    where
        A: for<'js> IntoArgs<'js>,
    {
        self.turn.borrow_mut().begin(phase);
        self.watch.start(EVENT_MAX);
        let (result, is_pending) = self.context.with(|ctx| {
            let read = |error| thrown(&ctx, error, &self.origins);
            let result = function.restore(&ctx).and_then(|function| function.call::<_, Option<String>>(args));
            let result = result.map_err(read);
            match self.promises.check(&ctx).map_err(read) {
                Ok(is_pending) => (result, is_pending),
                Err(rejection) => (result.and(Err(rejection)), false),
            }
        });
        let is_late = self.watch.is_over.get();
        // Promises would go on in the next event.
        let is_pending = is_pending || self.runtime.is_job_pending();
        let is_out_of_memory = matches!(result, Err((_, true)));
        self.is_spoiled = is_late || is_pending || is_out_of_memory;
        let mut turn = self.turn.borrow_mut();
        if turn.halt.is_some() {
            self.is_spoiled = true;
            return Err(Failure::Halted);
        }
        if is_late {
            // Where it was: `clock.ts:20`.
            let stopped = result.as_ref().err().and_then(|(what, _)| what.split_once(": "));
            let place = stopped.map(|(place, _)| place).filter(|place| place.contains(':'));
            let place = place.map_or_else(String::new, |place| format!("{place}: "));
            return Err(Failure::TooSlow(format!("{place}it ran longer than {EVENT_MAX:?} and was stopped")));
        }
        if let Some((reason, is_session_over)) = turn.refused.take() {
            return Err(if is_session_over {
                Failure::SessionOver(reason)
            } else {
                Failure::Refused(reason)
            });
        }
        match result {
            Err((what, true)) => Err(Failure::OutOfMemory(what)),
            Err((what, false)) => Err(Failure::Fault(what)),
            Ok(_) if is_pending => {
                Err(Failure::Fault("it started a promise that goes on: handlers are synchronous".into()))
            }
            Ok(value) => Ok(value),
        }
    }
}

/// What the library's `handle` takes.
pub(crate) struct Call<'a> {
    pub(crate) data: &'a str,
    pub(crate) id: &'a str,
    pub(crate) from: &'a str,
    pub(crate) via: &'a str,
    pub(crate) now: f64,
    pub(crate) room: &'a str,
    /// The JSON text of what few events have: `{ ref, mentions, files, canManage, change, target }`.
    pub(crate) details: Option<&'a str>,
}

/// A function that one of the sandbox's own modules exports.
fn export<'js>(ctx: &Ctx<'js>, module: &str, source: &str, name: &str) -> rquickjs::Result<Function<'js>> {
    let (module, done) = Module::declare(ctx.clone(), module, source)?.eval()?;
    done.finish::<()>()?;
    module.get(name)
}

/// What the library calls.
fn host<'js>(ctx: &Ctx<'js>, turn: &Rc<RefCell<Turn>>, watch: &Rc<Watch>) -> rquickjs::Result<Object<'js>> {
    let host = Object::new(ctx.clone())?;
    let shared = || (turn.clone(), watch.clone());
    // Throws the error of a call; after a halt the code is stopped, whatever it catches.
    fn raise<T>(ctx: &Ctx<'_>, watch: &Watch, turn: &Turn, result: Result<T, String>) -> rquickjs::Result<T> {
        if turn.halt.is_some() {
            watch.stop();
        }
        result.map_err(|why| Exception::throw_range(ctx, &why))
    }
    macro_rules! function {
        ($name:literal, |$turn:ident $(, $arg:ident: $type:ty)*| $body:expr) => {{
            let (turn, watch) = shared();
            let function = move |ctx: Ctx<'js> $(, $arg: $type)*| {
                let $turn = &mut *turn.borrow_mut();
                let result = $body;
                raise(&ctx, &watch, $turn, result)
            };
            host.set($name, Function::new(ctx.clone(), function)?)?;
        }};
    }
    function!("get", |turn, table: String, id: String| turn.get(&table, &id));
    function!("set", |turn, table: String, id: String, row: Option<String>| turn.set(&table, &id, row));
    function!("list", |turn,
                       table: String,
                       after: Option<String>,
                       before: Option<String>,
                       limit: Option<u32>,
                       is_last: bool| {
        turn.list(&table, after.as_deref(), before.as_deref(), limit, is_last)
    });
    function!("tell", |turn, room: String, event: String, after_ms: f64| turn.tell(
        &room,
        event,
        after_ms as u64
    ));
    function!("send", |turn, data: String| turn.send(data));
    function!("grant", |turn, user: String, actions: Vec<String>, since: Option<String>| {
        turn.grant(&user, &actions, since.as_deref())
    });
    function!("refuse", |turn, reason: String, is_session_over: bool| {
        turn.refuse(reason, is_session_over);
        Ok(())
    });
    function!("looked", |turn| {
        turn.reads.from = true;
        Ok(())
    });
    function!("now", |turn| turn.now().map(|now| now as f64));
    host.set("random", Function::new(ctx.clone(), rand::random::<f64>)?)?;
    function!("log", |turn, level: String, text: String| {
        turn.log(level, text);
        Ok(())
    });
    Ok(host)
}

/// What code threw, for the author of the code: the place, the error and the calls that led there. Also whether it was for want of
/// memory.
fn thrown(ctx: &Ctx<'_>, error: Error, origins: &Origins) -> (String, bool) {
    if !error.is_exception() {
        let is_out_of_memory = matches!(error, Error::Allocation);
        return (error.to_string(), is_out_of_memory);
    }
    let thrown = ctx.catch();
    // Reading the error may run code of the app, which may fail as well.
    let read = |object: &Object<'_>, name| match object.get::<_, Coerced<String>>(name) {
        Ok(text) => text.0,
        Err(_) => {
            ctx.catch();
            String::new()
        }
    };
    let Some(exception) = thrown.as_object().cloned().and_then(Exception::from_object) else {
        let mut shown = match thrown.type_of() {
            rquickjs::Type::Object => "an object".to_owned(),
            _ => thrown.get::<Coerced<String>>().map_or_else(|_| "a value".to_owned(), |text| text.0),
        };
        ctx.catch();
        shorten(&mut shown, LINE_MAX);
        // Without memory for an error, null is thrown.
        let text = format!("threw {shown}, which is no Error: `throw new Error(…)` names the line");
        return (text, thrown.is_null());
    };
    let exception = exception.as_object();
    let (name, message) = (read(exception, "name"), read(exception, "message"));
    let stack = read(exception, "stack");
    let calls: Vec<_> = stack.lines().filter_map(|call| Some((call, place(call, origins)?))).collect();
    let mut text = calls.first().map_or_else(String::new, |(_, place)| format!("{place}: "));
    text.extend([name.as_str(), ": ", &message, missing(&message)]);
    for (call, place) in &calls {
        let function = call.trim_start().strip_prefix("at ").and_then(|call| call.split_once(" ("));
        text.extend(["\n    at ", function.map_or("", |(function, _)| function), " ", place]);
    }
    shorten(&mut text, LINE_MAX);
    let is_out_of_memory = name == "InternalError" && message == "out of memory";
    (text, is_out_of_memory)
}

/// What to do about a name that an app does not have.
fn missing(message: &str) -> &'static str {
    match message.strip_suffix(" is not defined") {
        Some(
            "app" | "refuse" | "table" | "value" | "tell" | "send" | "grant" | "revoke" | "call" | "cancel",
        ) => ": import it from \"roomkeeper:app\"",
        Some("setTimeout" | "setInterval") => ": `tell(room, event, ms)` sends an event later",
        Some("fetch" | "WebSocket" | "XMLHttpRequest") => {
            ": apps have no network, only `tell(room, event)` and `call(service, request, { reply })`"
        }
        Some("Intl") => ": apps have no locale data, so format in the client",
        _ => "",
    }
}

/// File and line of a call on the stack, `    at stop (clock.ts:20:15)`, if it is the app's. Types were stripped within the lines, so
/// columns are not those of the source.
fn place<'a>(call: &'a str, origins: &'a Origins) -> Option<&'a str> {
    let place = match call.strip_suffix(')') {
        Some(call) => call.rsplit_once('(')?.1,
        None => call.trim_start().strip_prefix("at ")?,
    };
    let (place, column) = place.rsplit_once(':')?;
    let is_own = ["roomkeeper:", "eval_script"].iter().any(|own| place.starts_with(own));
    origins.find(place, column).filter(|_| !is_own)
}
