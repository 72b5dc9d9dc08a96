//! The results as a Markdown table.

use crate::figures::{Figure, Figures, Summary};
use crate::rows::{Goal, Line, Row};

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

    /// The median, and the range if the runs differ.
    fn cell(&self, figure: Figure) -> String {
        match self.summary(figure) {
            Some(Summary { min, median, max }) if min < max => {
                format!("{} ({} to {})", format_number(median), format_number(min), format_number(max))
            }
            Some(summary) => format_number(summary.median),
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

    fn goal_cell(&self, figure: Figure, goal: Goal) -> String {
        let (ours, ratio) = (self.medians(figure)[0], self.ratio(figure));
        let (text, is_met) = match goal {
            Goal::AtLeast(bound) => (format!("≥ {bound}"), ours.map(|value| value >= bound)),
            Goal::AtMost(bound) => (format!("≤ {bound}"), ours.map(|value| value <= bound)),
            Goal::RatioAtLeast(bound) => (format!("ratio ≥ {bound}"), ratio.map(|value| value >= bound)),
            Goal::RatioAtMost(bound) => (format!("ratio ≤ {bound}"), ratio.map(|value| value <= bound)),
        };
        text + is_met.map_or("", |is_met| if is_met { ": met" } else { ": **missed**" })
    }

    fn line(&self, (label, figure, goal): Line, has_goals: bool) -> String {
        let ratio = |figure| self.ratio(figure).map(|ratio| format!("{ratio:.2}")).unwrap_or_default();
        let theirs = self.theirs.as_ref().map(|side| format!("{} {}", side.name, side.cell(figure)));
        let mut cells =
            vec![label.to_owned(), self.ours.cell(figure), theirs.unwrap_or_default(), ratio(figure)];
        if has_goals {
            cells.push(goal.map(|goal| self.goal_cell(figure, goal)).unwrap_or_default());
        }
        cells.extend(
            self.medians(Figure::CpuMicros).map(|micros| micros.map(format_number).unwrap_or_default()),
        );
        cells.push(ratio(Figure::CpuMicros));
        format!("| {} |\n", cells.join(" | "))
    }
}

/// The goals refer to the peers, so a comparison of two builds has none.
pub(crate) fn render(outcomes: &[Outcome], has_goals: bool) -> String {
    let goal = if has_goals { " Goal |" } else { "" };
    let head =
        format!("| Load | Roomkeeper | Peer | Ratio |{goal} CPU µs per message | Peer's | CPU ratio |");
    let mut table = format!("{head}\n{}|\n", "|---".repeat(head.matches('|').count() - 1));
    for outcome in outcomes {
        table.extend(outcome.row.lines.iter().map(|line| outcome.line(*line, has_goals)));
    }
    table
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
    fn line_has_medians_their_ratio_and_the_verdict() {
        let table = render(&[outcome(false)], true);
        let cells = "| 90,000 (800 to 1,000,050) | JetStream 40,000 | 2.25 | ratio ≥ 3: **missed** | 12.0 | 48.0 | 0.25 |\n";
        assert!(table.ends_with(cells), "{table}");
        assert!(table.lines().all(|line| line.matches('|').count() == 9), "{table}");
    }

    #[test]
    fn failed_run_hides_the_figures_of_its_system() {
        let table = render(&[outcome(true)], false);
        assert!(table.ends_with("| **failed** | JetStream 40,000 |  |  | 48.0 |  |\n"), "{table}");
    }
}
