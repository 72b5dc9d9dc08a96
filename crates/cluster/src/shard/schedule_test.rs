//! Traces of a shard's schedule. `eve@a:200` is Eve's command of 200 units for the room `a`.

use roomkeeper_fair::{ACTIVE_FOR, STEP_UNITS};
use roomkeeper_room::{AppFence, Delete, HoldRef};
use roomkeeper_types::{Epoch, LogIndex, LogPosition};

use super::*;
use crate::shard::contention::REST_MAX;

struct Job(String, Command);

impl AsRef<Command> for Job {
    fn as_ref(&self) -> &Command {
        &self.1
    }
}

fn command(who: &str, room: &str) -> Command {
    let room = room.parse().unwrap();
    let at = LogPosition { epoch: Epoch(1), index: LogIndex(1) };
    match who {
        "delete" => Command::Delete(Delete { room, life: None }),
        "fence" => Command::FenceApp(AppFence { app: "quiz".parse().unwrap(), at }),
        user => Command::Confirm(HoldRef { room, life: None, from: user.parse().unwrap(), ids: vec![] }),
    }
}

struct Shard {
    schedule: Schedule<Job>,
    contention: Contention,
    now: Instant,
    has_backlog: bool,
}

impl Shard {
    fn new() -> Self {
        Self {
            schedule: Schedule::new(),
            contention: Contention::default(),
            now: Instant::now(),
            has_backlog: false,
        }
    }

    /// Adds the commands, and returns the senders of the next entry.
    fn entry(&mut self, commands: &str) -> String {
        for word in commands.split_whitespace() {
            let [who, room, units] = word.split(['@', ':']).collect::<Vec<_>>()[..] else { panic!("{word}") };
            self.schedule.push(Job(who.to_owned(), command(who, room)), units.parse().unwrap());
        }
        self.schedule.begin_entry(&mut self.contention, STEP_UNITS, self.now);
        let mut senders = Vec::new();
        if self.has_backlog && self.schedule.try_add_deferred() {
            senders.push("deferred".to_owned());
        }
        while self.schedule.peek().is_some() {
            senders.push(self.schedule.pop().unwrap().job.0);
        }
        self.schedule.end_entry();
        senders.join(" ")
    }
}

#[test]
fn heavy_users_alone_run_at_full_speed_despite_their_own_light_commands() {
    let mut shard = Shard::new();
    for _ in 0..2 {
        assert_eq!(shard.entry("eve@a:1"), "eve");
        assert_eq!(shard.entry("eve@a:900 eve@a:900 max@a:900"), "eve max eve");
    }
}

#[test]
fn light_user_waits_for_one_step_and_steps_end_when_it_has_left() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry(&("eve@a:100 ".repeat(9) + "ann@a:1")), "ann eve eve");
    assert_eq!(shard.entry("ann@a:1 bob@b:1"), "ann bob");
    assert_eq!(shard.entry("ann@a:1"), "ann eve eve");
    assert_eq!(shard.entry(""), "eve eve");
    shard.now += ACTIVE_FOR;
    assert_eq!(shard.entry(""), "eve eve eve");
    assert!(shard.schedule.rooms.is_empty());
}

#[test]
fn light_user_whose_messages_pile_up_stays_light_until_that_is_its_habit() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry(&("eve@a:200 ".repeat(9) + "ann@a:1")), "ann eve");
    assert_eq!(shard.entry("ann@a:100"), "ann");
    assert_eq!(shard.entry("ann@a:100"), "ann eve");
    assert_eq!(shard.entry("ann@a:100"), "ann".to_owned() + &" eve".repeat(7));
}

#[test]
fn burst_counts_once_although_its_owner_also_applies_it() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry(&("eve@a:200 ".repeat(9) + "ann@a:1")), "ann eve");
    assert_eq!(shard.entry("ann@a:200"), "ann");
    shard.contention.note_entry(&vec![command("ann", "a"); 200], shard.now);
    assert_eq!(shard.entry(""), "eve");
}

#[test]
fn heavy_work_rests_after_a_slow_step_only_for_light_users_and_never_starves() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry(&("eve@a:200 ".repeat(4) + "ann@a:1")), "ann eve");
    shard.contention.note_run(REST_MAX, shard.now);
    assert_eq!(["", "ann@a:1", ""].map(|commands| shard.entry(commands)), ["", "ann", ""]);
    shard.now = shard.schedule.rest_until().unwrap();
    shard.contention.note_run(REST_MAX, shard.now);
    assert_eq!(shard.entry(""), "eve");
    shard.now += ACTIVE_FOR;
    shard.contention.note_run(REST_MAX, shard.now);
    assert_eq!(shard.entry(""), "eve eve");
}

#[test]
fn deferred_commands_leave_every_second_entry_to_a_waiting_light_user() {
    let mut shard = Shard { has_backlog: true, ..Shard::new() };
    assert_eq!([(); 3].map(|()| shard.entry("ann@a:1")), ["deferred ann", "ann", "deferred ann"]);
    assert_eq!([(); 2].map(|()| shard.entry("")), ["deferred", "deferred"]);
}

#[test]
fn command_above_a_step_gets_its_turn_and_pays_for_it() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry("ann@a:1 eve@a:500 eve@a:500 max@b:200 max@b:200 max@b:200 max@b:200"), "ann max");
    assert_eq!([(); 5].map(|()| shard.entry("")), ["eve", "max", "max", "eve", "max"]);
}

#[test]
fn light_user_of_another_owner_counts_until_it_turns_out_heavy() {
    let mut shard = Shard::new();
    shard.contention.note_entry(&[command("ann", "b")], shard.now);
    assert_eq!(shard.entry("eve@a:200 eve@a:200 eve@a:200"), "eve");
    shard.contention.note_entry(&vec![command("ann", "b"); 300], shard.now);
    assert_eq!(shard.entry(""), "eve eve");
}

#[test]
fn command_without_a_user_keeps_its_place_in_its_room() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry("eve@a:200 eve@a:200 delete@a:1 bob@a:1 delete@a:1 ann@b:1"), "ann eve");
    assert_eq!(shard.entry(""), "eve delete bob delete");
    assert!(shard.schedule.rooms.is_empty());
}

#[test]
fn fence_follows_all_earlier_commands_and_holds_up_no_later_one() {
    let mut shard = Shard::new();
    assert_eq!(shard.entry("eve@a:200 eve@b:200 fence@x:1 fence@x:1 ann@c:1"), "ann eve");
    assert_eq!(shard.entry(""), "eve fence fence");
}
