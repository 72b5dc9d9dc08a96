//! Encodes a command, and computes its length.

use bytes::BufMut;
use roomkeeper_types::{ConsumerId, LifeId, OptionsChange};

use super::due::{due_len, put_due};
use super::{
    BLOCKS, COMMIT, CONFIRM, CREATE, CREATE_CONVERSATION, CREATE_FOR_APP, CREATE_WITH, DELETE,
    DELETE_AND_REPORT, DESCRIBE, ERASE, FENCE_APP, FENCE_READ_ONLY, FORWARD, GRANT, HOLD, HOLD_WITH, IMPORT,
    INDEX, NOTIFY, PUBLISH, PUBLISH_OF_APP, PUBLISH_PLACED, PUBLISH_REFUSED, PUBLISH_WITH,
    PUBLISH_WITH_GRANTS, REFUSE, REFUSED_LEN, RESTRICT, ROLLBACK, SET_OPTIONS, SWEEP, TRASH, TRIM, UPLOAD,
    has_grants, is_of_app, is_plain, unusual,
};
use super::{ERASE_WITH_ALIAS, MEMBERSHIP, NOTIFY_WAITED, UNDELETE};
use crate::entry::command::{Command, CursorId, GrantChange, Trash};
use crate::entry::read_only_fence::ReadOnlyFence;
use crate::entry::wire::{WriteExt, messages_len, option_len, options_len};

impl Command {
    /// How many bytes the command adds to an encoded batch, exactly.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        let room = self.room().map_or(0, |room| 1 + room.as_str().len());
        let life = |life: Option<LifeId>| option_len(life, LifeId::LEN);
        let rest = match self {
            Self::Create(create) => {
                let options = if is_plain(create) { 0 } else { 1 + options_len(&create.options) };
                let app = create.app.as_ref().map_or(0, |app| 1 + app.as_str().len());
                1 + create.from.as_str().len() + 1 + options + app
            }
            Self::Delete(delete) => life(delete.life),
            Self::DeleteAndReport(delete, webhooks) => life(delete.life) + webhooks_len(webhooks),
            Self::Trash(trash) => life(trash.delete.life) + webhooks_len(&trash.webhooks) + 8,
            Self::SetOptions(set) => life(set.life) + change_len(&set.change),
            Self::Trim(_) => LifeId::LEN + 8,
            Self::Import(import) => 1 + 8 + import.step.len(),
            Self::Grant(grant) => grant.encoded_len(),
            Self::Erase(erase) => erase.encoded_len(),
            Self::Membership(membership) => membership.encoded_len(),
            Self::Undelete(undelete) => undelete.encoded_len(),
            Self::CreateConversation(create) => create.encoded_len(),
            Self::Describe(describe) => describe.encoded_len(),
            Self::Notify(notify) => notify.encoded_len(),
            Self::Restrict(restrict) => restrict.encoded_len(),
            Self::Upload(upload) => upload.encoded_len(),
            Self::Publish(publish) => {
                let create = if is_of_app(publish) {
                    let ran = publish.ran.as_ref().map_or(0, |ran| ran.encoded_len());
                    1 + publish.create.map_or(0, |options| options_len(&options)) + 1 + 1 + 1 + ran
                } else {
                    unusual(publish.create).map_or(1, |options| options_len(&options) + 1)
                };
                let from = 1 + publish.from.as_str().len();
                let expect = option_len(publish.expect, 8);
                let changes = publish.grant_changes().iter().map(GrantChange::encoded_len);
                let grants = if has_grants(publish) { 1 + 4 + changes.sum::<usize>() } else { 0 };
                life(publish.life) + from + expect + create + messages_len(&publish.messages) + grants
            }
            Self::Hold(hold) => {
                let from = 1 + hold.from.as_str().len();
                let create = unusual(hold.create).map_or(1, |options| options_len(&options));
                life(hold.life) + from + 8 + create + 1 + messages_len(&hold.messages)
            }
            Self::Confirm(hold) | Self::Rollback(hold) => {
                life(hold.life) + 1 + hold.from.as_str().len() + 4 + 16 * hold.ids.len()
            }
            Self::Commit(commit) => {
                let CursorId { user, consumer } = &commit.cursor;
                let names = 2 + consumer.as_str().len() + user.as_str().len();
                life(commit.life) + names + 8 + 1
            }
            Self::Refuse(refuse) => 4 + REFUSED_LEN * refuse.publishes.len(),
            Self::Forward(_) => 4,
            Self::FenceApp(fence) => fence.encoded_len(),
            Self::FenceReadOnly(_) => ReadOnlyFence::ENCODED_LEN,
            Self::Blocks(step) => step.encoded_len(),
            Self::Index(_) => LifeId::LEN,
            Self::Sweep(dues) => 4 + dues.iter().map(due_len).sum::<usize>(),
        };
        1 + room + rest
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(self.number());
        if let Some(room) = self.room() {
            out.put_name(room.as_str());
        }
        match self {
            Self::Create(create) => {
                out.put_name(create.from.as_str());
                out.put_flag(create.exclusive);
                if !is_plain(create) {
                    out.put_flag(create.placed);
                    out.put_options(&create.options);
                }
                if let Some(app) = &create.app {
                    out.put_name(app.as_str());
                }
            }
            Self::Delete(delete) => out.put_option(delete.life, WriteExt::put_life),
            Self::DeleteAndReport(delete, webhooks) => {
                out.put_option(delete.life, WriteExt::put_life);
                out.put_list(webhooks, |out, name| out.put_name(name.as_str()));
            }
            Self::Trash(Trash { delete, webhooks, keep_ms }) => {
                out.put_option(delete.life, WriteExt::put_life);
                out.put_list(webhooks, |out, name| out.put_name(name.as_str()));
                out.put_u64(*keep_ms);
            }
            Self::SetOptions(set) => {
                out.put_option(set.life, WriteExt::put_life);
                put_change(out, &set.change);
            }
            Self::Trim(trim) => {
                out.put_life(trim.life);
                out.put_u64(trim.before.get());
            }
            Self::Import(import) => {
                out.put_flag(import.placed);
                out.put_long_bytes(&import.step);
            }
            Self::Publish(publish) => {
                out.put_option(publish.life, WriteExt::put_life);
                out.put_name(publish.from.as_str());
                out.put_option(publish.expect, |out, expect| out.put_u64(expect.get()));
                match unusual(publish.create) {
                    _ if is_of_app(publish) => {
                        out.put_option(publish.create.as_ref(), WriteExt::put_options);
                        out.put_flag(publish.placed);
                        out.put_via(publish.via);
                        out.put_option(publish.ran.as_ref(), |out, ran| ran.put(out));
                    }
                    Some(options) => {
                        out.put_options(&options);
                        out.put_flag(publish.placed);
                    }
                    None => out.put_flag(publish.create.is_some()),
                }
                out.put_messages(&publish.messages);
                if has_grants(publish) {
                    out.put_flag(publish.is_exempt);
                    out.put_list(publish.grant_changes(), |out, change| change.put(out));
                }
            }
            Self::Grant(grant) => grant.put(out),
            Self::Erase(erase) => erase.put(out),
            Self::Membership(membership) => membership.put(out),
            Self::Undelete(undelete) => undelete.put(out),
            Self::CreateConversation(create) => create.put(out),
            Self::Describe(describe) => describe.put(out),
            Self::Notify(notify) => notify.put(out),
            Self::Restrict(restrict) => restrict.put(out),
            Self::Upload(upload) => upload.put(out),
            Self::Hold(hold) => {
                out.put_option(hold.life, WriteExt::put_life);
                out.put_name(hold.from.as_str());
                out.put_u64(hold.hold_ms);
                match unusual(hold.create) {
                    Some(options) => out.put_options(&options),
                    None => out.put_flag(hold.create.is_some()),
                }
                out.put_flag(hold.placed);
                out.put_messages(&hold.messages);
            }
            Self::Confirm(hold) | Self::Rollback(hold) => {
                out.put_option(hold.life, WriteExt::put_life);
                out.put_name(hold.from.as_str());
                out.put_u32(hold.ids.len() as u32);
                hold.ids.iter().for_each(|id| out.put_slice(&id.0));
            }
            Self::Commit(commit) => {
                out.put_option(commit.life, WriteExt::put_life);
                out.put_name(commit.cursor.consumer.as_str());
                out.put_name(commit.cursor.user.as_str());
                out.put_u64(commit.offset.get());
                out.put_flag(commit.reset);
            }
            Self::Refuse(refuse) => out.put_list(&refuse.publishes, |out, (id, index)| {
                out.put_slice(&id.0);
                out.put_u32(*index);
            }),
            Self::Forward(forward) => out.put_u32(forward.to.0),
            Self::FenceApp(fence) => fence.put(out),
            Self::FenceReadOnly(fence) => fence.put(out),
            Self::Blocks(step) => step.put(out),
            Self::Index(life) => out.put_life(*life),
            Self::Sweep(dues) => {
                out.put_u32(dues.len() as u32);
                dues.iter().for_each(|due| put_due(out, due));
            }
        }
    }

    fn number(&self) -> u8 {
        match self {
            Self::Create(create) if is_plain(create) => CREATE,
            Self::Create(create) if create.app.is_some() => CREATE_FOR_APP,
            Self::Create(_) => CREATE_WITH,
            Self::Delete(_) => DELETE,
            Self::DeleteAndReport(..) => DELETE_AND_REPORT,
            Self::Trash(_) => TRASH,
            Self::SetOptions(_) => SET_OPTIONS,
            Self::Trim(_) => TRIM,
            Self::Import(_) => IMPORT,
            Self::Grant(_) => GRANT,
            Self::Membership(_) => MEMBERSHIP,
            Self::Undelete(_) => UNDELETE,
            Self::Erase(erase) if erase.needs_format_8() => ERASE_WITH_ALIAS,
            Self::Erase(_) => ERASE,
            Self::Publish(publish) if publish.is_refusal() => PUBLISH_REFUSED,
            Self::Publish(publish) if has_grants(publish) => PUBLISH_WITH_GRANTS,
            Self::Publish(publish) if is_of_app(publish) => PUBLISH_OF_APP,
            Self::Publish(publish) if unusual(publish.create).is_some() => PUBLISH_WITH,
            Self::Publish(publish) if publish.placed => PUBLISH_PLACED,
            Self::Publish(_) => PUBLISH,
            Self::Hold(hold) if unusual(hold.create).is_some() => HOLD_WITH,
            Self::Hold(_) => HOLD,
            Self::Confirm(_) => CONFIRM,
            Self::Rollback(_) => ROLLBACK,
            Self::Commit(_) => COMMIT,
            Self::Forward(_) => FORWARD,
            Self::Sweep(_) => SWEEP,
            Self::FenceApp(_) => FENCE_APP,
            Self::FenceReadOnly(_) => FENCE_READ_ONLY,
            Self::Blocks(_) => BLOCKS,
            Self::Index(_) => INDEX,
            Self::CreateConversation(_) => CREATE_CONVERSATION,
            Self::Describe(_) => DESCRIBE,
            Self::Notify(notify) if notify.sent.is_some() => NOTIFY_WAITED,
            Self::Notify(_) => NOTIFY,
            Self::Restrict(_) => RESTRICT,
            Self::Refuse(_) => REFUSE,
            Self::Upload(_) => UPLOAD,
        }
    }
}

pub(super) fn webhooks_len(webhooks: &[ConsumerId]) -> usize {
    4 + webhooks.iter().map(|name| 1 + name.as_str().len()).sum::<usize>()
}

fn change_len(change: &OptionsChange) -> usize {
    let limits = [change.retain_ms, change.retain_messages, change.retain_bytes];
    let members = 1 + change.max_members.map_or(0, |limit| option_len(limit, 4));
    limits.iter().map(|limit| 1 + limit.map_or(0, |limit| option_len(limit, 8))).sum::<usize>() + members
}

fn put_change(out: &mut Vec<u8>, change: &OptionsChange) {
    for limit in [change.retain_ms, change.retain_messages, change.retain_bytes] {
        out.put_option(limit, |out, limit| out.put_option(limit, BufMut::put_u64));
    }
    out.put_option(change.max_members, |out, limit| out.put_option(limit, BufMut::put_u32));
}
