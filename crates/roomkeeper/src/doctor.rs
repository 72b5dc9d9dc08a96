//! `roomkeeper doctor`: prints the nodes' measurements, what is wrong, and what to do.

use anyhow::Result;
use clap::Args;
use roomkeeper_monitoring::doctor::{Examination, Finding, Latency, ROUTE, Topic, diagnose};
use roomkeeper_platform::text::duration_text;
use serde_json::json;

use crate::cli::admin::AdminArgs;
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, print};
use crate::status::{Picture, ask_everyone, diagnose_gaps, diagnose_transfer, summary, survival_lines};
use crate::{check, files, outbound, read_only, settings, token_keys, verify};

/// Flags of `doctor`.
#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    admin: AdminArgs,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// Exit code 1: there is a problem.
pub(crate) async fn run(args: DoctorArgs) -> Result<u8> {
    let views = ask_everyone(&args.connect).await?;
    let picture = Picture::of(&views);
    // A frozen node accepts connections, so asking it would take a whole timeout.
    let admin = args.admin.except(views.iter().filter_map(|view| view.admin_if_silent(&views)));
    let (examination, of_outbound, of_read_only, of_settings, of_files) = tokio::join!(
        admin.get::<Examination>(&args.connect, ROUTE),
        outbound::diagnose_at(&admin, &args.connect),
        read_only::diagnose_at(&admin, &args.connect),
        settings::diagnose_at(&admin, &args.connect),
        files::diagnose_at(&admin, &args.connect)
    );
    let examination = examination?;
    // Both pauses have their own findings, and no receiver needs a repair.
    let is_paused = of_outbound.is_some() || of_read_only.is_some();
    let mut findings =
        if is_paused { diagnose(&examination.without_receivers()) } else { diagnose(&examination) };
    for finding in &mut findings {
        explain_frozen(finding, &picture);
    }
    findings.extend(of_read_only);
    findings.extend(of_settings?);
    findings.extend(of_outbound);
    findings.extend(of_files);
    findings.extend(check::diagnose_at(&admin, &args.connect).await);
    findings.extend(token_keys::diagnose_at(&admin, &args.connect).await);
    findings.extend(verify::diagnose_at(&admin, &args.connect).await);
    findings.extend(picture.transfers.iter().filter_map(diagnose_transfer));
    if !picture.is_whole() {
        let summary = summary(&picture);
        let (state, step) =
            summary.split_once('\n').unwrap_or((&summary, "`roomkeeper status` has the details"));
        findings.push(Finding::problem(
            Topic::Availability,
            &[],
            format!("The cluster is {state}."),
            format!("{step}."),
        ));
    }
    if let Some(survival) = &picture.survival {
        findings.extend(diagnose_gaps(survival, &findings));
    }
    findings.sort_by_key(|finding| !finding.is_problem);
    match args.json {
        true => print::json(
            &json!({ "findings": findings, "nodes": examination.nodes, "survival": picture.survival }),
        )?,
        false => show(&examination, &picture, &findings),
    }
    Ok(if findings.iter().any(|finding| finding.is_problem) { NO } else { FINE })
}

/// To the other nodes, one whose certificate they refuse looks frozen. This command has seen its certificate, or got its answer.
fn explain_frozen(finding: &mut Finding, picture: &Picture) {
    let frozen = picture.nodes.iter().find(|it| finding.topic == Topic::Frozen && finding.nodes == [it.node]);
    let Some(node) = frozen.filter(|node| !node.ready) else { return };
    let why = node.reason.iter().chain(&node.warnings).map(String::as_str).collect::<Vec<_>>().join("; ");
    if node.is_insecure {
        let text = format!("{} runs, but its certificate is refused: {why}.", node.node);
        let advice =
            "Check that machine's clock, and renew the certificate there with `roomkeeper cert renew`.";
        *finding = Finding::problem(Topic::SpaceOrCertificate, &[node.node], text, advice);
    } else if node.answers {
        finding.text += &format!(" It answers this command, and says: {why}.");
    }
}

/// The time that a node's certificate has left. Nodes report 0 once it has expired.
fn certificate_text(left_s: Option<u64>) -> String {
    match left_s {
        None => "-".to_owned(),
        Some(0) => "expired".to_owned(),
        Some(seconds) => duration_text(seconds as f64 * 1_000.0),
    }
}

fn show(examination: &Examination, picture: &Picture, findings: &[Finding]) {
    let mut table = print::table([
        "NODE",
        ">PUBLISHES",
        ">PUBLISH",
        ">QUEUE",
        ">COMMIT",
        ">SYNC",
        ">APPLY",
        ">DISK TEST",
        ">CERTIFICATE",
        "ROUND TRIPS",
    ]);
    let text = |ms: Option<f64>| ms.map_or_else(|| "-".to_owned(), duration_text);
    for node in &examination.nodes {
        let report = node.report.clone().unwrap_or_default();
        let stages = report.stages;
        let mean = |latency: Latency| text((latency.count > 0).then_some(latency.mean_ms));
        let links =
            report.links.iter().map(|link| format!("{} {}", link.node, duration_text(link.median_ms)));
        let count =
            node.report.as_ref().map_or_else(|| "-".to_owned(), |_| print::number(stages.publish.count));
        let means = [stages.publish, stages.queue, stages.commit, stages.sync, stages.apply].map(mean);
        let certificate = certificate_text(report.certificate_left_s);
        let rest = [text(report.disk_test_ms), certificate, links.collect::<Vec<_>>().join(", ")];
        table.add_row([node.node.to_string(), count].into_iter().chain(means).chain(rest));
    }
    print::show(&table);
    println!("PUBLISH to APPLY are means of the last minute.");
    if let Some(survival) = &picture.survival {
        println!();
        print::lines(&survival_lines(survival));
    }
    for finding in findings {
        println!("\n{}: {}", if finding.is_problem { "PROBLEM" } else { "Note" }, finding.text);
        if !finding.advice.is_empty() {
            println!("  {}", finding.advice);
        }
    }
    if !findings.iter().any(|finding| finding.is_problem) {
        println!(
            "\nNo problem found with requests, nodes, disks, links, clocks, certificates, settings or background jobs."
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_certificate_shows_no_time_left() {
        assert_eq!([None, Some(0), Some(30)].map(certificate_text), ["-", "expired", "30 s"]);
    }
}
