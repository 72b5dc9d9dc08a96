//! Cuts the snippet of a hit from the original text. Folding changes lengths, so each match is mapped back.

use std::cmp::Reverse;
use std::iter::successors;
use std::ops::Range;

use crate::fold::{cluster_end, fold_into};
use crate::query::{Query, Reading};
use crate::text::{Text, Value};

/// Most characters before the first match, and in the whole snippet.
const LEAD_CHARS: usize = 40;
const SNIPPET_CHARS: usize = 200;
/// Most matches of one term that a snippet marks.
const MARKS_MAX: usize = 16;
/// Stands for the text that is cut off at either end.
const ELLIPSIS: &str = "…";

impl Query {
    /// The text around the first match, in the field or the file's name that has the most terms. Every second string is a match.
    #[must_use]
    pub fn snippet(&self, text: &Text<'_>) -> Vec<String> {
        let reading = self.matching_reading(text).unwrap_or(&self.readings[0]);
        let terms_in =
            |value: &Value<'_>| reading.required.iter().filter(|term| term.occurs_in(value)).count();
        let best =
            self.values(text).filter(|it| !it.original.is_empty()).min_by_key(|it| Reverse(terms_in(it)));
        best.map_or_else(Vec::new, |value| cut(&value.original, &reading.folded_matches(value.folded())))
    }
}

impl Reading {
    /// Ordered by their start. They may overlap.
    fn folded_matches(&self, folded: &str) -> Vec<Range<usize>> {
        let mut matches: Vec<Range<usize>> = Vec::new();
        for term in &self.required {
            matches
                .extend(successors(term.find(folded, 0), |last| term.find(folded, last.end)).take(MARKS_MAX));
        }
        matches.sort_unstable_by_key(|found| found.start);
        matches
    }
}

fn cut(original: &str, folded_matches: &[Range<usize>]) -> Vec<String> {
    let mut aligner = Aligner { original, at: 0, folded: String::new() };
    let first = aligner.seek(folded_matches.first().map_or(0, |found| found.start));
    let start = original[..first].char_indices().rev().take(LEAD_CHARS).last().map_or(0, |(at, _)| at);
    let end =
        original[start..].char_indices().nth(SNIPPET_CHARS).map_or(original.len(), |(at, _)| start + at);

    let mut marks: Vec<Range<usize>> = Vec::new();
    for found in folded_matches {
        let from = aligner.seek(found.start);
        if from >= end {
            break;
        }
        let to = cluster_end(original, aligner.seek(found.end - 1) + 1).min(end);
        match marks.last_mut() {
            Some(last) if from <= last.end => last.end = last.end.max(to),
            Some(_) | None => marks.push(from..to),
        }
        // Otherwise each further match would fold the last cluster again, which may be as long as the text.
        if to == end {
            break;
        }
    }

    let mut pieces: Vec<String> = Vec::new();
    let mut plain = String::from(if start > 0 { ELLIPSIS } else { "" });
    let mut at = start;
    for mark in marks {
        plain.push_str(&original[at..mark.start]);
        at = mark.end;
        pieces.extend([std::mem::take(&mut plain), original[mark].to_owned()]);
    }
    plain.push_str(&original[at..end]);
    plain.push_str(if end < original.len() { ELLIPSIS } else { "" });
    if !plain.is_empty() {
        pieces.push(plain);
    }
    pieces
}

/// Walks through a text and its folded form together.
struct Aligner<'t> {
    original: &'t str,
    at: usize,
    /// The folded form of the text before `at`.
    folded: String,
}

impl Aligner<'_> {
    /// Moves forward to the cluster that produces this byte of the folded text, and returns where that cluster starts.
    fn seek(&mut self, target: usize) -> usize {
        // Each call of `fold_into` has a fixed cost, so long distances take long steps.
        for step in [1024, 32, 1] {
            while self.at < self.original.len() && self.folded.len() + step <= target + 1 {
                let end = cluster_end(self.original, self.at + step);
                let len = self.folded.len();
                fold_into(&self.original[self.at..end], &mut self.folded);
                if self.folded.len() > target {
                    self.folded.truncate(len);
                    break;
                }
                self.at = end;
            }
        }
        self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The snippet, with a bar between its strings.
    fn snippet(typed: &str, original: &str) -> String {
        let json = serde_json::Value::from(original).to_string();
        let mut text = Text::default();
        text.add(json.as_bytes());
        Query::parse(typed, &[]).unwrap().snippet(&text).join("|")
    }

    #[test]
    fn matches_are_marked_in_the_original() {
        let table = [
            ("deploy \"on friday\" -test", "We deploy on Friday", "We |deploy| |on Friday"),
            ("ab", "ab <b>ab</b>", "|ab| <b>|ab|</b>"),
            ("deplo ploy", "redeployed", "re|deploy|ed"),
            ("strasse cafe", "Große  Straße:\n\nCafe\u{301}!", "Große  |Straße|:\n\n|Cafe\u{301}|!"),
            ("\"a b\"", "ﬃ a \n b.", "ﬃ |a \n b|."),
            ("ls -la", "Run ls -la there", "Run |ls -la| there"),
            ("ㅋㅋ", "아 ㅋㅋㅠㅠ", "아 |ㅋㅋ|ㅠㅠ"),
            ("it's 1-2", "Acme™: it´s «1–2»", "Acme™: |it´s| «|1–2|»"),
            ("gros", "Großes", "|Groß|es"),
            ("ガス", "都市ｶﾞｽです", "都市|ｶﾞｽ|です"),
        ];
        for (typed, original, expected) in table {
            assert_eq!(snippet(typed, original), expected);
        }
    }

    #[test]
    fn name_of_a_file_is_shown_if_it_matches_better_or_there_is_no_text() {
        for (typed, json, expected) in [
            ("plan", r#""See here""#, "The |Plan|.pdf"),
            ("plan", r#""My plan""#, "My |plan"),
            ("", r#""See here""#, "See here"),
            ("", r#"{"text": ""}"#, "The Plan.pdf"),
        ] {
            let mut text = Text::default();
            text.add(json.as_bytes());
            text.add_file("The Plan.pdf");
            assert_eq!(Query::parse_with_file(typed, &[]).unwrap().snippet(&text).join("|"), expected);
        }
    }

    #[test]
    fn cluster_that_is_longer_than_a_snippet_is_cut() {
        let marked = |marks: usize| format!("ก{}", "\u{e49}".repeat(marks));
        assert_eq!(snippet("\u{e49}\u{e49}", &marked(20_000)), format!("|{}|…", marked(SNIPPET_CHARS - 1)));
    }

    #[test]
    fn long_text_is_cut_around_the_first_match() {
        let original = format!("{}Soup{} soup", "é ".repeat(3_000), " ß".repeat(3_000));
        let tail = " ß".repeat((SNIPPET_CHARS - LEAD_CHARS - "Soup".len()) / 2);
        assert_eq!(snippet("soup", &original), format!("…{}|Soup|{tail}…", "é ".repeat(LEAD_CHARS / 2)));
    }
}
