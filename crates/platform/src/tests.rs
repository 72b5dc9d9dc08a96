//! What must hold on every system.

use std::io::{Read, Write};
use std::process::{self, Command, Stdio};
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::time::{ClockId, clock_gettime};

use super::*;

#[test]
fn cpu_time_agrees_with_the_clock_of_the_process() {
    let clock = || Duration::from(clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).unwrap());
    let work = Duration::from_millis(20);
    while clock() < work {}
    let time = cpu_time(process::id()).unwrap();
    assert!((work / 2..clock() * 2).contains(&time), "{time:?}");
}

#[test]
fn child_is_listed_and_measured_until_it_ends() {
    let mut child = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    // It answers when it has its memory.
    child.stdin.as_mut().unwrap().write_all(b"?").unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0; 1]).unwrap();
    assert_eq!(children(), [child.id()]);
    assert!(resident_bytes(child.id()).unwrap() > 100_000);
    assert!(cpu_time(child.id()).is_some());
    child.wait().unwrap();
    assert_eq!((children(), resident_bytes(child.id()), cpu_time(child.id())), (Vec::new(), None, None));
}

#[test]
fn process_uses_a_part_of_the_memory() {
    assert!((100_000..usable_memory_bytes().unwrap()).contains(&resident_bytes(process::id()).unwrap()));
}

#[test]
fn highest_file_limit_can_be_set() {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    let limit = file_limit_max().unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, limit, hard).unwrap();
    assert!((1..limit).contains(&open_files().unwrap()));
}
