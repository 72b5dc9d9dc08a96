//! Prints the report of `import slack`: a line for each conversation and problem, and the sums at the end.

use std::collections::BTreeMap;

use anyhow::Result;
use roomkeeper_client::Imported;
use roomkeeper_slack::{Conversation, Kind, Report, Workspace};

use crate::cli::print::{count, number};
use crate::room::transfer::{describe_left_out, note_changed_options};

/// Most users that the warning about the map names.
const NAMES_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Summary {
    conversations: u64,
    failures: u64,
    skipped_pairs: u64,
    converted: Report,
    /// The items that the rooms have got, and those that they had.
    added: u64,
    known: u64,
    changed_grants: u64,
    /// What the cluster has left out.
    left_out: BTreeMap<String, u64>,
}

impl Summary {
    pub(super) fn begin(workspace: &Workspace, skipped_pairs: u64) -> Self {
        let unmapped = workspace.unmapped_users();
        if !unmapped.is_empty() {
            let names = unmapped[..unmapped.len().min(NAMES_MAX)].join(", ");
            let more = if unmapped.len() > NAMES_MAX { ", …" } else { "" };
            let users = count(unmapped.len() as u64, "user");
            eprintln!("warning: --users lacks {users}, who will be named slack:NAME: {names}{more}");
        }
        print_problems("the export", workspace.report());
        Self { skipped_pairs, ..Self::default() }
    }

    pub(super) fn failures(&self) -> u64 {
        self.failures
    }

    pub(super) fn add(&mut self, conversation: &Conversation, outcome: Result<(Report, Option<Imported>)>) {
        let name = match conversation.kind {
            Kind::Public | Kind::Private => format!("#{}", conversation.title),
            Kind::Group | Kind::Direct => conversation.title.clone(),
        };
        let (report, imported) = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                self.failures += 1;
                return eprintln!("error: {name}: {error:#}");
            }
        };
        self.conversations += 1;
        self.converted.add_counts(&report);
        print_problems(&name, &report);
        let messages = count(report.messages, "message");
        let Some(imported) = imported else { return println!("{name}: {messages}") };
        println!("{name}: {messages} in {}", imported.room);
        note_changed_options(&imported);
        self.added += imported.messages;
        self.known += imported.known;
        self.changed_grants += imported.changed_grants;
        for (kind, count) in imported.left_out {
            *self.left_out.entry(kind).or_default() += count;
        }
    }

    pub(super) fn print(&self, is_dry_run: bool) {
        let Report { messages, reactions, files, omissions, .. } = &self.converted;
        println!(
            "Read {} with {}, {} and {}.",
            count(self.conversations, "conversation"),
            count(*messages, "message"),
            count(*reactions, "reaction"),
            count(*files, "file")
        );
        if is_dry_run {
            println!("This was a dry run, so nothing was imported.");
        } else {
            let (added, grants) = (count(self.added, "item"), count(self.changed_grants, "grant"));
            println!(
                "The rooms got {added} and had {} already. Changed {grants} of existing rooms.",
                number(self.known)
            );
        }
        for (omission, count) in omissions {
            println!("Left out: {} ({})", omission.description(), number(*count));
        }
        if self.skipped_pairs > 0 {
            println!("Left out: direct conversations, which need --backend ({})", number(self.skipped_pairs));
        }
        for (kind, count) in &self.left_out {
            println!("Left out by the cluster: {}", describe_left_out(kind, *count));
        }
        if self.failures > 0 {
            eprintln!(
                "error: the import is incomplete, because {} failed: run it again to continue",
                count(self.failures, "conversation")
            );
        }
    }
}

fn print_problems(place: &str, report: &Report) {
    for problem in &report.problems {
        eprintln!("warning: {place}: {problem}");
    }
    if report.more_problems > 0 {
        eprintln!("warning: {place}: {}", count(report.more_problems, "more problem"));
    }
}
