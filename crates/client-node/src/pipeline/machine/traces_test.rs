//! Traces of a pipeline. Each line is an event and, behind the arrow, what the pipeline does about it. `a@2` is the publish `a` at the
//! second owner.

use std::collections::HashMap;
use std::time::Duration;

use roomkeeper_host::errors::Outage;
use roomkeeper_host::order::{Completed, Entered, Failed, Order, Ticket};
use roomkeeper_protocol::{Error, ErrorCode};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(10);

struct World {
    machine: Machine,
    order: Order<String>,
    receiving: Receiving,
    tickets: HashMap<String, Ticket>,
    owner: u32,
    begun: Instant,
    now: Instant,
    effects: Vec<String>,
}

impl World {
    fn send(&mut self, name: &str, ticket: Ticket) {
        let name = format!("{name}@{}", self.owner);
        self.effects.push(format!("send {name}"));
        self.tickets.insert(name, ticket);
    }

    fn fail(&mut self, failed: Failed<String>) {
        self.effects.extend(failed.iter().map(|(name, error)| format!("{name} {}", error.code.name())));
    }

    fn complete(&mut self, name: &str, error: Option<Error>) {
        let outcome = error.as_ref().map_or("ok", |error| error.code.name());
        match self.order.complete(self.tickets[name], error.as_ref(), || self.now) {
            Completed::Ignored | Completed::Broken => {}
            Completed::Answered(name) => self.effects.push(format!("{name} {outcome}")),
            Completed::Fenced(name, others) => {
                self.effects.push(format!("{name} {outcome}"));
                self.fail(others);
            }
        }
    }

    fn lose(&mut self, owner: OwnerState) {
        assert!(owner != OwnerState::Current || self.machine.has_failed(self.order.status()));
        self.owner += u32::from(owner == OwnerState::Gone);
        for step in self.machine.on_loss(self.order.status(), owner, self.receiving) {
            match step {
                Step::Fail => {
                    let failed = self.order.give_up(self.now);
                    self.fail(failed);
                }
                Step::Resend => {
                    self.order.begin_round();
                    let again: Vec<_> =
                        self.order.in_flight().map(|(ticket, name, _)| (name.clone(), ticket)).collect();
                    again.into_iter().for_each(|(name, ticket)| self.send(&name, ticket));
                }
                step => self.effects.push(format!("{step:?}")),
            }
        }
        assert!(!self.machine.has_failed(self.order.status()), "a failure is handled once");
    }

    fn apply(&mut self, event: &str) {
        self.now += Duration::from_millis(1);
        let window = self.order.status();
        let error = |code| Some(Error::new(code, ""));
        let mut reopens = false;
        match event.split_once(' ').unwrap() {
            ("publish", name) => match self.order.enter(name.to_owned(), self.now + TIMEOUT) {
                Entered::Send(ticket) => self.send(name, ticket),
                Entered::Kept => {}
                Entered::Refused(name) => self.fail(vec![(name, window.fence_error())]),
            },
            (name, "ok") => self.complete(name, None),
            (name, "unavailable") => self.complete(name, error(ErrorCode::Unavailable)),
            (name, "rate_limited") => self.complete(name, error(ErrorCode::RateLimited)),
            (name, "internal") => self.complete(name, error(ErrorCode::Internal)),
            (name, "disk full") => self.complete(name, Some(Outage::Disk.error())),
            ("first", "deadline") => {
                self.now = self.order.first_deadline().unwrap();
                let failed = self.order.expire(self.now);
                self.fail(failed);
            }
            ("owner", "stays") => self.lose(OwnerState::Current),
            ("owner", "fences") => self.lose(OwnerState::Fencing),
            ("owner", "gone") => self.lose(OwnerState::Gone),
            ("no", "owner") => {
                let failed = self.order.fence(self.now);
                self.fail(failed);
                self.effects.extend(self.machine.on_no_owner().then(|| "moved".to_owned()));
            }
            ("old", "join") => reopens = self.machine.on_join(window, self.begun),
            ("new", "join") => reopens = self.machine.on_join(window, self.now),
            ("new", "leave") => {
                reopens = self.machine.on_leave(self.receiving != Receiving::Nothing, window, self.now)
            }
            _ => panic!("unknown event: {event}"),
        }
        if reopens {
            self.order.reopen();
            self.effects.push("reopen".to_owned());
        }
    }
}

fn check(receiving: Receiving, trace: &str) {
    let now = Instant::now();
    let mut world = World {
        machine: Machine::default(),
        order: Order::default(),
        receiving,
        tickets: HashMap::new(),
        owner: 1,
        begun: now,
        now,
        effects: Vec::new(),
    };
    for line in trace.lines() {
        let (event, expected) = line.split_once("->").unwrap();
        world.apply(event.trim());
        assert_eq!(std::mem::take(&mut world.effects).join(", "), expected.trim(), "{line}");
    }
}

#[test]
fn move_resends_in_order_and_ignores_the_former_owner() {
    check(
        Receiving::Resumable,
        "publish a        -> send a@1
         publish b        -> send b@1
         a@1 unavailable  ->
         publish c        ->
         b@1 ok           ->
         owner gone       -> Resume, Abandon, ReopenAtOwner, send a@2, send b@2, send c@2
         a@2 ok           -> a ok
         b@2 ok           -> b ok
         c@2 rate_limited -> c rate_limited",
    );
}

#[test]
fn next_owners_limit_is_no_definite_refusal() {
    check(
        Receiving::Nothing,
        "publish a        -> send a@1
         owner gone       -> Unsubscribe, Abandon, ReopenAtOwner, send a@2
         a@2 rate_limited ->
         owner stays      -> Unsubscribe, NameOwner, a unavailable, Abandon, ReopenAtOwner
         new leave        -> reopen",
    );
}

#[test]
fn timeout_fences_until_a_join_that_knows_of_it() {
    check(
        Receiving::Resumable,
        "publish a        -> send a@1
         publish b        -> send b@1
         first deadline   -> a timeout, b unavailable
         a@1 ok           ->
         owner gone       -> Unsubscribe, NameNextOwner, Abandon, ReopenAtOwner
         old join         ->
         new leave        ->
         publish c        -> c unavailable
         new join         -> reopen
         publish a        -> send a@2",
    );
}

#[test]
fn unknown_outcome_fails_the_publishes_behind_it() {
    check(
        Receiving::Nothing,
        "publish a        -> send a@1
         publish b        -> send b@1
         a@1 internal     -> a internal, b unavailable
         owner stays      -> Unsubscribe, NameOwner, Abandon, ReopenAtOwner",
    );
}

#[test]
fn missing_owner_is_told_once_for_each_fence() {
    check(
        Receiving::Nothing,
        "no owner         -> moved
         no owner         ->
         new join         -> reopen
         no owner         -> moved",
    );
}

#[test]
fn unanswered_watch_ends_with_its_owner() {
    check(Receiving::Tied, "owner gone       -> Unsubscribe, NameNextOwner, Abandon");
}

#[test]
fn publishes_follow_the_room_from_owner_to_owner() {
    check(
        Receiving::Nothing,
        "publish a        -> send a@1
         owner gone       -> Unsubscribe, Abandon, ReopenAtOwner, send a@2
         publish b        -> send b@2
         owner gone       -> Unsubscribe, Abandon, ReopenAtOwner, send a@3, send b@3
         no owner         -> a unavailable, b unavailable, moved",
    );
}

#[test]
fn outcomes_that_return_together_end_at_the_first_open_one() {
    check(
        Receiving::Resumable,
        "publish a        -> send a@1
         publish b        -> send b@1
         publish c        -> send c@1
         a@1 ok           -> a ok
         b@1 unavailable  ->
         c@1 ok           ->
         owner gone       -> Resume, Abandon, ReopenAtOwner, send b@2, send c@2",
    );
}

#[test]
fn outage_is_told_before_moved() {
    check(
        Receiving::Resumable,
        "publish a        -> send a@1
         a@1 disk full    ->
         owner fences     -> Unsubscribe, a unavailable, NameOwner, Abandon, ReopenAtOwner",
    );
}
