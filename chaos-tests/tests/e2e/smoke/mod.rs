//! The process tests of `make verify`: few, and independent of the machine's speed.
//!
//! Their clusters have relaxed timers. They wait for conditions, never for a fixed time, and assert no latency.

mod access;
mod apps;
mod backups;
mod balancer;
mod clients;
mod customers;
mod failover;
mod file_commands;
mod input;
mod interface;
mod lives;
mod reading;
mod redirects;
mod releases;
mod reload;
mod room_commands;
mod shared_socket;
mod start_up;
mod tls;
mod views;

use chaos_tests::cluster::Cluster;
use roomkeeper_client::{Client, ClientConfig};

/// A client whose rooms share a socket, as by default. The cluster's own client follows redirects.
fn sharing_client(cluster: &Cluster) -> Client {
    Client::new(ClientConfig::new(cluster.urls())).unwrap()
}
