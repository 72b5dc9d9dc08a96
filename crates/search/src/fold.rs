//! Folds a text into the form that is compared: without case, accents, compatibility forms and repeated spaces.
//!
//! Most marks stay, because they tell words apart in Japanese, Thai, Hindi and Russian.

use std::sync::LazyLock;

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use icu_properties::CodePointSetData;
use icu_properties::props::{Dash, DefaultIgnorableCodePoint, QuotationMark, Script};
use unicase::UniCase;

use crate::script::{is_mark, script};

/// Stretches an Arabic word.
const TATWEEL: char = '\u{640}';
/// Marks a Hebrew abbreviation. People type a double quote instead.
const GERSHAYIM: char = '\u{5f4}';

/// The letters and digits that Unicode's collation equates with others, although they do not decompose. Sorted.
static LETTERS: LazyLock<Vec<(char, &str)>> = LazyLock::new(|| {
    let mut letters = Vec::new();
    for line in include_str!("letters.txt").lines().skip(1) {
        let (plain, others) = line.split_once(' ').expect("each line has several letters");
        letters.extend(others.chars().filter(|c| *c != ' ').map(|c| (c, plain)));
    }
    letters.sort_unstable();
    letters
});

pub(crate) fn fold(text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    fold_into(text, &mut folded);
    folded
}

/// Appends the folded text. Folding a text in pieces gives the same result, if each piece ends at a [`cluster_end`].
pub(crate) fn fold_into(text: &str, folded: &mut String) {
    if text.is_ascii() {
        let start = folded.len();
        let has_controls = text.bytes().min().is_some_and(|least| least < b' ');
        if has_controls || text.starts_with(' ') || text.contains("  ") {
            push_spaced(text.chars(), folded);
        } else {
            folded.push_str(text);
        }
        folded[start..].make_ascii_lowercase();
        return;
    }
    let mut start = 0;
    for (at, c) in text.char_indices().filter(|(_, c)| is_separate_jamo(*c) || fold_sign(*c).is_some()) {
        fold_unicode(&text[start..at], folded);
        start = at + c.len_utf8();
        match fold_sign(c) {
            Some(sign) => folded.push(sign),
            // Normalising would fuse separate Korean letters with their neighbours into syllables.
            None => fold_unicode(&text[at..start], folded),
        }
    }
    fold_unicode(&text[start..], folded);
}

/// Folds the signs that must not be decomposed.
fn fold_sign(c: char) -> Option<char> {
    match c {
        // People type these as apostrophes. They would become a space and an accent.
        '´' | '\u{384}' | '\u{1fbd}' | '\u{1fbf}' | '\u{1ffd}' => Some('\''),
        '″' => Some('"'),
        // These would become letters, and join the word beside them.
        '™' | '℠' | '№' | '℡' | '℻' | '\u{1f16a}'..='\u{1f16c}' => Some(c),
        _ => None,
    }
}

fn fold_unicode(text: &str, folded: &mut String) {
    let decomposed = DecomposingNormalizerBorrowed::new_nfkd().normalize(text);
    let caseless = UniCase::unicode(&*decomposed).to_folded_case();
    let mut plain = String::with_capacity(caseless.len());
    for c in caseless.chars() {
        match c {
            _ if c.is_ascii() => plain.push(c),
            _ if is_ignored(c) => {}
            _ if is_mark(c) && plain.ends_with(|base: char| is_optional_mark(base, c)) => {}
            // The lower case of a Turkish `I`.
            'ı' => plain.push('i'),
            _ if is_apostrophe(c) => plain.push('\''),
            _ if c == GERSHAYIM || CodePointSetData::new::<QuotationMark>().contains(c) => plain.push('"'),
            _ if is_dash(c) => plain.push('-'),
            _ => match LETTERS.binary_search_by_key(&c, |(letter, _)| *letter) {
                Ok(index) => plain.push_str(LETTERS[index].1),
                Err(_) => plain.push(c),
            },
        }
    }
    push_spaced(ComposingNormalizerBorrowed::new_nfc().normalize(&plain).chars(), folded);
}

/// The first place at or after the byte `from` where no character changes the one before it.
pub(crate) fn cluster_end(text: &str, from: usize) -> usize {
    let from = text.ceil_char_boundary(from);
    text[from..].find(|c: char| !is_attached(c)).map_or(text.len(), |attached| from + attached)
}

/// Appends characters, with one space for each run of white space.
fn push_spaced(chars: impl Iterator<Item = char>, folded: &mut String) {
    let mut follows_space = folded.ends_with(' ');
    for c in chars {
        let is_space = c.is_whitespace();
        if !is_space {
            folded.push(c);
        } else if !follows_space {
            folded.push(' ');
        }
        follows_space = is_space;
    }
}

/// Whether people commonly leave out this mark of this letter.
fn is_optional_mark(base: char, mark: char) -> bool {
    match script(base) {
        Script::Latin | Script::Greek | Script::Arabic | Script::Hebrew | Script::Syriac => true,
        // Stress marks, and the dots of `ё`.
        Script::Cyrillic => matches!(mark, '\u{300}' | '\u{301}') || base == '\u{435}',
        _ => false,
    }
}

/// Unicode has no property for these.
fn is_apostrophe(c: char) -> bool {
    let is_punctuation = matches!(c, '\u{2018}'..='\u{201b}' | '‹' | '›' | '′' | '\u{5f3}');
    let is_letter = matches!(c, '\u{2b9}' | '\u{2bb}'..='\u{2bf}' | '\u{a78c}');
    is_punctuation || is_letter
}

pub(crate) fn is_dash(c: char) -> bool {
    CodePointSetData::new::<Dash>().contains(c)
}

fn is_ignored(c: char) -> bool {
    c == TATWEEL || CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(c)
}

/// The blocks of Korean letters that stand outside a syllable, in full and in half width.
fn is_separate_jamo(c: char) -> bool {
    matches!(c, '\u{3131}'..='\u{318e}' | '\u{ffa1}'..='\u{ffdc}')
}

fn is_attached(c: char) -> bool {
    let ends_hangul_syllable = matches!(c, '\u{1160}'..='\u{11ff}');
    let is_halfwidth_voicing = matches!(c, '\u{ff9e}' | '\u{ff9f}');
    ends_hangul_syllable || is_halfwidth_voicing || is_ignored(c) || is_mark(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EQUAL: &[(&str, &str)] = &[
        ("Café", "cafe"),
        ("Cafe\u{301}", "cafe"),
        ("STRASSE", "straße"),
        ("İSTANBUL", "istanbul"),
        ("Łódź", "lodz"),
        ("Việt", "viet"),
        ("ｶﾞｽ", "ガス"),
        ("ΟΔΟΣ", "οδός"),
        ("ёлка", "елка"),
        ("كَتَبَ", "كتب"),
        ("שָׁלוֹם", "שלום"),
        ("Ørsted Œuvre", "orsted oeuvre"),
        ("\u{1112}\u{1161}\u{11ab}", "한"),
        ("don\u{2019}t", "don't"),
        ("\u{6a9}\u{6cc}\u{641}\u{6cc}\u{62a}", "\u{643}\u{64a}\u{641}\u{64a}\u{62a}"),
        ("٢٠٢٧ २०", "2027 20"),
        ("\u{202d}555\u{2011}0100\u{202c}", "555-0100"),
        ("Ħamrun Guðrún", "hamrun gudrun"),
        ("ガス", "がす"),
        ("1–2 3—4 −5 6〜7 8⁻", "1-2 3-4 -5 6-7 8-"),
        ("don´t Hawaiʻi Qurʾan 5′11″", "don't hawai'i qur'an 5'11\""),
        ("«a» „b“ ｢c｣ ‹d›", "\"a\" \"b\" \"c\" 'd'"),
        ("5㎏ 20℃ m²", "5kg 20°c m2"),
        ("за\u{301}мок", "замок"),
        ("שלום", "שלומ"),
        ("hy\u{ad}phen", "hyphen"),
        ("a \n\tb\u{a0}\u{3000}c", "a b c"),
    ];
    const DIFFERENT: &[(&str, &str)] = &[
        ("ガス", "カス"),
        ("ข้าว", "ขาว"),
        ("कुल", "कल"),
        ("мой", "мои"),
        ("きって", "きつて"),
        ("ㅋㅠ", "큐"),
    ];

    #[test]
    fn spellings_of_one_word_fold_alike() {
        for (one, other) in EQUAL {
            assert_eq!(fold(one), fold(other));
        }
    }

    #[test]
    fn marks_that_tell_words_apart_stay() {
        for (one, other) in DIFFERENT {
            assert!(!fold(one).contains(&fold(other)), "{one} {other}");
        }
    }

    #[test]
    fn folding_by_clusters_equals_folding_at_once() {
        for text in EQUAL.iter().chain(DIFFERENT).map(|(one, other)| format!("{one}  {other}")) {
            let mut folded = String::new();
            let mut at = 0;
            while at < text.len() {
                let end = cluster_end(&text, at + 1);
                fold_into(&text[at..end], &mut folded);
                at = end;
            }
            assert_eq!(folded, fold(&text));
        }
    }
}
