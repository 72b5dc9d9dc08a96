//! The layout of a [`Membership`] in a log entry, behind the command's number and room.
//!
//! ```text
//! membership    user │ seed (16) │ 1 │ count u32 │ user …                     leave
//!                                  2 │ life │ by                              return
//!                                  3 │ count u32 │ consumer … │ keep_ms u64?    disband
//! ```

use bytes::BufMut;
use roomkeeper_types::{LifeId, UserId};

use super::write::webhooks_len;
use crate::entry::command::membership::{Membership, MembershipChange};
use crate::entry::wire::{Reader, Reason, WriteExt, option_len};

const LEAVE: u8 = 1;
const RETURN: u8 = 2;
const DISBAND: u8 = 3;

impl Membership {
    pub(crate) fn encoded_len(&self) -> usize {
        let change = match &self.change {
            MembershipChange::Leave { locked_out } => users_len(locked_out),
            MembershipChange::Return { by, .. } => LifeId::LEN + 1 + by.as_str().len(),
            MembershipChange::Disband { webhooks, keep_ms } => {
                webhooks_len(webhooks) + option_len(*keep_ms, 8)
            }
        };
        1 + self.user.as_str().len() + 16 + 1 + change
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_name(self.user.as_str());
        out.put_slice(&self.seed.0);
        match &self.change {
            MembershipChange::Leave { locked_out } => {
                out.put_u8(LEAVE);
                out.put_list(locked_out, |out, user| out.put_name(user.as_str()));
            }
            MembershipChange::Return { life, by } => {
                out.put_u8(RETURN);
                out.put_life(*life);
                out.put_name(by.as_str());
            }
            MembershipChange::Disband { webhooks, keep_ms } => {
                out.put_u8(DISBAND);
                out.put_list(webhooks, |out, name| out.put_name(name.as_str()));
                out.put_option(*keep_ms, BufMut::put_u64);
            }
        }
    }

    pub(crate) fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        let (room, user, seed) = (entry.room()?, entry.user()?, entry.message_id()?);
        let change = match entry.u8()? {
            LEAVE => MembershipChange::Leave { locked_out: entry.list(2, Reader::user)? },
            RETURN => MembershipChange::Return { life: entry.life()?, by: entry.user()? },
            DISBAND => MembershipChange::Disband {
                webhooks: entry.list(2, Reader::consumer)?,
                keep_ms: entry.option(Reader::u64)?,
            },
            _ => return Err("the change of a membership is unknown"),
        };
        Ok(Self { room, user, seed, change })
    }
}

pub(super) fn users_len(users: &[UserId]) -> usize {
    4 + users.iter().map(|user| 1 + user.as_str().len()).sum::<usize>()
}
