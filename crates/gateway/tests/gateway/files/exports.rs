//! What an export of files in S3 needs from its node.

use std::sync::mpsc;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use roomkeeper_host::{Deadline, Owner};
use roomkeeper_objects::FileStore;
use roomkeeper_owner::{Attempt, Call, LocalRoom};
use roomkeeper_protocol::Error;
use roomkeeper_relay::{Failure, Relayed};
use roomkeeper_types::RoomName;
use tokio::task::unconstrained;
use tokio::time::Instant;

use super::{User, photo};
use crate::common::{Served, one_node, uuid};

/// More than a node has turns for readers.
const READERS: usize = 1_000;

type Pages = BoxStream<'static, Result<Bytes, Error>>;

async fn begin_export(owner: &Served) -> Pages {
    let name: RoomName = "team".parse().unwrap();
    let call = Call::new(&name, Deadline::of_command(&owner.rooms.config(), Instant::now()));
    let local = |room: LocalRoom, _: Attempt| async move {
        roomkeeper_transfer::export(&room, None).await.map(StreamExt::boxed)
    };
    let remote = |_: Owner, _: Attempt| std::future::pending::<Relayed<Pages>>();
    owner.rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error).unwrap()
}

#[tokio::test(start_paused = true)]
async fn export_encodes_an_object_while_all_readers_wait_for_the_disk() {
    let (_cluster, node) = one_node().await;
    node.rooms.use_file_store(FileStore::in_memory());
    let ann = User::named(&node.url, "ann");
    let id = uuid();
    ann.create(&id, 2).await;
    ann.patch(&id, 0, "a").await;
    ann.patch(&id, 1, "b").await;
    ann.attach(&uuid(), photo(&id, 2)).await;
    let mut pages = begin_export(&node).await;
    // The export has read all rows before it fetches the first object.
    while !str::from_utf8(&pages.try_next().await.unwrap().unwrap()).unwrap().contains("YQ==") {}

    // Blocked threads would keep a paused clock from reaching any deadline.
    tokio::time::resume();
    let (_releases, gates): (Vec<_>, Vec<_>) = (0..READERS).map(|_| mpsc::channel::<()>()).unzip();
    for gate in gates {
        let reading = node.rooms.reads().wait(move || Ok(gate.recv().is_ok()));
        assert!(unconstrained(reading).now_or_never().is_none());
    }
    let rest: Vec<Bytes> = pages.try_collect().await.unwrap();
    assert!(str::from_utf8(&rest.concat()).unwrap().contains("Yg=="));
}
