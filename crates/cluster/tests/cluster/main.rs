//! Clusters of several nodes in one process, on real disks and sockets. One program: each one compiles openraft anew.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod common;

mod addresses;
mod apps;
mod balance;
mod certificates;
mod disk_full;
mod drain;
mod few_files;
mod few_nodes;
mod first_install;
mod load;
mod membership;
mod outages;
mod probes;
mod quarantine;
mod read_only;
mod records;
mod second_process;
mod sweeping;
mod three_nodes;
mod verification;
