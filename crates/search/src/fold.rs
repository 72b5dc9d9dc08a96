//! Folds a text into the form that is compared: without case, accents, compatibility forms and repeated spaces.
//!
//! Most marks stay, because they tell words apart in Japanese, Thai, Hindi and Russian.

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use unicase::UniCase;

use crate::script::is_mark;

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
    let decomposed = DecomposingNormalizerBorrowed::new_nfkd().normalize(text);
    let caseless = UniCase::unicode(&*decomposed).to_folded_case();
    let mut plain = String::with_capacity(caseless.len());
    for c in caseless.chars() {
        match c {
            _ if is_ignored(c) => {}
            '\u{300}'..='\u{36f}' if plain.ends_with(drops_accents) => {}
            'ø' => plain.push('o'),
            'ł' => plain.push('l'),
            'đ' => plain.push('d'),
            'ı' => plain.push('i'),
            'æ' => plain.push_str("ae"),
            'œ' => plain.push_str("oe"),
            // Phones replace the quotes that users type.
            '\u{2018}' | '\u{2019}' => plain.push('\''),
            '\u{201c}'..='\u{201e}' => plain.push('"'),
            _ => plain.push(c),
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

/// Latin and Greek letters, and the Cyrillic one that `ё` is made of.
fn drops_accents(base: char) -> bool {
    matches!(base, 'a'..='z' | '\u{df}'..='\u{2af}' | '\u{370}'..='\u{3ff}' | '\u{435}')
}

fn is_ignored(c: char) -> bool {
    let is_hebrew_point = matches!(c, '\u{591}'..='\u{5bd}' | '\u{5bf}' | '\u{5c1}' | '\u{5c2}' | '\u{5c7}');
    let is_arabic_point = matches!(c, '\u{640}' | '\u{64b}'..='\u{655}' | '\u{670}');
    let is_invisible =
        matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}');
    is_hebrew_point || is_arabic_point || is_invisible
}

fn is_attached(c: char) -> bool {
    let ends_hangul_syllable = matches!(c, '\u{1160}'..='\u{11ff}' | '\u{314f}'..='\u{3163}');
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
        ("hy\u{ad}phen", "hyphen"),
        ("a \n\tb\u{a0}\u{3000}c", "a b c"),
    ];
    const DIFFERENT: &[(&str, &str)] = &[("ガス", "カス"), ("ข้าว", "ขาว"), ("कुल", "कल"), ("мой", "мои")];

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
