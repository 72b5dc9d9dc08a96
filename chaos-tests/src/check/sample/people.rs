//! Histories of one user who blocks, or of one group. The events are a microsecond apart, from 1 on.

use roomkeeper_types::RoomName;

use super::chat::user;
use crate::history::people::{BlockEvent, GroupEvent};
use crate::history::{At, History};

pub(crate) fn pair(number: u8) -> RoomName {
    format!("pair:{number}").parse().unwrap()
}

pub(crate) fn blocked(is_pending: bool) -> BlockEvent {
    BlockEvent::Blocked { began: At(0), is_pending }
}

pub(crate) fn of_blocker(events: &[BlockEvent]) -> History {
    History { blocks: [(user("ann"), in_order(events))].into(), ..History::default() }
}

pub(crate) fn of_group(events: &[GroupEvent]) -> History {
    History { groups: [("group:0".parse().unwrap(), in_order(events))].into(), ..History::default() }
}

fn in_order<T: Clone>(events: &[T]) -> Vec<(At, T)> {
    (1..).map(At).zip(events.iter().cloned()).collect()
}
