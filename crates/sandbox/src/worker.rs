//! The worker's loop: does what the node sends, one task after the other.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use roomkeeper_types::{
    Access, AppLimitError, AppLimits, AppName, AppVersion, RefusalCause, RoomName, Timestamp, Via,
};
use serde_json::json;

use crate::files::{Files, needs_bundle};
use crate::link::Link;
use crate::numbers::first_inexact;
use crate::protocol::{
    About, Accepted, Event, EventKind, FromWorker, Load, Outcome, Publish, Reads, Refusal, Run, Seen, Task,
    ToWorker, View,
};
use crate::rows::{KnownRows, Rooms};
use crate::sandbox::{self, Failure, Sandbox};
use crate::time::{LOAD_MAX, PublishLimit, Stopwatch, TRIAL_LOAD_MAX};
use crate::turn::{Halt, Phase, Turn};
use crate::typescript::TypeScript;

/// Contexts that are kept, one an app: with [`sandbox::MEMORY_MAX`] this bounds the worker's memory. The app that was used longest
/// ago gets a new one when it is needed.
pub(crate) const CONTEXTS_MAX: usize = 16;
/// An app or room that has had the worker for this long leaves the rest of its work for its next turn.
pub const TURN_MAX: Duration = Duration::from_millis(50);
/// Bytes of a bundle that is still loaded again for each event in development.
const FRESH_BUNDLE_MAX: usize = 64 << 10;

struct App {
    version: AppVersion,
    files: Files,
    about: About,
    limits: AppLimits,
    is_fresh: bool,
}

struct Worker {
    apps: BTreeMap<AppName, App>,
    sandboxes: LruCache<AppName, Sandbox>,
    rooms: Rooms,
    turn: Rc<RefCell<Turn>>,
    typescript: Rc<TypeScript>,
}

/// Serves a node until it closes its end.
///
/// # Errors
/// The node is gone in the middle of a task, or does not keep to the protocol.
pub(crate) fn serve(link: Link) -> io::Result<()> {
    let nobody = "none".parse().map_err(io::Error::other)?;
    let mut worker = Worker {
        apps: BTreeMap::new(),
        sandboxes: LruCache::new(NonZeroUsize::new(CONTEXTS_MAX).unwrap_or(NonZeroUsize::MIN)),
        rooms: Rooms::new(),
        turn: Rc::new(RefCell::new(Turn::new(link, nobody))),
        typescript: Rc::default(),
    };
    worker.say(&FromWorker::Ready)?;
    loop {
        let message = worker.turn.borrow_mut().link.read()?;
        match message {
            None => return Ok(()),
            Some(ToWorker::Work(tasks)) => {
                let mut turn = None;
                for task in tasks {
                    let runs_code = matches!(task, Task::Run { .. } | Task::View(_));
                    // Not CPU time: other apps also wait while this one waits for its rows.
                    if runs_code && turn.get_or_insert_with(Stopwatch::start).elapsed() > TURN_MAX {
                        break;
                    }
                    // So that the node knows which one runs.
                    worker.turn.borrow_mut().link.send()?;
                    worker.work(task)?;
                }
                worker.say(&FromWorker::Finished)?;
            }
            Some(ToWorker::Rows(_)) => return Err(io::Error::other("rows that nobody asked for")),
        }
    }
}

impl Worker {
    fn say(&self, message: &FromWorker) -> io::Result<()> {
        self.turn.borrow_mut().link.write(message)
    }

    fn say_soon(&self, message: &FromWorker) -> io::Result<()> {
        self.turn.borrow_mut().link.write_soon(message)
    }

    fn work(&mut self, task: Task) -> io::Result<()> {
        match task {
            Task::Load(load) => {
                let loaded = self.load(load);
                self.say(&FromWorker::Loaded(loaded))
            }
            Task::Run { run, one_by_one } => self.run(run, one_by_one),
            Task::View(view) => {
                let stopwatch = Stopwatch::start();
                let seen = self.see(&view)?;
                self.say(&FromWorker::Seen(seen, stopwatch.used()))
            }
        }
    }

    fn load(&mut self, load: Load) -> Result<About, String> {
        let Load { app, version, code, limits, is_fresh } = load;
        let files = Files::new(code, self.typescript.clone())?;
        // Loading it for each event would use up the time of a publish.
        let is_large = files.origins.is_bundle() && files.script(&files.code.entry)?.len() > FRESH_BUNDLE_MAX;
        let is_fresh = is_fresh && !is_large;
        self.stand_in(&app, None, limits);
        let is_trial = version == AppVersion::default();
        let loaded = Sandbox::load(&files, &self.turn, if is_trial { TRIAL_LOAD_MAX } else { LOAD_MAX });
        // Deployed versions must keep loading, and a bundler compiles the TypeScript itself.
        if is_trial && !loaded.as_ref().is_err_and(|why| needs_bundle(why)) {
            files.check_syntax()?;
        }
        let (sandbox, about) = loaded?;
        self.sandboxes.put(app.clone(), sandbox);
        self.apps.insert(app, App { version, files, about: about.clone(), limits, is_fresh });
        Ok(about)
    }

    /// Says in whose name code runs from now on.
    fn stand_in(&self, app: &AppName, room: Option<&RoomName>, limits: AppLimits) {
        let mut turn = self.turn.borrow_mut();
        turn.app = app.clone();
        turn.room = room.cloned();
        turn.limits = limits;
    }

    /// Tells the node how much time an attempt has wasted, if it was stopped at a limit. An exception costs no more than a refusal.
    fn report_waste(&self, attempt: Stopwatch, failure: Option<&Failure>) -> io::Result<()> {
        let turn = &mut *self.turn.borrow_mut();
        let (Some(Failure::TooSlow(_) | Failure::OutOfMemory(_)), Some(room)) = (failure, &turn.room) else {
            return Ok(());
        };
        let (app, room) = (turn.app.clone(), room.clone());
        turn.link.write(&FromWorker::Stopped { app, room, time: attempt.used(), elapsed: attempt.elapsed() })
    }

    /// Loads the app again if its context is gone.
    fn ensure_context(&mut self, name: &AppName) -> io::Result<Result<(), Failure>> {
        if self.sandboxes.contains(name) {
            return Ok(Ok(()));
        }
        let Some(app) = self.apps.get(name) else { return Ok(Err(unloaded())) };
        self.say(&FromWorker::Reloading)?;
        let loaded = Sandbox::load(&app.files, &self.turn, LOAD_MAX);
        self.say(&FromWorker::Reloaded)?;
        Ok(match loaded {
            Ok((sandbox, _)) => {
                self.sandboxes.put(name.clone(), sandbox);
                Ok(())
            }
            // It loaded before, so this is the time limit.
            Err(why) => Err(Failure::TooSlow(why)),
        })
    }

    /// Lets an app's code run.
    fn call<T>(
        &mut self,
        name: &AppName,
        code: impl FnOnce(&mut Sandbox) -> Result<T, Failure>,
    ) -> io::Result<Result<T, Failure>> {
        if let Err(failure) = self.ensure_context(name)? {
            return Ok(Err(failure));
        }
        let Some((app, sandbox)) = self.apps.get(name).zip(self.sandboxes.get_mut(name)) else {
            return Ok(Err(unloaded()));
        };
        let result = code(sandbox);
        if sandbox.is_spoiled || app.is_fresh {
            self.sandboxes.pop(name);
        }
        match self.turn.borrow_mut().halt.take() {
            Some(Halt::Lost(error)) => Err(error),
            _ => Ok(result),
        }
    }

    fn run(&mut self, run: Run, one_by_one: bool) -> io::Result<()> {
        let Run { app, room, access, generation, mut next, mut is_settled, mut ran_last, now, publishes } =
            run;
        let (version, limits) = self.apps.get(&app).map(|app| (app.version, app.limits)).unwrap_or_default();
        self.stand_in(&app, Some(&room), limits);
        // Publishes keep their order: behind one that did not run, none does.
        let mut not_run = None;
        // Users whose grants have changed in this run, so that `can_manage` of their publishes is outdated.
        let mut regranted = BTreeSet::new();
        let stopwatch = Stopwatch::start();
        for publish in publishes {
            if stopwatch.used() > TURN_MAX || regranted.contains(&publish.from) {
                not_run.get_or_insert(Outcome::Unsettled);
            }
            let rows =
                if not_run.is_none() { self.rooms.take(&room, (generation, next), is_settled) } else { None };
            let Some(rows) = rows else {
                let outcome = not_run.get_or_insert(Outcome::Unsettled).clone();
                self.say_soon(&FromWorker::Done(outcome))?;
                continue;
            };
            self.turn.borrow_mut().rows = rows;
            let outcome = self.publish(&app, (&room, access), now, ran_last, &publish)?;
            let mut rows = std::mem::take(&mut self.turn.borrow_mut().rows);
            match &outcome {
                Outcome::Accepted(accepted) => {
                    rows.commit();
                    next = accepted.next(next);
                    rows.next = next;
                    // If these rows are forgotten, the node has older ones.
                    is_settled = false;
                    ran_last = Some(version);
                    regranted.extend(accepted.grants.iter().map(|change| change.user.clone()));
                }
                Outcome::Refused(_) => rows.roll_back(),
                Outcome::Unsettled | Outcome::Unreadable => {
                    rows.roll_back();
                    not_run = Some(outcome.clone());
                }
            }
            self.rooms.keep(room.clone(), rows);
            match one_by_one {
                true => self.say(&FromWorker::Done(outcome))?,
                false => self.say_soon(&FromWorker::Done(outcome))?,
            }
        }
        Ok(())
    }

    /// Runs the events of one publish upon the rows in `turn`.
    fn publish(
        &mut self,
        app: &AppName,
        room: (&RoomName, Access),
        now: Timestamp,
        ran_last: Option<AppVersion>,
        publish: &Publish,
    ) -> io::Result<Outcome> {
        // What earlier events left behind may have taken the memory: then the publish gets a new context.
        let was_used = self.sandboxes.contains(app);
        let attempt = |worker: &mut Self| {
            let stopwatch = Stopwatch::start();
            let result = worker.attempt(app, room, now, ran_last, publish)?;
            worker.report_waste(stopwatch, result.as_ref().err().map(|(_, failure)| failure)).map(|()| result)
        };
        let mut result = attempt(self)?;
        if was_used && matches!(result, Err((_, Failure::OutOfMemory(_)))) {
            self.turn.borrow_mut().rows.roll_back();
            result = attempt(self)?;
        }
        Ok(match result {
            Ok(accepted) => Outcome::Accepted(accepted),
            Err((_, Failure::Halted)) => Outcome::Unreadable,
            Err((index, failure)) => Outcome::Refused(refusal(index, failure)),
        })
    }

    /// An error says which event it was, from 0.
    fn attempt(
        &mut self,
        name: &AppName,
        room: (&RoomName, Access),
        now: Timestamp,
        ran_last: Option<AppVersion>,
        publish: &Publish,
    ) -> io::Result<Result<Accepted, (u32, Failure)>> {
        if let Err(failure) = self.ensure_context(name)? {
            return Ok(Err((0, failure)));
        }
        let stopwatch = Stopwatch::start();
        let Some(app) = self.apps.get(name) else { return Ok(Err((0, unloaded()))) };
        let (version, limits, is_private, upgrades) =
            (app.version, app.limits, app.about.is_private, app.about.upgrades);
        let time_max = PublishLimit::new(publish.events.len(), app.is_fresh).stop;
        let mut accepted = Accepted { version, ..Accepted::default() };
        let mut bytes = 0;
        self.turn.borrow_mut().grants.clear();
        if let Some(old) = ran_last.filter(|old| upgrades && *old != version) {
            let upgraded = self.call(name, |sandbox| sandbox.upgrade(old.0 as f64))?;
            let upgraded = upgraded.and_then(|()| self.turn.borrow_mut().finish(None, false).map_err(over));
            match upgraded {
                Ok((handled, used)) => (accepted.upgrade, bytes) = (handled.writes, used),
                Err(failure) => return Ok(Err((0, failure))),
            }
        }
        for (index, event) in (0..).zip(&publish.events) {
            if index > 0 && stopwatch.used() > time_max {
                let count = publish.events.len();
                let why =
                    format!("a publish of {count} events ran longer than {time_max:?}: send fewer at a time");
                // It is no fault of the app that the node put many events of another room together: it sends them again one by one.
                let failure = if publish.via == Via::Client { Failure::TooSlow } else { Failure::Refused };
                return Ok(Err((index, failure(why))));
            }
            let handled = match readable(&event.data, publish.via) {
                Ok(data) => self.handle(name, room, now, publish, event, data)?,
                Err(why) => Err(Failure::Refused(why)),
            };
            let handled = handled.and_then(|answer| {
                let answer = answer.map(Bytes::from);
                let (handled, used) = self.turn.borrow_mut().finish(answer, is_private).map_err(over)?;
                bytes += used;
                let max = limits.publish_bytes;
                match bytes > u64::from(max) {
                    true => Err(Failure::Refused(AppLimitError::Publish { bytes, max }.to_string())),
                    false => Ok(handled),
                }
            });
            match handled {
                Ok(handled) => accepted.events.push(handled),
                Err(failure) => return Ok(Err((index, failure))),
            }
        }
        accepted.grants = std::mem::take(&mut self.turn.borrow_mut().grants);
        Ok(Ok(accepted))
    }

    fn handle(
        &mut self,
        app: &AppName,
        (room, access): (&RoomName, Access),
        now: Timestamp,
        publish: &Publish,
        event: &Event,
        data: &str,
    ) -> io::Result<Result<Option<String>, Failure>> {
        let id = event.id.to_string();
        let via = match publish.via {
            Via::Client => "client",
            Via::Room => "room",
            Via::Timer => "timer",
        };
        let (from, room, details) = (publish.from.as_str(), room.as_str(), details(publish, event));
        let details = details.as_deref();
        let event = sandbox::Call { data, id: &id, from, via, now: now.millis() as f64, room, details };
        let phase = Phase::Event { now, access };
        self.call(app, |sandbox| sandbox.handle(phase, event))
    }

    /// Views read what the node has applied, never what is only proposed.
    fn see(&mut self, view: &View) -> io::Result<Seen> {
        // As with events: then the view gets a new context.
        let was_used = self.sandboxes.contains(&view.app);
        let (mut value, mut reads) = self.attempt_view(view)?;
        if was_used && matches!(value, Err(Failure::OutOfMemory(_))) {
            (value, reads) = self.attempt_view(view)?;
        }
        Ok(match value {
            Ok(value) => Seen::Value { value: value.into(), reads },
            Err(Failure::Halted) => Seen::Unreadable,
            Err(failure) => Seen::Refused { refusal: refusal(0, failure), reads },
        })
    }

    fn attempt_view(&mut self, view: &View) -> io::Result<(Result<String, Failure>, Reads)> {
        let stopwatch = Stopwatch::start();
        let app = self.apps.get(&view.app).map(|app| (app.version, app.limits, app.about.upgrades));
        let (version, limits, upgrades) = app.unwrap_or_default();
        self.stand_in(&view.app, Some(&view.room), limits);
        self.turn.borrow_mut().rows = KnownRows::default();
        // Rows that this version has not changed yet are changed for the view alone.
        let old = view.ran_last.filter(|old| upgrades && *old != version);
        let upgraded = match old {
            Some(old) => self.call(&view.app, |sandbox| sandbox.upgrade(old.0 as f64))?,
            None => Ok(()),
        };
        let mut reads = std::mem::take(&mut self.turn.borrow_mut().reads);
        let value = match (upgraded, readable(&view.args, Via::Client)) {
            (Ok(()), Ok(args)) => self.call(&view.app, |sandbox| {
                sandbox.see(&view.name, args, view.from.as_str(), view.room.as_str())
            })?,
            (Err(failure), _) => Err(failure),
            (_, Err(why)) => Err(Failure::Refused(why)),
        };
        reads.extend(std::mem::take(&mut self.turn.borrow_mut().reads));
        self.report_waste(stopwatch, value.as_ref().err())?;
        Ok((value, reads))
    }
}

/// See [`sandbox::Call::details`].
fn details(publish: &Publish, event: &Event) -> Option<String> {
    let (reference, change) = match &event.kind {
        EventKind::Message(None)
            if !publish.can_manage && event.mentions.is_none() && event.files.is_empty() =>
        {
            return None;
        }
        EventKind::Message(reference) => (*reference, None),
        EventKind::Edit(target) => (Some(target.id), Some("edit")),
        EventKind::Redaction(target) => (Some(target.id), Some("redact")),
    };
    let target = event.target().map(|target| {
        let data = target.data.as_deref().map(String::from_utf8_lossy);
        json!({ "from": target.from, "via": target.via, "json": data, "redacted": target.is_redacted })
    });
    let details = json!({
        "ref": reference,
        "mentions": event.mentions,
        "files": event.files,
        "canManage": publish.can_manage,
        "change": change,
        "target": target,
    });
    Some(details.to_string())
}

/// JSON that JavaScript reads as its sender meant it. Rooms and timers send numbers that JavaScript wrote, so only clients are checked.
fn readable(json: &[u8], via: Via) -> Result<&str, String> {
    let text = str::from_utf8(json).map_err(|_| "the data is not JSON text".to_owned())?;
    if via != Via::Client {
        return Ok(text);
    }
    match first_inexact(json) {
        Some(number) => {
            Err(format!("{number:.40} is a number that JavaScript would change: send it as a string"))
        }
        None => Ok(text),
    }
}

/// The node loads an app before it sends work for it.
fn unloaded() -> Failure {
    Failure::Fault("the worker does not have the app".into())
}

fn over(error: AppLimitError) -> Failure {
    Failure::Fault(error.to_string())
}

fn refusal(index: u32, failure: Failure) -> Refusal {
    match failure {
        Failure::Refused(reason) => Refusal { index, reason, cause: RefusalCause::Refused, fault: None },
        Failure::SessionOver(reason) => {
            Refusal { index, reason, cause: RefusalCause::SessionOver, fault: None }
        }
        Failure::Fault(fault) | Failure::TooSlow(fault) | Failure::OutOfMemory(fault) => {
            Refusal::failed(index, fault)
        }
        Failure::Halted => Refusal::failed(index, "its rows could not be read".into()),
    }
}
