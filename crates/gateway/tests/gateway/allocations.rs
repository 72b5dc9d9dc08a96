//! Holds the allocations of a plain message, so that a new feature does not slow down the rooms that do not use it. Also holds the
//! memory of an inbox.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::common::{Way, one_node, two_nodes};

const MESSAGES: u64 = 200;

thread_local! {
    // Each test has its own thread, which also runs its nodes.
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
    /// Wraps, because a thread also frees what others have allocated.
    static BYTES_IN_USE: Cell<usize> = const { Cell::new(0) };
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

struct Counting;

#[allow(unsafe_code, reason = "an allocator cannot be written without")]
// SAFETY: each call goes unchanged to an allocator with the same contract.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        BYTES_IN_USE.set(BYTES_IN_USE.get().wrapping_add(layout.size()));
        // SAFETY: the caller keeps the contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        BYTES_IN_USE.set(BYTES_IN_USE.get().wrapping_sub(layout.size()));
        // SAFETY: the caller keeps the contract.
        unsafe { System.dealloc(block, layout) }
    }
}

/// The allocations of the nodes while `client` runs, without the client's own.
async fn allocations_of_nodes(client: impl Future<Output = ()>) -> u64 {
    let mut client = pin!(client);
    let start = ALLOCATIONS.get();
    poll_fn(|context| {
        let before = ALLOCATIONS.get();
        let polled = client.as_mut().poll(context);
        ALLOCATIONS.set(before);
        polled
    })
    .await;
    ALLOCATIONS.get() - start
}

/// The allocations of one message's publish, ack and delivery.
async fn allocations_per_message(way: Way) -> u64 {
    let (_cluster, owner, other) = two_nodes().await;
    let (mut ann, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
    let mut chat = async || {
        for _ in 0..MESSAGES {
            ann.publish(Some("a"), json!("hello")).await;
            ann.messages(1).await;
        }
    };
    // Opens the link, and grows the buffers.
    chat().await;
    allocations_of_nodes(chat()).await / MESSAGES
}

#[tokio::test(start_paused = true)]
async fn plain_message_at_the_owner() {
    let allocations = allocations_per_message(Way::Session).await;
    assert!((1..=52).contains(&allocations), "{allocations} allocations");
}

#[tokio::test(start_paused = true)]
async fn plain_message_through_another_node() {
    let allocations = allocations_per_message(Way::FarSession).await;
    assert!((1..=88).contains(&allocations), "{allocations} allocations");
}

#[tokio::test(start_paused = true)]
async fn resting_client_keeps_only_its_lines() {
    const CLIENTS: usize = 20;
    const ROOMS: usize = 20;
    let (cluster, node) = one_node().await;
    let rooms: Map<String, Value> = (0..ROOMS).map(|number| (format!("r{number}"), json!(""))).collect();
    rooms.keys().for_each(|room| cluster.append(cluster.shard_of(room), room, json!(1)));
    let mut clients = Vec::new();
    for _ in 0..2 * CLIENTS {
        clients.push(node.client("/v1/ws?user=ann").await);
    }
    let mut in_use = Vec::new();
    // The first half also pays for the rooms and the shards.
    for half in clients.chunks_mut(CLIENTS) {
        for client in half {
            client.ok("summaries", json!({ "rooms": rooms })).await;
            assert_eq!(client.so_far().len(), ROOMS);
            for room in rooms.keys() {
                client.send("signal", json!({ "room": room, "data": 1 })).await;
            }
            for _ in 0..ROOMS {
                client.reply().await;
            }
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        in_use.push(BYTES_IN_USE.get());
    }
    let bytes = in_use[1].wrapping_sub(in_use[0]) / (CLIENTS * ROOMS);
    assert!((1..=1_200).contains(&bytes), "{bytes} bytes for each line");
}
