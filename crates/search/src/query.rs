//! Parses a query, and matches it against the text of a message.

use std::ops::Range;

use memchr::memmem::Finder;

use crate::fold::{cluster_end, fold, is_dash};
use crate::script::{Class, is_word_boundary};
use crate::text::{Field, Text, Value};

/// Only the start of a longer query counts. That bounds the terms, and still finds a pasted message.
const BYTES_MAX: usize = 256;
/// A term with fewer characters matches only at the start of a word. Inside words it would match nearly every message.
const INFIX_CHARS_MIN: usize = 4;
/// A query of this length may be pasted, and so may begin inside any word. A shorter one would leave the filters too few grams.
const PASTED_CHARS_MIN: usize = 12;
/// Where a search looks unless it names fields.
const FIELDS_DEFAULT: [&str; 2] = ["", "/text"];
/// Stands for a dash that excludes nothing, while a query is parsed. No folded text contains it.
const LITERAL_DASH: &str = "–";

/// Why a search cannot run. Each message starts with the field of the command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// It has at most one letter.
    #[error("q: expected at least two letters")]
    TooShort,
    /// The field at this index is malformed.
    #[error("fields[{0}]: expected a JSON pointer, such as \"/text\", or \"\" for data that is a string")]
    NotPointer(usize),
}

/// The terms of a search, and the fields in which they count.
#[derive(Debug)]
pub struct Query {
    /// A message has to match one of these: the terms, or the whole query as literal text. Never empty.
    pub(crate) readings: Vec<Reading>,
    fields: Vec<Field>,
    /// Whether only messages with files match.
    pub(crate) needs_file: bool,
}

/// One interpretation of a query.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    /// At least one, unless the query needs a file.
    pub(crate) required: Vec<Term>,
    excluded: Vec<Term>,
}

/// A word or a phrase.
#[derive(Debug)]
pub(crate) struct Term {
    /// Never empty.
    pub(crate) folded: String,
    pub(crate) starts_word: bool,
    ends_word: bool,
    finder: Finder<'static>,
}

impl Query {
    /// Parses what a user has typed. `fields` are JSON pointers; none mean the data itself and its `text`.
    ///
    /// # Errors
    /// The query is too short, or a field is malformed.
    pub fn parse(typed: &str, fields: &[String]) -> Result<Self, QueryError> {
        let mut query = Self::parse_terms(typed, fields)?;
        query.readings.retain(|reading| reading.required.iter().any(Term::is_selective));
        if query.readings.is_empty() {
            return Err(QueryError::TooShort);
        }
        Ok(query)
    }

    /// Like `parse`, for a search that finds only messages with files. That is selective by itself, so it needs no term.
    ///
    /// # Errors
    /// A field is malformed.
    pub fn parse_with_file(typed: &str, fields: &[String]) -> Result<Self, QueryError> {
        let mut query = Self::parse_terms(typed, fields)?;
        // As literal text, `-draft` would find "q3-draft.pdf".
        if query.readings[0].required.is_empty() {
            query.readings.truncate(1);
        }
        Ok(Self { needs_file: true, ..query })
    }

    fn parse_terms(typed: &str, fields: &[String]) -> Result<Self, QueryError> {
        let typed = typed.trim_start();
        let typed = &typed[..cluster_end(typed, BYTES_MAX)];
        let fields = parse_fields(fields)?;
        let folded = fold(typed);
        let whole = folded.trim();
        let terms = Reading::of_terms(typed);
        let is_one_term = matches!(&terms.required[..], [term] if term.folded == whole);
        let mut readings = vec![terms];
        if !is_one_term && whole.chars().filter(|c| c.is_alphanumeric()).count() > 1 {
            readings.push(Reading::of_literal(whole));
        }
        Ok(Self { readings, fields, needs_file: false })
    }

    /// Whether the query's fields and the files' names contain the whole query, or each required term and no excluded one.
    #[must_use]
    pub fn matches(&self, text: &Text<'_>) -> bool {
        (!self.needs_file || !text.file_names.is_empty()) && self.matching_reading(text).is_some()
    }

    pub(crate) fn matching_reading(&self, text: &Text<'_>) -> Option<&Reading> {
        let occurs = |term: &Term| self.values(text).any(|value| term.occurs_in(value));
        self.readings.iter().find(|it| it.required.iter().all(occurs) && !it.excluded.iter().any(occurs))
    }

    pub(crate) fn values<'t, 'j>(&self, text: &'t Text<'j>) -> impl Iterator<Item = &'t Value<'j>> {
        text.values.iter().filter(move |value| self.fields.contains(&value.field)).chain(&text.file_names)
    }
}

fn parse_fields(pointers: &[String]) -> Result<Vec<Field>, QueryError> {
    if pointers.is_empty() {
        return Ok(FIELDS_DEFAULT.into_iter().filter_map(Field::parse).collect());
    }
    let indexed = pointers.iter().enumerate();
    indexed.map(|(index, pointer)| Field::parse(pointer).ok_or(QueryError::NotPointer(index))).collect()
}

/// Whether a word matches only at the start of another.
fn needs_word_start(word: &str) -> bool {
    word.chars().count() < INFIX_CHARS_MIN && !word.starts_with(|c: char| Class::of(c) == Class::Prefixed)
}

impl Reading {
    fn of_terms(typed: &str) -> Self {
        // Only a keyboard's hyphen excludes, in any width. Phones turn `--force` into `—force`.
        let pieces = typed.split(|c: char| is_dash(c) && !matches!(c, '-' | '－' | '﹣'));
        let folded = pieces.map(fold).collect::<Vec<_>>().join(LITERAL_DASH);
        let mut rest = folded.trim();
        let mut reading = Self::default();
        while !rest.is_empty() {
            // Options such as `--force` are words.
            let negated = rest.strip_prefix('-').filter(|it| it.starts_with(|c: char| c != '-' && c != ' '));
            let terms = if negated.is_some() { &mut reading.excluded } else { &mut reading.required };
            let (term, after) = Term::parse(negated.unwrap_or(rest));
            terms.extend(term);
            rest = after.trim_start();
        }
        reading
    }

    fn of_literal(whole: &str) -> Self {
        let first_word = whole.split_once(' ').map_or(whole, |(first, _)| first);
        let term = Term {
            folded: whole.to_owned(),
            starts_word: whole.chars().count() < PASTED_CHARS_MIN && needs_word_start(first_word),
            ends_word: false,
            finder: Finder::new(whole).into_owned(),
        };
        Self { required: vec![term], excluded: Vec::new() }
    }
}

impl Term {
    /// Reads the first term, and returns the rest. A phrase may lack its closing quote, because users search while they type.
    fn parse(text: &str) -> (Option<Self>, &str) {
        let phrase = text.strip_prefix('"');
        let is_phrase = phrase.is_some();
        let body = phrase.unwrap_or(text);
        let (folded, rest) = body.split_once(if is_phrase { '"' } else { ' ' }).unwrap_or((body, ""));
        let folded = folded.trim().replace(LITERAL_DASH, "-");
        let term = (!folded.is_empty()).then(|| Self {
            folded: folded.clone(),
            starts_word: is_phrase || needs_word_start(&folded),
            ends_word: is_phrase,
            finder: Finder::new(&folded).into_owned(),
        });
        (term, rest)
    }

    /// Whether it has two characters, or one that means something by itself, such as an ideograph or an emoji.
    fn is_selective(&self) -> bool {
        let stands_alone = |c: char| !c.is_ascii() && matches!(Class::of(c), Class::Cjk | Class::Separator);
        self.folded.chars().count() > 1 || self.folded.starts_with(stands_alone)
    }

    pub(crate) fn occurs_in(&self, value: &Value<'_>) -> bool {
        self.find(value.folded(), 0).is_some()
    }

    /// The first match in a folded text, from the byte `from` on.
    pub(crate) fn find(&self, folded: &str, mut from: usize) -> Option<Range<usize>> {
        loop {
            let start = from + self.finder.find(&folded.as_bytes()[from..])?;
            let end = start + self.folded.len();
            if (!self.starts_word || is_word_boundary(folded, start))
                && (!self.ends_word || is_word_boundary(folded, end))
            {
                return Some(start..end);
            }
            from = start + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(typed: &str, fields: &[&str], json: &str) -> bool {
        let fields: Vec<String> = fields.iter().map(ToString::to_string).collect();
        let mut text = Text::default();
        text.add(json.as_bytes());
        Query::parse(typed, &fields).unwrap().matches(&text)
    }

    #[test]
    fn terms_match_by_their_rules() {
        let table = [
            ("deploy", "Redeployed", true),
            ("ran", "run", false),
            ("dep", "we deploy", true),
            ("dep", "redeploy", false),
            ("dep", "redeploy, then deploy", true),
            ("friday deploy", "deploy on Friday", true),
            ("friday deploy", "deploy on Monday", false),
            ("\"on friday\"", "ON\n  Friday!", true),
            ("\"on friday\"", "upon Friday", false),
            ("\"on friday\"", "on Fridays", false),
            ("\u{201c}on friday", "on Friday", true),
            ("deploy -test", "deploy the tests", false),
            ("deploy -\"test\"", "deploy the tests", true),
            ("« on friday »", "on Friday", true),
            ("«on friday»", "Friday on", false),
            ("acme", "Acme™", true),
            ("\"acme\"", "Acme™", true),
            ("12", "дом №12", true),
            ("10-20", "10–20", true),
            ("pages 10–20", "10-20 pages", true),
            ("low −5", "-5 is the low", true),
            ("push —force", "push --force", true),
            ("push —force", "push", false),
            ("deploy －test", "deploy", true),
            ("--force", "push --force", true),
            ("c++", "in C++20", true),
            ("c++", "in C", false),
            ("10.0.0.1", "at 10.0.0.1:80", true),
            ("cafe", "Café", true),
            ("schlüssel", "Hausschlüssel", true),
            ("上海", "我在上海工作", true),
            ("猫", "黒猫です", true),
            ("\"mac\"", "买Mac了", true),
            ("ข้าว", "กินข้าวแล้ว", true),
            ("파일", "이파일을", true),
            ("ملف", "أرسلت الملف", true),
            ("\"ملف\"", "أرسلت الملف", false),
            ("ספר", "קראתי את הספר", true),
            ("ㅋㅋ", "아 ㅋㅋㅠㅠ", true),
            ("자료", "자료ㄳ", true),
            ("get pods -n prod", "kubectl get pods -n production", true),
            ("get pods -n prod", "get new pods in prod", false),
            ("-Wall", "gcc -Wall", true),
            ("-Wall", "gcc", false),
            ("x = 1", "let x = 1;", true),
            ("x = 1", "1 = x", false),
            ("ld not connect", "Could not connect", true),
            ("an app", "human apple", false),
            ("key \"user na", "no key \"user name\"", true),
            ("j i h g f e d c ab", "ab c d e f g h i j", true),
            ("👍", "ok👍🏽", true),
            ("\"कल\"", "कलि", false),
        ];
        for (typed, text, expected) in table {
            let json = serde_json::Value::from(text).to_string();
            assert_eq!(finds(typed, &[], &json), expected, "{typed} in {text}");
        }
    }

    #[test]
    fn long_query_finds_its_message_wherever_it_is_cut() {
        let end = "\"мои\u{306} \u{1112}\u{1161}\u{11ab}\" -n कुल";
        for before in BYTES_MAX - end.len()..=BYTES_MAX {
            let typed = format!("{}{end}", "a".repeat(before));
            assert!(finds(&typed, &[], &serde_json::Value::from(typed.as_str()).to_string()), "{before}");
        }
        assert!(finds(&format!("{}stew", "soup ".repeat(60)), &[], r#""soup""#));
    }

    #[test]
    fn only_the_named_fields_count() {
        let json = r#"{"type": "note", "text": "soup", "card": {"title": "lunch"}}"#;
        assert!(finds("soup -note", &[], json));
        assert!(!finds("lunch", &[], json));
        assert!(finds("soup lunch", &["/text", "/card/title"], json));
        assert!(!finds("soup", &["/card/title"], json));
    }

    #[test]
    fn names_of_files_count_beside_any_fields() {
        let mut text = Text::default();
        text.add(br#"{"title": "soup"}"#);
        text.add_file("Q3_Résumé.pdf");
        let matches = |typed: &str| Query::parse(typed, &["/title".to_owned()]).unwrap().matches(&text);
        assert!(matches("soup resume pdf"));
        assert!(!matches("soup -pdf"));
    }

    #[test]
    fn search_for_files_needs_a_file_and_no_term() {
        let matches =
            |typed: &str, text: &Text<'_>| Query::parse_with_file(typed, &[]).unwrap().matches(text);
        let mut text = Text::default();
        text.add(br#""soup""#);
        assert!(!matches("", &text) && !matches("soup", &text));
        text.add_file("a-old.png");
        for (typed, expected) in [("", true), ("s", true), ("-pdf", true), ("-old", false), ("stew", false)] {
            assert_eq!(matches(typed, &text), expected, "{typed}");
        }
    }

    #[test]
    fn short_queries_and_malformed_fields_are_refused() {
        let error = |typed: &str| Query::parse(typed, &[]).err();
        for typed in ["", "  ", "a", "é", "-", "\"\"", "-d", "\u{200b}\u{200b}"] {
            assert_eq!(error(typed), Some(QueryError::TooShort), "{typed}");
        }
        let fields = ["/text".to_owned(), "text".to_owned()];
        assert_eq!(Query::parse("ab", &fields).err(), Some(QueryError::NotPointer(1)));
    }
}
