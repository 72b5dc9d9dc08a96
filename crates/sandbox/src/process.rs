//! The worker as a process: how a node starts and ends it, and its limits.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::parent_id;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, SinkExt, StreamExt};
use nix::sys::resource::{Resource, setrlimit};
use roomkeeper_platform::{cpu_time, limit_memory};
use roomkeeper_types::AppName;
use tokio::io::{Join, join};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use crate::link::{Link, decode, encode};
use crate::protocol::{FRAME_MAX, FromWorker, Load, ToWorker};
use crate::sandbox::MEMORY_MAX;
use crate::worker::{CONTEXTS_MAX, serve};

/// Stack of the worker's thread, in bytes: QuickJS stops code at [`crate::STACK_MAX`].
const STACK: usize = 8 << 20;
/// Address space of the process, in bytes: all contexts full, and 1 GiB for the rest.
const SPACE_MAX: u64 = (CONTEXTS_MAX * MEMORY_MAX) as u64 + (1 << 30);
/// A worker that neither answers nor uses a processor for this long is ended. One that is only slow keeps its budget.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The CPU time between two checks that counts as using a processor. A blocked worker needs less for watching its node.
const PROGRESS_MIN: Duration = Duration::from_millis(5);
/// How long it may take to begin.
const START_MAX: Duration = Duration::from_secs(5);
/// How often a worker looks whether its node is still there.
const ORPHAN_CHECK: Duration = Duration::from_secs(1);
/// How often it checks its memory, where [`limit_memory`] asks for that.
const MEMORY_CHECK: Duration = Duration::from_millis(20);
/// How exactly the worker's time on a processor is known.
const STEP: Duration = Duration::from_millis(10);

/// What runs the worker.
#[derive(Debug, Clone)]
pub enum Program {
    /// A program that calls [`run_worker`], with its arguments.
    Process(PathBuf, Vec<String>),
    /// A thread of this process, for tests: it cannot be ended from outside.
    Thread,
}

/// Is the worker until the node is gone. The program's standard input and output lead to the node.
///
/// # Errors
/// The node does not keep to the protocol.
pub fn run_worker() -> io::Result<()> {
    let node = parent_id();
    let input = io::stdin().as_fd().try_clone_to_owned()?;
    let link = Link::new(input.into(), io::stdout().as_fd().try_clone_to_owned()?.into());
    let mut memory = limit_memory(SPACE_MAX)?;
    setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
    let pause = if memory.is_some() { MEMORY_CHECK } else { ORPHAN_CHECK };
    // An app that broke out of QuickJS could open neither files nor connections.
    setrlimit(Resource::RLIMIT_NOFILE, 0, 0)?;
    let (result, ended) = mpsc::channel();
    // Nobody waits for the result when the node is gone.
    thread::Builder::new().stack_size(STACK).spawn(move || drop(result.send(serve(link))))?;
    loop {
        match ended.recv_timeout(pause) {
            // The node ended while the worker wrote.
            Ok(Err(error)) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            Ok(result) => return result,
            Err(RecvTimeoutError::Disconnected) => return Err(io::Error::other("the worker panicked")),
            // An app's code that never comes back would outlive the node.
            Err(RecvTimeoutError::Timeout) if parent_id() != node => return Ok(()),
            Err(RecvTimeoutError::Timeout) => memory.as_mut().map_or(Ok(()), |check| check())?,
        }
    }
}

/// The CPU time that the worker has for one result, whatever it asks or logs before.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    limit: Duration,
    begun: Instant,
    used_before: Duration,
}

/// A worker that runs.
pub(crate) struct Process {
    frames: Framed<Join<pipe::Receiver, pipe::Sender>, LengthDelimitedCodec>,
    child: Option<Child>,
    /// The version of each app that it has.
    pub(crate) loaded: BTreeMap<AppName, Arc<Load>>,
    /// When the worker's time was last looked up, and what it was.
    seen: (Instant, Duration),
}

impl Process {
    pub(crate) async fn start(program: &Program) -> io::Result<Self> {
        let ((input, to_worker), (from_worker, output)) = (io::pipe()?, io::pipe()?);
        let child = match program {
            Program::Process(path, args) => {
                let mut command = Command::new(path);
                // Of its own group: a Ctrl+C is for the node. Local times are the same everywhere.
                command.args(args).env_clear().env("TZ", "UTC").process_group(0).kill_on_drop(true);
                Some(command.stdin(input).stdout(output).spawn()?)
            }
            Program::Thread => {
                thread::Builder::new().stack_size(STACK).spawn(move || {
                    if let Err(error) = serve(Link::new(input, output)) {
                        tracing::debug!(%error, "app worker ended");
                    }
                })?;
                None
            }
        };
        let codec = LengthDelimitedCodec::builder().max_frame_length(FRAME_MAX).new_codec();
        let from_worker = pipe::Receiver::from_owned_fd(from_worker.into())?;
        let frames = Framed::new(join(from_worker, pipe::Sender::from_owned_fd(to_worker.into())?), codec);
        let mut process =
            Self { frames, child, loaded: BTreeMap::new(), seen: (Instant::now(), Duration::ZERO) };
        let budget = process.allow(START_MAX);
        match process.read(budget).await? {
            FromWorker::Ready => Ok(process),
            _ => Err(io::Error::other("the program is not a worker for apps")),
        }
    }

    pub(crate) async fn write(&mut self, message: &ToWorker) -> io::Result<()> {
        self.frames.send(Bytes::from(encode(message)?)).await
    }

    /// Gives the worker this much CPU time from now on.
    pub(crate) fn allow(&mut self, limit: Duration) -> Budget {
        let begun = Instant::now();
        if begun - self.seen.0 > STEP {
            self.seen = (begun, self.time_used());
        }
        Budget { limit, begun, used_before: self.seen.1 }
    }

    /// The next message.
    ///
    /// # Errors
    /// The worker has ended, or has used up its budget.
    pub(crate) async fn read(&mut self, budget: Budget) -> io::Result<FromWorker> {
        let Budget { limit, begun, used_before } = budget;
        let mut silent_since = Instant::now();
        let mut used_last = None;
        // What has arrived counts, however late the node looks at it.
        let mut next = unconstrained(self.frames.next()).now_or_never();
        loop {
            match next {
                Some(Some(frame)) => return decode(&frame?),
                Some(None) => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "it crashed")),
                None => {}
            }
            // The clock is cheaper to read, and never shows less. A thread cannot be ended, and counts as using no time.
            let left = limit.checked_sub(begun.elapsed());
            let left = left.or_else(|| {
                let used = self.time_used();
                if used_last.replace(used).is_some_and(|last| used >= last + PROGRESS_MIN) {
                    silent_since = Instant::now();
                }
                limit.checked_sub(used.saturating_sub(used_before))
            });
            let Some(left) = left.filter(|_| silent_since.elapsed() < SILENCE_MAX) else {
                return Err(io::Error::new(io::ErrorKind::TimedOut, format!("it ran longer than {limit:?}")));
            };
            next = timeout(left.max(STEP), self.frames.next()).await.ok();
        }
    }

    /// Time on a processor since the worker began.
    fn time_used(&self) -> Duration {
        self.child.as_ref().and_then(Child::id).and_then(cpu_time).unwrap_or_default()
    }

    /// Ends it, whatever it does.
    pub(crate) async fn end(mut self) {
        if let Some(child) = &mut self.child
            && let Err(error) = child.kill().await
        {
            tracing::warn!(%error, "app worker could not be ended");
        }
    }
}
