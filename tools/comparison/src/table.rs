//! The results as Markdown tables.

use crate::figures::{Figure, Figures, Summary};
use crate::rows::{Line, Row};

const COUNTS: [Line; 5] = [
    ("Bytes to disk", Figure::DiskBytes),
    ("Per byte of Raft log", Figure::WriteAmplification),
    ("System calls", Figure::SystemCalls),
    ("Context switches", Figure::ContextSwitches),
    ("Allocations", Figure::Allocations),
];

/// The runs of one system in one row.
#[derive(Debug, Default)]
pub(crate) struct Side {
    pub(crate) name: &'static str,
    pub(crate) runs: Vec<Figures>,
    /// Whether a run failed. The table then shows no figure, because the other runs are the lucky ones.
    pub(crate) has_failed: bool,
}

/// The runs of one row.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) row: &'static Row,
    pub(crate) ours: Side,
    pub(crate) theirs: Option<Side>,
}

impl Side {
    fn summary(&self, figure: Figure) -> Option<Summary> {
        Summary::of(&self.runs, figure).filter(|_| !self.has_failed)
    }

    fn cell(&self, figure: Figure) -> String {
        match self.summary(figure) {
            Some(summary) => format_summary(summary),
            None if self.has_failed => "**failed**".to_owned(),
            None => String::new(),
        }
    }
}

impl Outcome {
    fn medians(&self, figure: Figure) -> [Option<f64>; 2] {
        [Some(&self.ours), self.theirs.as_ref()].map(|side| Some(side?.summary(figure)?.median))
    }

    fn ratio(&self, figure: Figure) -> Option<f64> {
        let [ours, theirs] = self.medians(figure);
        Some(ours? / theirs?).filter(|ratio| ratio.is_finite())
    }

    fn line(&self, (label, figure): Line) -> Vec<String> {
        let ratio = |figure| self.ratio(figure).map(|ratio| format!("{ratio:.2}")).unwrap_or_default();
        let theirs = self.theirs.as_ref().map(|side| format!("{} {}", side.name, side.cell(figure)));
        let mut cells =
            vec![label.to_owned(), self.ours.cell(figure), theirs.unwrap_or_default(), ratio(figure)];
        cells.extend(
            self.medians(Figure::CpuMicros).map(|micros| micros.map(format_number).unwrap_or_default()),
        );
        cells.push(ratio(Figure::CpuMicros));
        cells
    }

    /// `None`: the row has no counts.
    fn counts(&self) -> Option<Vec<String>> {
        let cell = |figure| match self.medians(figure).map(|median| median.map(format_number)) {
            [Some(ours), Some(theirs)] => format!("{ours} ({theirs})"),
            [ours, _] => ours.unwrap_or_default(),
        };
        self.ours.summary(Figure::DiskBytes)?;
        Some([self.row.name.to_owned()].into_iter().chain(COUNTS.map(|(_, figure)| cell(figure))).collect())
    }
}

/// The table of rates and times.
pub(crate) fn render(outcomes: &[Outcome]) -> String {
    let head = ["Load", "Roomkeeper", "Peer", "Ratio", "CPU µs per message", "Peer's", "CPU ratio"];
    markdown(
        &head,
        outcomes.iter().flat_map(|outcome| outcome.row.lines.iter().map(|line| outcome.line(*line))),
    )
}

/// The table of the work per message.
pub(crate) fn render_counts(outcomes: &[Outcome]) -> String {
    let head = [&["Per message (the peer's)"][..], &COUNTS.map(|(label, _)| label)].concat();
    markdown(&head, outcomes.iter().filter_map(Outcome::counts))
}

/// Empty if there are no lines.
pub(crate) fn markdown(head: &[&str], lines: impl Iterator<Item = Vec<String>>) -> String {
    let body: String = lines.map(|cells| format!("| {} |\n", cells.join(" | "))).collect();
    if body.is_empty() {
        return body;
    }
    format!("| {} |\n{}|\n{body}\n", head.join(" | "), "|---".repeat(head.len()))
}

/// The median, and the range if the runs differ.
pub(crate) fn format_summary(Summary { min, median, max }: Summary) -> String {
    if min < max {
        format!("{} ({} to {})", format_number(median), format_number(min), format_number(max))
    } else {
        format_number(median)
    }
}

/// Figures with their names, for a line of progress.
pub(crate) fn format_figures<'f>(figures: impl IntoIterator<Item = (&'f Figure, &'f f64)>) -> String {
    let named = figures.into_iter().map(|(figure, value)| format!("{figure:?} {}", format_number(*value)));
    named.collect::<Vec<_>>().join("; ")
}

/// At least three digits, with thousands separated.
pub(crate) fn format_number(number: f64) -> String {
    match number {
        1e3.. => {
            let whole = number.round();
            format!("{},{:03}", format_whole((whole / 1e3).floor()), whole % 1e3)
        }
        100.0.. | 0.0 => format!("{number:.0}"),
        10.0.. => format!("{number:.1}"),
        0.0..0.1 => format!("{number:.4}"),
        _ => format!("{number:.2}"),
    }
}

fn format_whole(whole: f64) -> String {
    if whole < 1e3 { whole.to_string() } else { format_number(whole) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::ROWS;

    fn outcome(has_failed: bool) -> Outcome {
        let run = |rate, cpu| Figures::from([(Figure::PerSecond, rate), (Figure::CpuMicros, cpu)]);
        let runs = vec![run(90_000.0, 12.0), run(1_000_050.0, 1.0), run(800.0, 99.0)];
        let theirs = Side { name: "JetStream", runs: vec![run(40_000.0, 48.0)], has_failed: false };
        Outcome { row: &ROWS[0], ours: Side { name: "Roomkeeper", runs, has_failed }, theirs: Some(theirs) }
    }

    #[test]
    fn line_has_medians_and_their_ratio() {
        let table = render(&[outcome(false)]);
        let cells = "| 90,000 (800 to 1,000,050) | JetStream 40,000 | 2.25 | 12.0 | 48.0 | 0.25 |\n";
        assert!(table.contains(cells), "{table}");
        assert!(table.trim().lines().all(|line| line.matches('|').count() == 8), "{table}");
    }

    #[test]
    fn counts_that_were_not_measured_stay_empty() {
        let mut outcome = [outcome(false)];
        assert_eq!(render_counts(&outcome), "");
        outcome[0].ours.runs[0].extend([(Figure::DiskBytes, 900.0), (Figure::SystemCalls, 0.0123)]);
        outcome[0].theirs.as_mut().unwrap().runs[0].insert(Figure::DiskBytes, 700.0);
        let table = render_counts(&outcome);
        assert!(table.contains("| pipelined | 900 (700) |  | 0.0123 |  |  |"), "{table}");
    }

    #[test]
    fn failed_run_hides_the_figures_of_its_system() {
        let table = render(&[outcome(true)]);
        assert!(table.contains("| **failed** | JetStream 40,000 |  |  | 48.0 |  |\n"), "{table}");
    }
}
