//! JetStream's object store, laid out as NATS's SDKs do: an object is a subject of chunks, and a message that describes it.
//! Unlike those SDKs, this client computes no digest.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio::time::timeout;
use uuid::Uuid;

use super::NODES;
use crate::load::File;
use crate::wire::nats::Nats;
use crate::wire::{Connection, Endpoint, Event, Message};

pub(super) const STREAM: &str = "OBJ_files";
/// The SDKs' default.
const CHUNK_BYTES: usize = 128 << 10;
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn stream_config() -> Value {
    json!({
        "name": STREAM, "subjects": ["$O.files.C.>", "$O.files.M.>"], "storage": "file", "num_replicas": NODES,
        "discard": "new", "allow_rollup_hdrs": true, "allow_direct": true,
    })
}

fn dialect(id: &str) -> Nats {
    Nats { subject: format!("$O.files.C.{id}"), inbox: format!("_INBOX.{id}") }
}

async fn connect(address: SocketAddr, id: &str, deliveries: Option<&str>) -> Result<Connection> {
    let dialect = Box::new(dialect(id));
    let greeting = vec![dialect.connect(deliveries, None)];
    Connection::open(Endpoint { address, roots: None, upgrade: None, dialect, greeting }).await
}

async fn exchange(connection: &mut Connection) -> Result<()> {
    connection.flush().await?;
    timeout(TIMEOUT, connection.read()).await.context("the object store does not answer")?
}

pub(super) async fn upload(node: SocketAddr, file: File) -> Result<String> {
    let id = Uuid::new_v4().simple().to_string();
    let mut connection = connect(node, &id, None).await?;
    let mut chunks = 0_u64;
    for (_, payload) in file.pieces(CHUNK_BYTES) {
        connection.publish(Message { sequence: chunks, id: Uuid::new_v4(), payload });
        connection.flush().await?;
        chunks += 1;
    }
    let info = json!({"name": id, "bucket": "files", "nuid": id, "size": file.size, "chunks": chunks});
    let info = info.to_string();
    connection
        .send(format!("PUB $O.files.M.{id} _INBOX.{id}.{chunks} {}\r\n{info}\r\n", info.len()).as_bytes());
    let mut acks = 0;
    while acks <= chunks {
        exchange(&mut connection).await?;
        connection.parse(&mut |event| {
            acks += u64::from(matches!(event, Event::Ack(_)));
            Ok(())
        })?;
    }
    Ok(id)
}

/// The consumer has no flow control, so the files in flight must fit a server's buffers of 64 MiB.
pub(super) async fn download(node: SocketAddr, file: File, id: &str) -> Result<()> {
    let deliveries = format!("chunks.{id}");
    let mut connection = connect(node, id, Some(&deliveries)).await?;
    let dialect = dialect(id);
    let consumer = json!({"stream_name": STREAM, "config": {
        "filter_subject": dialect.subject, "deliver_subject": deliveries, "deliver_policy": "all",
        "ack_policy": "none", "num_replicas": 1, "mem_storage": true,
    }});
    connection.send(&dialect.api(&format!("CONSUMER.CREATE.{STREAM}"), &consumer.to_string()));
    let mut position = 0;
    while position < file.size {
        exchange(&mut connection).await?;
        connection.parse(&mut |event| match event {
            Event::Delivery(chunk) => file.check(&mut position, chunk),
            Event::Ack(_) | Event::Reply(_) | Event::Ping(_) => Ok(()),
        })?;
    }
    Ok(())
}
