//! What callers want of the worker, and how they are answered if it cannot do that.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_types::{AppName, RoomName, UserId};
use tokio::sync::oneshot;
use xxhash_rust::xxh3::xxh3_64;

use super::{Error, Rows};
use crate::protocol::{About, Event, Load, Outcome, Publish, Reads, Refusal, Run, Seen, Task, View};
use crate::time::KILL_AFTER;

pub(super) type Reply<T> = oneshot::Sender<Result<T, Error>>;

pub(super) enum Job {
    Load {
        load: Arc<Load>,
        reply: Reply<Result<About, String>>,
    },
    Run {
        run: Run,
        rows: Arc<dyn Rows>,
        /// Of the first publishes.
        done: Vec<Outcome>,
        /// Whether one of the publishes may have ended a worker: then the worker tells of each one before the next one runs.
        one_by_one: bool,
        reply: Reply<Vec<Outcome>>,
    },
    View {
        view: View,
        rows: Arc<dyn Rows>,
        reply: Reply<(Seen, Duration)>,
    },
}

/// Names a publish; again, it has the same number.
pub(super) fn suspect(publish: &Publish) -> u64 {
    xxh3_64(&publish.events.first().map_or([0; 16], |event| event.id.0))
}

impl Job {
    pub(super) fn task(&self) -> Task {
        match self {
            Self::Load { load, .. } => Task::Load(Load::clone(load)),
            Self::Run { run, done, one_by_one, .. } => {
                let mut run = run.clone();
                run.publishes.drain(..done.len());
                Task::Run { run, one_by_one: *one_by_one }
            }
            Self::View { view, .. } => Task::View(view.clone()),
        }
    }

    /// The app that must be loaded before, and in whose turn the job runs. New versions have a turn of their own: a fix does not wait
    /// behind the events of the app that it fixes.
    pub(super) fn needs(&self) -> Option<&AppName> {
        match self {
            Self::Run { run, .. } => Some(&run.app),
            Self::View { view, .. } => Some(&view.app),
            Self::Load { .. } => None,
        }
    }

    /// The room that it is about.
    pub(super) fn room(&self) -> Option<&RoomName> {
        match self {
            Self::Run { run, .. } => Some(&run.room),
            Self::View { view, .. } => Some(&view.room),
            Self::Load { .. } => None,
        }
    }

    /// The user in whose turn it runs. A run of several senders counts for the first.
    pub(super) fn user(&self) -> Option<&UserId> {
        match self {
            Self::Run { run, .. } => run.publishes.first().map(|publish| &publish.from),
            Self::View { view, .. } => Some(&view.from),
            Self::Load { .. } => None,
        }
    }

    /// Its cost in the fair order. Handlers take the worker's time, so bytes do not count.
    pub(super) fn units(&self) -> u32 {
        let events = match self {
            Self::Run { run, .. } => run.publishes.iter().map(|publish| publish.events.len()).sum(),
            Self::View { .. } | Self::Load { .. } => 1,
        };
        roomkeeper_fair::cost(events, 0)
    }

    /// How many events the publish has that runs now.
    pub(super) fn running_events(&self) -> usize {
        let Self::Run { run, done, .. } = self else { return 0 };
        run.publishes.get(done.len()).map_or(0, |publish| publish.events.len())
    }

    /// Whether nobody waits for its result any more.
    pub(super) fn is_abandoned(&self) -> bool {
        match self {
            Self::Run { reply, .. } => reply.is_closed(),
            Self::View { reply, .. } => reply.is_closed(),
            Self::Load { .. } => false,
        }
    }

    /// About how long its task is.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Load { load, .. } => load.code.files.values().map(String::len).sum(),
            Self::Run { run, .. } => {
                run.publishes.iter().flat_map(|publish| &publish.events).map(Event::bytes).sum()
            }
            Self::View { view, .. } => view.args.len(),
        }
    }

    /// Names what may have ended the worker: the same publish, view or load again has the same number. Several publishes may have if
    /// the worker did not tell of them one by one.
    pub(super) fn suspects(&self) -> Vec<u64> {
        match self {
            Self::Load { load, .. } => {
                vec![xxh3_64(format!("load {} {}", load.app, load.version).as_bytes())]
            }
            Self::Run { run, done, one_by_one, .. } => {
                let most = if *one_by_one { 1 } else { usize::MAX };
                run.publishes.iter().skip(done.len()).take(most).map(suspect).collect()
            }
            Self::View { view, .. } => {
                let View { app, room, name, args, from, .. } = view;
                vec![xxh3_64(format!("view {app} {room} {name} {args:?} {from}").as_bytes())]
            }
        }
    }

    /// Answers what runs now with a refusal. Returns what is left of the job.
    pub(super) fn refuse(self, fault: &str) -> Option<Self> {
        let refusal = Refusal::failed(0, fault.to_owned());
        match self {
            Self::Load { load, reply } => drop(reply.send(Ok(Err(format!("{}: {fault}", load.code.entry))))),
            // It depends on no row, so that no change runs it again.
            Self::View { reply, .. } => {
                drop(reply.send(Ok((Seen::Refused { refusal, reads: Reads::default() }, KILL_AFTER))))
            }
            Self::Run { run, rows, mut done, one_by_one, reply } => {
                done.push(Outcome::Refused(refusal));
                if done.len() < run.publishes.len() {
                    return Some(Self::Run { run, rows, done, one_by_one, reply });
                }
                drop(reply.send(Ok(done)));
            }
        }
        None
    }

    /// Tells the caller that nothing was run.
    pub(super) fn fail(self, error: &Error) {
        match self {
            Self::Load { reply, .. } => drop(reply.send(Err(error.clone()))),
            Self::Run { mut done, reply, run, .. } => match done.is_empty() {
                true => drop(reply.send(Err(error.clone()))),
                // What is done stands; the rest is to be run again.
                false => {
                    done.resize(run.publishes.len(), Outcome::Unsettled);
                    drop(reply.send(Ok(done)));
                }
            },
            Self::View { reply, .. } => drop(reply.send(Err(error.clone()))),
        }
    }
}
