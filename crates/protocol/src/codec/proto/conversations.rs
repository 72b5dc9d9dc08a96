//! `create` with its members, and `unread` with its reply.

use roomkeeper_types::{Actions, Member};

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::codec::read_actions;
use crate::{Conversation, Create, Unread, UnreadOk};

impl Convert for Create {
    type Form = pb::Create;

    fn write(&self) -> pb::Create {
        let Conversation { meta, receipts, members } = &*self.conversation;
        pb::Create {
            room: self.room.write(),
            options: self.options.write(),
            placement: self.placement.write(),
            app: self.app.write(),
            meta: meta.clone(),
            receipts: *receipts,
            members: members.write().map(|list| pb::NewMembers { list }),
            if_missing: self.if_missing,
            by: self.by.write(),
        }
    }

    fn read(form: pb::Create) -> Result<Self, Wrong> {
        let members = read("members", form.members.map(|members| members.list))?;
        Ok(Self {
            room: read("room", form.room)?,
            options: read("options", form.options)?,
            placement: read("placement", form.placement)?,
            app: read("app", form.app)?,
            conversation: Box::new(Conversation { meta: form.meta, receipts: form.receipts, members }),
            if_missing: form.if_missing,
            by: read("by", form.by)?,
        })
    }
}

impl Convert for Member {
    type Form = pb::NewMember;

    fn write(&self) -> pb::NewMember {
        pb::NewMember { user: self.user.write(), actions: Some(self.actions.write()) }
    }

    fn read(form: pb::NewMember) -> Result<Self, Wrong> {
        let actions = form.actions.map_or(Ok(Actions::MEMBER), |actions| read_actions(&actions.names));
        Ok(Self {
            user: read("user", form.user)?,
            actions: actions.map_err(|why| Wrong::new(why).at("actions"))?,
        })
    }
}

impl Convert for Unread {
    type Form = pb::Unread;

    fn write(&self) -> pb::Unread {
        pb::Unread { users: self.users.write().map(|names| pb::Users { names }), prefix: self.prefix.clone() }
    }

    fn read(form: pb::Unread) -> Result<Self, Wrong> {
        Ok(Self { users: read("users", form.users.map(|users| users.names))?, prefix: form.prefix })
    }
}

impl Convert for UnreadOk {
    type Form = pb::UnreadOk;

    fn write(&self) -> pb::UnreadOk {
        let users = self.users.iter().map(|(user, badge)| (user.write(), badge.write())).collect();
        pb::UnreadOk { users, incomplete: self.incomplete }
    }

    fn read(form: pb::UnreadOk) -> Result<Self, Wrong> {
        let mut reply = Self { incomplete: form.incomplete, ..Self::default() };
        for (user, badge) in form.users {
            reply.users.insert(read("users", user)?, read("users", badge)?);
        }
        Ok(reply)
    }
}
