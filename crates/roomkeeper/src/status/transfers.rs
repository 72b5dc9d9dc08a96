//! Describes the replicas that catch up, for `status` and `doctor`.

use indicatif::HumanBytes;
use roomkeeper_client::types::{Transfer, TransferObstacle, TransferPhase};
use roomkeeper_monitoring::doctor::{Finding, Topic};
use roomkeeper_platform::text::duration_text;

use crate::cli::print;

/// One row for each transfer.
pub(super) fn table(transfers: &[Transfer]) -> print::Table {
    let mut table = print::table(["TRANSFER", "FROM", "TO", ">TIME", ">BEHIND", "PROGRESS"]);
    for transfer in transfers {
        let progress = match transfer.obstacle {
            Some(obstacle) => format!("{}; CANNOT FINISH: {}", progress(transfer), cause(transfer, obstacle)),
            None => progress(transfer),
        };
        table.add_row([
            group(transfer),
            transfer.from.to_string(),
            transfer.to.to_string(),
            duration_text(transfer.elapsed_ms as f64),
            print::number(transfer.entries_behind),
            progress,
        ]);
    }
    table
}

/// The problem of a transfer that cannot finish.
pub(crate) fn diagnose_transfer(transfer: &Transfer) -> Option<Finding> {
    let Transfer { from, to, .. } = *transfer;
    let obstacle = transfer.obstacle?;
    let text = format!(
        "The transfer of {} from {from} to {to} cannot finish: {}.",
        group(transfer),
        cause(transfer, obstacle)
    );
    let advice = match obstacle {
        TransferObstacle::NoSpace => format!("Free as much space on {from} as the shard takes."),
        TransferObstacle::Stalled => {
            format!("Check that {to} runs, is reachable and has disk space for a copy of the shard.")
        }
        TransferObstacle::Repeating => format!(
            "The log of {from} says why each one ended. Both nodes need disk space for a copy of the shard, and \
             disk.scrub_interval must be longer than a transfer."
        ),
        TransferObstacle::TooSlow => {
            format!("Give {to} a faster link or disk, or lower the rates in [gateway.rates] for a while.")
        }
    };
    Some(Finding::problem(Topic::Transfer, &[from, to], text, advice))
}

fn group(transfer: &Transfer) -> String {
    transfer.shard.map_or_else(|| "meta".to_owned(), |shard| shard.to_string())
}

fn progress(transfer: &Transfer) -> String {
    let total = HumanBytes(transfer.total_bytes);
    match transfer.phase {
        TransferPhase::Queued => "waiting for a snapshot".to_owned(),
        TransferPhase::Exporting => "writing a snapshot".to_owned(),
        TransferPhase::Sending => {
            let percent = transfer.sent_bytes.saturating_mul(100) / transfer.total_bytes.max(1);
            format!("sending a snapshot: {percent}% of {total}")
        }
        TransferPhase::Installing => format!("installing a snapshot of {total}"),
        TransferPhase::Replaying => "sending log entries".to_owned(),
    }
}

fn cause(Transfer { from, to, .. }: &Transfer, obstacle: TransferObstacle) -> String {
    match obstacle {
        TransferObstacle::NoSpace => format!("{from} has no disk space for a snapshot"),
        TransferObstacle::Stalled => format!("{to} has accepted nothing for over a minute"),
        TransferObstacle::Repeating => format!("two snapshots have not brought {to} up to date"),
        TransferObstacle::TooSlow => format!("the log grows faster than {to} receives it"),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::types::{NodeId, ShardId};

    use super::*;

    #[test]
    fn every_transfer_is_shown_and_only_a_hopeless_one_is_a_problem() {
        let sending = Transfer {
            shard: Some(ShardId(7)),
            from: NodeId(1),
            to: NodeId(3),
            phase: TransferPhase::Sending,
            sent_bytes: 512 << 20,
            total_bytes: 2 << 30,
            ..Transfer::default()
        };
        assert_eq!(diagnose_transfer(&sending), None);
        let stalled = Transfer { obstacle: Some(TransferObstacle::Stalled), ..sending.clone() };
        assert_eq!(
            diagnose_transfer(&stalled).unwrap().text,
            "The transfer of s7 from n1 to n3 cannot finish: n3 has accepted nothing for over a minute."
        );
        let lines: Vec<_> = table(&[sending, stalled]).lines().collect();
        assert!(
            lines[1].trim_end().ends_with("25% of 2.00 GiB") && lines[2].contains("CANNOT FINISH"),
            "{lines:?}"
        );
    }
}
