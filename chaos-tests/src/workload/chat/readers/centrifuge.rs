//! A subscriber's connection in Centrifuge's protocol.

use anyhow::{Result, bail, ensure};
use roomkeeper_types::Offset;
use serde::Deserialize;
use serde_json::{Value, json};

use super::subscriber::Subscriber;
use super::wire::{Joined, WireItem, decode, parse};
use crate::probe::{Socket, socket_url};
use crate::workload::chat::users::RECENT;

const PERMISSION_DENIED: u32 = 103;

/// The result of `subscribe`.
#[derive(Deserialize)]
struct Subscribed {
    /// The room's life.
    epoch: String,
    /// The position before the first publication. It is omitted if it is 0.
    #[serde(default)]
    offset: Offset,
    /// The first of those that were missed.
    #[serde(default)]
    publications: Vec<Value>,
}

impl Subscriber {
    /// Follows the room until the node ends the subscription.
    pub(super) async fn follow_channel(&mut self, url: &str) -> Result<()> {
        let mut socket = Socket::open(&socket_url(url, "/connection/websocket"), &[]).await?;
        socket.send_text(&json!({ "id": 1, "connect": { "token": self.reader.token } }).to_string()).await?;
        let reply = socket.frame().await?;
        ensure!(reply.get("connect").is_some(), "connect was refused: {reply}");
        let asked = self.now();
        socket.send_text(&json!({ "id": 2, "subscribe": self.subscribe_request() }).to_string()).await?;
        loop {
            for line in socket.text().await?.lines() {
                let reply: Value = parse(line)?;
                if let Some(publication) = reply["push"].get("pub") {
                    self.receive_publication(publication)?;
                } else if let Some(result) = reply.get("subscribe") {
                    let Subscribed { epoch, offset, publications } = decode(result)?;
                    self.joined(asked, Joined { life: epoch, from: offset.next() });
                    for publication in &publications {
                        self.receive_publication(publication)?;
                    }
                } else if reply == json!({}) {
                    socket.send_text("{}").await?;
                } else if reply["error"]["code"] == PERMISSION_DENIED
                    || reply["push"].get("unsubscribe").is_some()
                {
                    return Ok(());
                } else {
                    bail!("unexpected reply: {reply}");
                }
            }
        }
    }

    fn receive_publication(&mut self, publication: &Value) -> Result<()> {
        let mut item: WireItem = decode(&publication["data"])?;
        // The SDKs recover from the publication's offset, not from the one in its data.
        item.offset = decode(&publication["offset"])?;
        self.receive(vec![item])?;
        Ok(())
    }

    /// The protocol has no `last`, so a new subscription recovers from a little before the end of the previous one. If the grant hides
    /// that position, the node starts at the end.
    fn subscribe_request(&self) -> Value {
        let repeated = if self.subscription.is_some() { 0 } else { u64::from(RECENT) };
        json!({
            "channel": self.reader.user.room,
            "recover": true,
            "epoch": self.life,
            "offset": self.next().get().saturating_sub(1 + repeated),
            "data": { "items": true },
        })
    }
}
