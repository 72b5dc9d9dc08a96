//! The findings about harms that a node cannot prevent by itself.

use roomkeeper_platform::text::duration_text;
use roomkeeper_types::NodeId;

use super::diagnose::{Finding, Topic};
use super::report::Report;

/// A jump of the clock that no other node has confirmed. A jump ahead is only a note, because a long downtime looks the same.
pub(super) fn clock_jump(node: NodeId, report: &Report) -> Option<Finding> {
    if report.clock_jump_ms == 0 {
        return None;
    }
    let length = duration_text(report.clock_jump_ms.unsigned_abs() as f64);
    let is_ahead = report.clock_jump_ms > 0;
    let (text, harm) = if is_ahead {
        let text = format!("{node}'s clock has jumped {length} ahead, or the node was off for that long.");
        (text, "retention deletes messages by that clock")
    } else {
        (format!("{node}'s clock has jumped {length} back."), "messages are stamped by that clock")
    };
    let advice = format!(
        "If its clock is wrong (`timedatectl`), correct it or stop the node now: ten minutes after the jump, {harm}."
    );
    let finding = Finding::problem(Topic::Clock, &[node], text, advice);
    Some(if is_ahead { finding.into_note() } else { finding })
}
