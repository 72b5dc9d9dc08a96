//! Items and new messages, with their content and attributes.

use roomkeeper_types::{Actions, Attributes, ItemKind, MessageId, Via};

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::{Data, Error, Item, NewMessage, Publish};

impl Convert for Data {
    type Form = Option<pb::Data>;

    fn write(&self) -> Self::Form {
        let data = match self {
            Self::Json(text) => pb::data::Data::Json(text.clone()),
            Self::Binary(bytes) => pb::data::Data::Binary(bytes.clone()),
            Self::Withheld => return None,
        };
        Some(pb::Data { data: Some(data) })
    }

    /// Reads a client's data, whose JSON is checked.
    fn read(form: Self::Form) -> Result<Self, Wrong> {
        match known_data(form) {
            Some(Self::Json(text)) => Self::json(text).map_err(|error| {
                let message = error.message.trim_start_matches("data: ").to_owned();
                Wrong::from(Error { message, ..error })
            }),
            Some(binary) => Ok(binary),
            None => Err(Wrong::new("expected json or binary, got nothing")),
        }
    }
}

/// A server's data, taken at its word. `None`: none that this version knows.
#[inline]
pub(super) fn known_data(data: Option<pb::Data>) -> Option<Data> {
    match data?.data? {
        pb::data::Data::Json(text) => Some(Data::Json(text)),
        pb::data::Data::Binary(bytes) => Some(Data::Binary(bytes)),
    }
}

impl Convert for Item {
    type Form = pb::Item;

    fn write(&self) -> pb::Item {
        let mut form = pb::Item {
            offset: self.offset.write(),
            epoch: self.epoch.write(),
            id: self.id.write(),
            from: self.from.write(),
            time: self.time.write(),
            sent: self.sent.write(),
            data: self.data.write(),
            via: match self.via {
                Via::Client => pb::Via::Client,
                Via::Room => pb::Via::Room,
                Via::Timer => pb::Via::Timer,
            }
            .into(),
            ..pb::Item::default()
        };
        if let Some(attributes) = &self.attributes {
            form.kind = attributes.kind.write();
            form.r#ref = attributes.reference.write();
            form.unread = attributes.is_quiet.then_some(false);
            form.stream = attributes.stream.write();
            form.mentions = attributes.mentions.write();
            form.thread = attributes.in_thread;
            form.files = attributes.files().iter().map(Convert::write).collect();
            form.redacted = attributes.is_redacted;
            form.anchor = attributes.anchor.write();
            form.user = attributes.user.write();
            form.actions = (!attributes.actions.is_empty()).then(|| attributes.actions.write());
            if attributes.kind != ItemKind::Message {
                form.content = form.data.take();
            }
        }
        form
    }

    fn read(form: pb::Item) -> Result<Self, Wrong> {
        let mut attributes = Attributes::of_message(read("ref", form.r#ref)?, form.unread == Some(false));
        attributes.kind = read("kind", form.kind)?;
        attributes.is_redacted = form.redacted;
        attributes.stream = read("stream", form.stream)?;
        attributes.anchor = read("anchor", form.anchor)?;
        attributes.in_thread = form.thread;
        attributes.user = read("user", form.user)?;
        attributes.actions = read::<Option<Actions>>("actions", form.actions)?.unwrap_or_default();
        let attributes = attributes.with_files(read("files", form.files)?);
        let content = if attributes.kind == ItemKind::Message { form.data } else { form.content };
        Ok(Self {
            offset: read("offset", form.offset)?,
            epoch: read("epoch", form.epoch)?,
            id: read("id", form.id)?,
            from: read("from", form.from)?,
            time: read("time", form.time)?,
            sent: read("sent", form.sent)?,
            via: match pb::Via::try_from(form.via) {
                Ok(pb::Via::Client) => Via::Client,
                Ok(pb::Via::Timer) => Via::Timer,
                // A way that a later version knows is that of some room's app.
                Ok(pb::Via::Room) | Err(_) => Via::Room,
            },
            data: match content {
                None => Data::Withheld,
                data => known_data(data).ok_or_else(|| Wrong::new("expected data, got nothing"))?,
            },
            attributes: attributes.mentioning(read("mentions", form.mentions)?).boxed(),
        })
    }

    /// An item without data that lacks more is stepped over, and so is one with data of an unknown kind: a later version may
    /// have reasons for it.
    fn read_all(forms: Vec<pb::Item>) -> Result<Vec<Self>, Wrong> {
        let mut items = Vec::with_capacity(forms.len());
        for form in forms {
            let has_data = matches!(&form.data, Some(pb::Data { data: Some(_) }));
            match Self::read(form) {
                Err(wrong) if has_data => return Err(wrong),
                item => items.extend(item.ok()),
            }
        }
        Ok(items)
    }
}

impl Convert for ItemKind {
    type Form = i32;

    fn write(&self) -> i32 {
        match self {
            Self::Message => pb::ItemKind::Message.into(),
            Self::Edit => pb::ItemKind::Edit.into(),
            Self::Redaction => pb::ItemKind::Redaction.into(),
            Self::Grant => pb::ItemKind::Grant.into(),
            Self::Revocation => pb::ItemKind::Revocation.into(),
            Self::Erasure => pb::ItemKind::Erasure.into(),
            // No version has this number, so a relayed item stays unknown.
            _ => i32::MAX,
        }
    }

    fn read(number: i32) -> Result<Self, Wrong> {
        Ok(Self::STORED.into_iter().find(|kind| kind.write() == number).unwrap_or(Self::Unknown))
    }
}

impl Convert for NewMessage {
    type Form = pb::NewMessage;

    fn write(&self) -> pb::NewMessage {
        pb::NewMessage {
            id: self.id.write(),
            data: self.data.write(),
            sent: self.sent.write(),
            r#ref: self.reference().write(),
            unread: self.is_quiet().then_some(false),
            stream: self.stream().write(),
            part_index: self.part_index(),
            mentions: self.mentions().map(Convert::write),
            thread: self.in_thread(),
            files: self.files().iter().map(Convert::write).collect(),
        }
    }

    fn read(form: pb::NewMessage) -> Result<Self, Wrong> {
        let mut attributes = Attributes::of_message(read("ref", form.r#ref)?, form.unread == Some(false));
        attributes.stream = read("stream", form.stream)?;
        attributes.in_thread = form.thread;
        let attributes = attributes.mentioning(read("mentions", form.mentions)?);
        let attributes = attributes.with_files(read("files", form.files)?);
        Ok(Self {
            id: read("id", form.id)?,
            data: read("data", form.data)?,
            sent: read("sent", form.sent)?,
            attributes: attributes.at_part_index(form.part_index).boxed(),
        })
    }
}

/// Reads an `edit` or a `redact` as a publish of such items. Validation decides whether `data` is allowed.
pub(super) fn read_changes(mut form: pb::Publish, kind: ItemKind) -> Result<Publish, Wrong> {
    let read_change = |form: pb::NewMessage| -> Result<NewMessage, Wrong> {
        let target: MessageId = read("ref", form.r#ref.unwrap_or_default())?;
        let attributes = Attributes::of_target(kind, target).mentioning(read("mentions", form.mentions)?);
        Ok(NewMessage {
            id: read("id", form.id)?,
            data: if form.data.is_some() { read("data", form.data)? } else { Data::Withheld },
            sent: read("sent", form.sent)?,
            attributes: attributes
                .staying_in_thread(form.thread)
                .with_files(read("files", form.files)?)
                .boxed(),
        })
    };
    let changes = std::mem::take(&mut form.messages).into_iter().enumerate();
    let messages = changes
        .map(|(index, form)| read_change(form).map_err(|wrong| wrong.at(&format!("messages[{index}]"))))
        .collect::<Result<_, _>>()?;
    Ok(Publish { messages, ..Publish::read(form)? })
}
