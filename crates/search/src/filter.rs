//! Bloom filters over the text of many messages. A filter only rules messages out: the others still have to match.
//!
//! A filter holds **grams**: four neighbouring letters of a word, where the word's start counts as a letter, three Arabic or Hebrew
//! letters, or two CJK characters. A text has all grams of each term that matches it. Words of one or two letters have none.

use roomkeeper_types::UserId;
use xxhash_rust::xxh3::xxh3_64;

use crate::query::Query;
use crate::script::Class;
use crate::text::Text;

/// With these, a filter takes about one in eighteen absent grams for present.
const BITS_PER_GRAM: usize = 6;
const PROBES: u32 = 4;
/// Bounds the memory and the time of building one filter. Repeated grams count.
const GRAMS_MAX: usize = 1 << 20;

/// The hash of a gram, or of an author's name.
type Gram = u32;

/// Stands for a message that has files.
const FILE_GRAM: Gram = 0;

/// The grams and authors of some messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    /// Never empty.
    pub(crate) words: Box<[u64]>,
}

/// Collects the messages of a [`Filter`].
#[derive(Debug, Default)]
pub struct FilterBuilder {
    grams: Vec<Gram>,
}

/// What a filter must contain if one of its messages matches a search.
#[derive(Debug)]
pub struct Probe {
    /// A filter needs all grams of one of these.
    alternatives: Vec<Vec<Gram>>,
}

impl FilterBuilder {
    /// Adds a message with all its strings and the names of its files, so that the filter serves searches in any field.
    pub fn add(&mut self, author: &UserId, text: &Text<'_>) {
        self.grams.push(author_gram(author));
        if !text.file_names.is_empty() {
            self.grams.push(FILE_GRAM);
        }
        for value in text.values.iter().chain(&text.file_names) {
            if self.grams.len() <= GRAMS_MAX {
                push_grams(value.folded(), true, &mut self.grams);
            }
        }
    }

    /// `None` if the messages have too much text for one filter.
    #[must_use]
    pub fn build(self) -> Option<Filter> {
        if self.grams.len() > GRAMS_MAX {
            return None;
        }
        let len = (estimate_distinct(&self.grams) * BITS_PER_GRAM).div_ceil(64).max(1);
        let mut words = vec![0_u64; len].into_boxed_slice();
        for gram in self.grams {
            for bit in bits(gram, len) {
                words[bit / 64] |= 1 << (bit % 64);
            }
        }
        Some(Filter { words })
    }
}

impl Probe {
    /// For the messages that match a query, and that have this author if one is named.
    #[must_use]
    pub fn new(query: &Query, author: Option<&UserId>) -> Self {
        let mut alternatives = Vec::new();
        for reading in &query.readings {
            let mut grams = Vec::new();
            for term in &reading.required {
                push_grams(&term.folded, term.starts_word, &mut grams);
            }
            grams.extend(author.map(author_gram));
            grams.extend(query.needs_file.then_some(FILE_GRAM));
            alternatives.push(grams);
        }
        Self { alternatives }
    }

    /// Whether no filter can rule anything out for it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.alternatives.iter().any(Vec::is_empty)
    }
}

impl Filter {
    /// Whether none of its messages can match.
    #[must_use]
    pub fn rules_out(&self, probe: &Probe) -> bool {
        let is_clear = |bit: usize| self.words[bit / 64] & (1 << (bit % 64)) == 0;
        let is_absent = |gram: &Gram| bits(*gram, self.words.len()).any(is_clear);
        probe.alternatives.iter().all(|grams| grams.iter().any(is_absent))
    }

    /// Its memory on the heap.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.words)
    }
}

/// Appends the grams of a folded text. `starts_word` is false for a term that may begin inside a word.
fn push_grams(folded: &str, starts_word: bool, grams: &mut Vec<Gram>) {
    if folded.is_ascii() {
        push_ascii_grams(folded.as_bytes(), starts_word, grams);
    } else {
        push_unicode_grams(folded, starts_word, grams);
    }
}

/// Gives the same grams as [`push_unicode_grams`]. It does not branch at the ends of words, which a processor cannot predict.
fn push_ascii_grams(folded: &[u8], starts_word: bool, grams: &mut Vec<Gram>) {
    let mut count = grams.len();
    grams.resize(count + folded.len(), 0);
    let mut window = 0_u64;
    let mut len = u64::from(starts_word);
    for byte in folded {
        let in_word = u64::from(byte.is_ascii_alphanumeric()).wrapping_neg();
        window = ((window << 16) | u64::from(*byte)) & in_word;
        len = (len & in_word) + 1;
        grams[count] = mix(window) as Gram;
        count += usize::from(len >= 4);
    }
    grams.truncate(count);
}

fn push_unicode_grams(folded: &str, starts_word: bool, grams: &mut Vec<Gram>) {
    let mut class = if starts_word { Class::Separator } else { Class::Spaced };
    // The last four characters of this class, in 16 bits each. Zeros precede the first one, and stand for the word's start.
    let mut window = 0_u64;
    let mut len = 0_usize;
    for c in folded.chars() {
        let next = Class::of(c);
        if next != class {
            class = next;
            window = 0;
            len = usize::from(class == Class::Spaced);
        }
        window = (window << 16) | (u64::from(c) & 0xffff);
        len += 1;
        match class {
            Class::Spaced | Class::Unspaced if len >= 4 => grams.push(mix(window) as Gram),
            Class::Prefixed if len >= 3 => grams.push(mix(window & 0xffff_ffff_ffff) as Gram),
            Class::Cjk if len >= 2 => grams.push(mix(window & 0xffff_ffff) as Gram),
            Class::Separator | Class::Spaced | Class::Prefixed | Class::Unspaced | Class::Cjk => {}
        }
    }
}

/// Marks each gram in a sparse bitmap, and counts the marks. Collisions hide at most about one distinct gram in thirty.
fn estimate_distinct(grams: &[Gram]) -> usize {
    let words = (grams.len() / 4).next_power_of_two();
    let mut marks = vec![0_u64; words];
    for gram in grams {
        marks[(*gram as usize / 64) & (words - 1)] |= 1 << (gram % 64);
    }
    marks.iter().map(|word| word.count_ones() as usize).sum()
}

fn author_gram(author: &UserId) -> Gram {
    xxh3_64(author.as_str().as_bytes()) as Gram
}

/// The bits of a gram in a filter of this many words. The size salts them, or a gram that collides in one filter would in most.
fn bits(gram: Gram, words: usize) -> impl Iterator<Item = usize> {
    let words = words as u64;
    let hash = mix((words << 32) | u64::from(gram));
    let first = hash as u32;
    let stride = (hash >> 32) as u32;
    (0..PROBES).map(move |probe| {
        let fraction = first.wrapping_add(stride.wrapping_mul(probe));
        ((u64::from(fraction) * words * 64) >> 32) as usize
    })
}

/// Spreads every input bit over the result, with one wide multiplication.
fn mix(value: u64) -> u64 {
    let product = u128::from(value ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter_of(author: &str, json: &str) -> Option<Filter> {
        let mut text = Text::default();
        text.add(json.as_bytes());
        let mut builder = FilterBuilder::default();
        builder.add(&author.parse().unwrap(), &text);
        builder.build()
    }

    #[test]
    fn no_term_that_matches_is_ruled_out() {
        let original = "Redeploy c++ at 10.0.0.1, 买iPhone了上海 กินข้าวแล้วok Straße коробка 이파일을 𠮷野家 pods -n prod الملف הספר2go ㅋㅋㅠㅠ";
        let json = serde_json::Value::from(original).to_string();
        let filter = filter_of("ann", &json).unwrap();
        let mut text = Text::default();
        text.add(json.as_bytes());
        let chars: Vec<char> = original.chars().collect();
        let mut matches = 0;
        for piece in (1..=14).flat_map(|len| chars.windows(len)).map(String::from_iter) {
            for typed in [format!("\"{piece}\""), piece] {
                if let Some(query) = Query::parse(&typed, &[]).ok().filter(|query| query.matches(&text)) {
                    assert!(!filter.rules_out(&Probe::new(&query, None)), "{typed}");
                    matches += 1;
                }
            }
        }
        assert!(matches > 200, "{matches}");
    }

    #[test]
    fn most_absent_words_and_authors_are_ruled_out() {
        let words: Vec<String> = (0..500).map(|n| format!("w{n}x")).collect();
        let filter = filter_of("ann", &format!("{{\"any\": \"{}\"}}", words.join(" "))).unwrap();
        let passes = |typed: &str, author: &str| {
            let author: UserId = author.parse().unwrap();
            !filter.rules_out(&Probe::new(&Query::parse(typed, &[]).unwrap(), Some(&author)))
        };
        assert!(passes("w77x", "ann"));
        assert!((0..500).filter(|n| passes(&format!("y{n:03}z"), "ann")).count() < 25);
        assert!((0..500).filter(|n| passes("w77x", &format!("user{n}"))).count() < 75);
    }

    #[test]
    fn files_and_their_names_are_never_ruled_out_and_their_absence_mostly_is() {
        let probe = |typed: &str| Probe::new(&Query::parse_with_file(typed, &[]).unwrap(), None);
        let mut text = Text::default();
        text.add_file("Budget_2026.xlsx");
        let mut builder = FilterBuilder::default();
        builder.add(&"ann".parse().unwrap(), &text);
        let filter = builder.build().unwrap();
        for typed in ["", "udget", "xls", "\"2026\""] {
            assert!(!filter.rules_out(&probe(typed)), "{typed}");
        }
        let without_files = (0..100).map(|n| filter_of("ann", &format!("\"word{n}\"")).unwrap());
        assert!(without_files.filter(|filter| filter.rules_out(&probe(""))).count() > 50);
    }

    #[test]
    fn shortcut_for_ascii_changes_no_grams() {
        let text: String = (0..128_u8).flat_map(|byte| ['a', 'b', '1', char::from(byte)]).collect();
        for starts_word in [false, true] {
            let mut grams = vec![FILE_GRAM];
            let mut expected = grams.clone();
            push_ascii_grams(text.as_bytes(), starts_word, &mut grams);
            push_unicode_grams(&text, starts_word, &mut expected);
            assert_eq!(grams, expected);
        }
    }

    #[test]
    fn size_of_a_filter_follows_the_distinct_grams() {
        for (distinct, repeats) in [(0_u64, 1), (1, 1), (1_024, 1), (1_000, 7), (50_000, 2)] {
            let grams: Vec<Gram> = (0..distinct * repeats).map(|n| mix(n % distinct) as Gram).collect();
            let estimate = estimate_distinct(&grams) as u64;
            assert!((distinct * 95 / 100..=distinct).contains(&estimate), "{estimate} of {distinct}");
        }
    }

    #[test]
    fn too_much_text_gets_no_filter() {
        assert!(filter_of("ann", &format!("\"{}\"", "a".repeat(GRAMS_MAX + 4))).is_none());
    }
}
