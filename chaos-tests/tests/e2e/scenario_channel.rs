//! The private channel of a scenario, on which `scenarios` tests windows and the inbox.

use std::collections::HashMap;

use anyhow::{Context, Result, ensure};
use roomkeeper_client::protocol::Data;
use roomkeeper_client::types::{MessageId, RoomName};
use roomkeeper_client::{Client, Draft, Inbox, NewGrant, NewRoom, PageQuery, ViewStatus, Window};
use serde_json::{Value, json};
use tokio::sync::watch;

pub(crate) struct Channel {
    pub(crate) name: RoomName,
    pub(crate) exists: bool,
    manager: Client,
    /// The scenario's user, whose network can fail.
    reader: Client,
    /// The posted messages, by their first text.
    ids: HashMap<String, MessageId>,
    window: Option<Window>,
    inbox: Option<watch::Receiver<Inbox>>,
}

impl Channel {
    pub(crate) fn new(name: RoomName, manager: Client, reader: Client) -> Self {
        Self { name, exists: false, manager, reader, ids: HashMap::new(), window: None, inbox: None }
    }

    pub(crate) async fn grant(&mut self) -> Result<()> {
        self.manager.room(self.name.clone()).create_with(NewRoom::granted()).await?;
        self.exists = true;
        self.manager.grant(&self.name, NewGrant::to("ann".parse()?)).await?;
        Ok(())
    }

    pub(crate) async fn revoke(&self) -> Result<()> {
        self.manager.revoke(&self.name, Some("ann".parse()?)).await?;
        Ok(())
    }

    pub(crate) async fn post(&mut self, text: &str) -> Result<()> {
        let id = MessageId::generate();
        self.ids.insert(text.to_owned(), id);
        self.manager.room(self.name.clone()).publish(vec![Draft::message(data(text)?).with_id(id)]).await?;
        Ok(())
    }

    pub(crate) async fn edit(&self, first: &str, text: &str) -> Result<()> {
        self.manager.room(self.name.clone()).edit(self.id(first)?, data(text)?).await?;
        Ok(())
    }

    pub(crate) async fn redact(&self, first: &str) -> Result<()> {
        self.manager.room(self.name.clone()).redact(self.id(first)?).await?;
        Ok(())
    }

    fn id(&self, first: &str) -> Result<MessageId> {
        self.ids.get(first).copied().with_context(|| format!("{first} was not posted"))
    }

    /// The messages that the window shows. The first call opens it.
    pub(crate) async fn window(&mut self) -> Result<Vec<Value>> {
        if self.window.is_none() {
            self.window = Some(self.reader.window(&self.name, PageQuery::newest()).await?);
        }
        let messages = self.window.as_ref().context("it was opened")?.snapshots().borrow().messages.clone();
        let shown = messages.iter().map(|message| &message.item.data).filter(|data| !data.bytes().is_empty());
        shown.map(|data| Ok(serde_json::from_slice(data.bytes())?)).collect()
    }

    /// The channel's line in the inbox, if it has one. The first call opens the inbox.
    pub(crate) async fn inbox(&mut self) -> Result<Vec<Value>> {
        if self.inbox.is_none() {
            self.inbox = Some(self.reader.inbox().await?);
        }
        let inbox = self.inbox.as_ref().context("it was opened")?.borrow().clone();
        ensure!(matches!(inbox.status, ViewStatus::Live), "the inbox is not live: {:?}", inbox.status);
        let Some(summary) = inbox.rooms.get(&self.name) else { return Ok(Vec::new()) };
        let last = summary.last.as_ref().context("the channel has no last message")?;
        let last: Value = serde_json::from_slice(last.item.data.bytes())?;
        Ok(vec![json!({ "unread": summary.unread, "last": last })])
    }
}

fn data(text: &str) -> Result<Data> {
    Ok(Data::json(serde_json::to_vec(text)?)?)
}
