//! How long clients wait after a failure. `chaos-tests timing` causes and times each, because it can also cut networks and power.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use crate::figures::{Figure, Figures};

/// Runs one part of `chaos-tests timing`, with this many failures. There are no figures if the machine cannot cause them.
pub(crate) async fn measure(part: &str, failures: usize, program: &Path) -> Result<Figures> {
    let driver = std::env::current_exe()?.with_file_name("chaos-tests");
    ensure!(driver.exists(), "{} is missing; `make compare` builds it", driver.display());
    let mut command = Command::new("setpriv");
    // SIGKILL would leave its nodes, mounts and networks behind.
    command.args(["--pdeathsig", "TERM", "--"]).arg(driver).env("ROOMKEEPER_BIN", program);
    command.args(["timing", part, "--trials"]).arg(failures.to_string());
    let output = command.output().await.context("cannot run setpriv, which is part of util-linux")?;
    let report = String::from_utf8_lossy(&output.stdout);
    if let Some(line) = report.lines().find(|line| line.contains(": skipped, ")) {
        eprintln!("  warning: {line}");
        return Ok(Figures::new());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    parse(&report).with_context(|| format!("`chaos-tests timing {part}` printed:\n{report}{errors}"))
}

/// A time beyond its limit is still a figure. A wrong count, such as of lost messages, is an error.
fn parse(report: &str) -> Result<Figures> {
    let is_wrong_count = |line: &str| line.ends_with("MISSED") && !line.contains(", median ");
    ensure!(!report.lines().any(is_wrong_count), "a guarantee was broken");
    let millis =
        |label: &str| -> Option<f64> { report.split_once(label)?.1.split_once(" ms")?.0.parse().ok() };
    Ok(Figures::from([
        (Figure::P50Millis, millis(", median ").context("the median is missing")?),
        (Figure::MaxMillis, millis(", max ").context("the maximum is missing")?),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_failover_is_a_figure_but_a_lost_message_is_an_error() {
        let slow = "power cut: n = 10, median 3800 ms, p90 4100 ms, max 5200 ms [5000]   MISSED\n";
        let figures = Figures::from([(Figure::P50Millis, 3_800.0), (Figure::MaxMillis, 5_200.0)]);
        assert_eq!(parse(slow).unwrap(), figures);
        assert!(parse(&format!("{slow}acked messages lost: 1 of 900 [0]   MISSED\n")).is_err());
        assert!(parse("FAILED power cut: room probe-0 is not served again\n").is_err());
    }
}
