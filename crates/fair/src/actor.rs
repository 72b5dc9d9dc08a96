//! State machines that have no task of their own.
//!
//! The task that sends an input to a resting machine also runs that machine. Only a machine that has to wait, or that an event wakes, gets a
//! task, and only until it rests again. So an input that needs no wait costs no queue and no wake-up, and one that waits holds up no
//! other machine.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::coop::{consume_budget, unconstrained};

/// Handles inputs and events, one at a time. [`ControlFlow::Break`] ends it.
pub trait Machine: Send + Sized + 'static {
    /// What is sent to it.
    type Input: Send + 'static;
    /// What happens to it between two inputs.
    type Event: Send;

    /// Handles the next input.
    fn handle(
        &mut self,
        input: Self::Input,
        mailbox: &Mailbox<Self>,
    ) -> impl Future<Output = ControlFlow<()>> + Send;

    /// Polled after each input and event, so that no stream of inputs can hold an event up.
    fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<Self::Event>;

    /// Handles an event.
    fn react(
        &mut self,
        event: Self::Event,
        mailbox: &Mailbox<Self>,
    ) -> impl Future<Output = ControlFlow<()>> + Send;

    /// The last call, after the [`Actor`] was dropped and all inputs were handled.
    fn finish(&mut self) -> impl Future<Output = ()> + Send;
}

/// Starts the task of a machine.
pub type Spawn = Box<dyn Fn(BoxFuture<'static, ()>) + Send + Sync>;

/// The sending side of a [`Machine`].
pub struct Actor<M: Machine>(Arc<Mailbox<M>>);

/// The inputs that wait for a machine. Its senders must bound them.
pub struct Mailbox<M: Machine> {
    state: Mutex<State<M>>,
    spawn: Spawn,
    /// An event may come from a thread of another runtime.
    runtime: Handle,
}

struct State<M: Machine> {
    /// `None` while it runs, and after its end.
    resting: Option<Box<M>>,
    inputs: VecDeque<M::Input>,
    /// Whether an event may have happened since the last poll began.
    is_woken: bool,
    is_closed: bool,
    has_ended: bool,
}

/// An input that was sent. Call [`Sent::run`] as soon as no lock is held that the machine may need.
#[must_use]
pub struct Sent<M: Machine>(Option<(Running<M>, M::Input)>);

/// A machine that was taken out of its mailbox. It ends unless it is put back.
struct Running<M: Machine> {
    mailbox: Arc<Mailbox<M>>,
    /// `None` once it is put back.
    machine: Option<Box<M>>,
}

impl<M: Machine> Actor<M> {
    /// The machine is first polled after its first input.
    pub fn new(machine: M, spawn: Spawn) -> Self {
        let state = State {
            resting: Some(Box::new(machine)),
            inputs: VecDeque::new(),
            is_woken: false,
            is_closed: false,
            has_ended: false,
        };
        Self(Arc::new(Mailbox { state: Mutex::new(state), spawn, runtime: Handle::current() }))
    }

    /// Gives an input its place behind the earlier ones.
    ///
    /// # Errors
    /// The machine has ended, panicked, or lost its task.
    pub fn send(&self, input: M::Input) -> Result<Sent<M>, M::Input> {
        let mut state = self.0.state.lock();
        if state.has_ended {
            return Err(input);
        }
        let Some(machine) = state.resting.take() else {
            state.inputs.push_back(input);
            return Ok(Sent(None));
        };
        Ok(Sent(Some((Running { mailbox: self.0.clone(), machine: Some(machine) }, input))))
    }
}

impl<M: Machine> Drop for Actor<M> {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
        self.0.wake_by_ref();
    }
}

impl<M: Machine> Sent<M> {
    /// Runs the machine until it rests or has to wait, unless it is running already.
    pub fn run(self) {
        let Some((running, input)) = self.0 else { return };
        let mailbox = running.mailbox.clone();
        let mut run: BoxFuture<'static, ()> = Box::pin(running.run(Some(input)));
        // The task polls it again at once, with a real waker.
        if run.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            (mailbox.spawn)(run);
        }
    }
}

impl<M: Machine> Mailbox<M> {
    /// Whether no input waits.
    pub fn is_empty(&self) -> bool {
        self.state.lock().inputs.is_empty()
    }
}

impl<M: Machine> Wake for Mailbox<M> {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut state = self.state.lock();
        let Some(machine) = state.resting.take() else { return state.is_woken = true };
        drop(state);
        let running = Running { mailbox: self.clone(), machine: Some(machine) };
        let _entered = self.runtime.enter();
        (self.spawn)(Box::pin(running.run(None)));
    }
}

impl<M: Machine> Running<M> {
    async fn run(mut self, mut input: Option<M::Input>) {
        let waker = Waker::from(self.mailbox.clone());
        loop {
            let machine = self.machine.as_mut().expect("only the end of the run puts it back");
            let flow = if let Some(input) = input.take() {
                machine.handle(input, &self.mailbox).await
            } else if let Poll::Ready(event) = poll_event(&mut **machine, &waker) {
                // Boxed, because it is rare and would make each input's future larger.
                Box::pin(machine.react(event, &self.mailbox)).await
            } else {
                {
                    let mut state = self.mailbox.state.lock();
                    input = state.inputs.pop_front();
                    let has_work = input.is_some() || std::mem::take(&mut state.is_woken);
                    if !has_work && state.is_closed {
                        break;
                    }
                    if !has_work {
                        state.inputs = VecDeque::new();
                        state.resting = self.machine.take();
                        return;
                    }
                }
                consume_budget().await;
                ControlFlow::Continue(())
            };
            if flow.is_break() {
                return;
            }
        }
        Box::pin(self.machine.as_mut().expect("it was not put back").finish()).await;
    }
}

/// Without the running task's budget, whose end would only start another task.
fn poll_event<M: Machine>(machine: &mut M, waker: &Waker) -> Poll<M::Event> {
    pin!(unconstrained(poll_fn(|context| machine.poll_event(context)))).poll(&mut Context::from_waker(waker))
}

impl<M: Machine> Drop for Running<M> {
    fn drop(&mut self) {
        if self.machine.is_none() {
            return;
        }
        let mut state = self.mailbox.state.lock();
        state.has_ended = true;
        let unhandled = std::mem::take(&mut state.inputs);
        drop(state);
        self.machine = None;
        drop(unhandled);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use tokio::sync::mpsc;
    use tokio::time::sleep;

    use super::*;

    /// Notes what it handles. A capital letter waits for a second, and `!` panics.
    struct Scribe {
        notes: Arc<Mutex<String>>,
        events: mpsc::UnboundedReceiver<char>,
    }

    impl Machine for Scribe {
        type Input = char;
        type Event = char;

        async fn handle(&mut self, input: char, _: &Mailbox<Self>) -> ControlFlow<()> {
            if input.is_uppercase() {
                sleep(Duration::from_secs(1)).await;
            }
            assert_ne!(input, '!');
            self.notes.lock().push(input);
            ControlFlow::Continue(())
        }

        fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<char> {
            self.events.poll_recv(context).map(Option::unwrap)
        }

        async fn react(&mut self, event: char, mailbox: &Mailbox<Self>) -> ControlFlow<()> {
            self.handle(event, mailbox).await
        }

        async fn finish(&mut self) {
            self.notes.lock().push('.');
        }
    }

    struct Scene {
        actor: Option<Actor<Scribe>>,
        events: mpsc::UnboundedSender<char>,
        notes: Arc<Mutex<String>>,
        tasks: Arc<AtomicUsize>,
    }

    impl Scene {
        fn new() -> Self {
            let (events, receiver) = mpsc::unbounded_channel();
            let notes = Arc::<Mutex<String>>::default();
            let tasks = Arc::<AtomicUsize>::default();
            let counted = tasks.clone();
            let spawn = Box::new(move |run| {
                counted.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(run);
            });
            let actor = Actor::new(Scribe { notes: notes.clone(), events: receiver }, spawn);
            Self { actor: Some(actor), events, notes, tasks }
        }

        fn send(&self, inputs: &str) {
            inputs.chars().for_each(|input| self.actor.as_ref().unwrap().send(input).unwrap().run());
        }

        fn now(&self) -> (String, usize) {
            (self.notes.lock().clone(), self.tasks.load(Ordering::Relaxed))
        }

        async fn later(&self) -> (String, usize) {
            sleep(Duration::from_secs(10)).await;
            self.now()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn machine_has_a_task_only_while_it_waits_and_keeps_the_order() {
        let scene = Scene::new();
        scene.send("abCde");
        assert_eq!(scene.now(), ("ab".to_owned(), 1));
        assert_eq!(scene.later().await, ("abCde".to_owned(), 1));
        scene.send("f");
        assert_eq!(scene.now(), ("abCdef".to_owned(), 1));
    }

    #[tokio::test(start_paused = true)]
    async fn event_passes_waiting_inputs_and_wakes_from_any_thread() {
        let scene = Scene::new();
        scene.send("Ab");
        scene.events.send('1').unwrap();
        assert_eq!(scene.later().await.0, "A1b");
        let events = scene.events.clone();
        std::thread::spawn(move || events.send('2').unwrap()).join().unwrap();
        assert_eq!(scene.later().await, ("A1b2".to_owned(), 2));
    }

    #[tokio::test(start_paused = true)]
    async fn dropped_actor_handles_what_it_has_got_and_frees_its_machine() {
        for (inputs, notes) in [("a", "a."), ("Ab", "Ab.")] {
            let mut scene = Scene::new();
            scene.send(inputs);
            scene.actor = None;
            assert_eq!(scene.later().await.0, notes);
            assert!(scene.events.is_closed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn machine_that_has_panicked_returns_further_inputs() {
        let scene = Scene::new();
        scene.send("A!b");
        assert_eq!(scene.later().await.0, "A");
        assert_eq!(scene.actor.as_ref().unwrap().send('c').err(), Some('c'));
    }
}
