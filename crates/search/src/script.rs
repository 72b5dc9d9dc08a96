//! Classifies characters by how their script separates words.

use icu_properties::CodePointMapData;
use icu_properties::props::{GeneralCategory, GeneralCategoryGroup, Script};

/// What a character contributes to words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// A space, a punctuation mark or a symbol.
    Separator,
    /// A letter, digit or mark of a script with spaces between words.
    Spaced,
    /// An Arabic or Hebrew letter. Articles and prepositions join the next word, which often has only three letters.
    Prefixed,
    /// A letter of an alphabet without such spaces: Thai, Lao, Burmese or Khmer.
    Unspaced,
    /// Chinese, Japanese or Korean, where two characters often are a word.
    Cjk,
}

impl Class {
    #[inline]
    pub(crate) fn of(c: char) -> Self {
        match c {
            'a'..='z' | '0'..='9' | 'A'..='Z' => Self::Spaced,
            _ if c.is_ascii() || !is_in_words(c) => Self::Separator,
            '\u{e00}'..='\u{eff}' | '\u{1000}'..='\u{109f}' | '\u{1780}'..='\u{17ff}' => Self::Unspaced,
            '\u{1100}'..='\u{11ff}'
            | '\u{3005}'..='\u{31ff}'
            | '\u{3400}'..='\u{9fff}'
            | '\u{ac00}'..='\u{d7ff}'
            | '\u{f900}'..='\u{faff}'
            | '\u{20000}'..='\u{3ffff}' => Self::Cjk,
            _ if matches!(script(c), Script::Arabic | Script::Hebrew) => Self::Prefixed,
            _ => Self::Spaced,
        }
    }
}

/// Whether a word may begin or end at this byte of a text.
pub(crate) fn is_word_boundary(text: &str, at: usize) -> bool {
    let (before, after) = text.split_at(at);
    let is_spaced =
        |c: Option<char>| c.is_some_and(|c| matches!(Class::of(c), Class::Spaced | Class::Prefixed));
    !(is_spaced(before.chars().next_back()) && is_spaced(after.chars().next()))
}

pub(crate) fn script(c: char) -> Script {
    CodePointMapData::<Script>::new().get(c)
}

pub(crate) fn is_mark(c: char) -> bool {
    GeneralCategoryGroup::Mark.contains(category(c))
}

fn is_in_words(c: char) -> bool {
    let category = category(c);
    GeneralCategoryGroup::Letter.contains(category)
        || GeneralCategoryGroup::Mark.contains(category)
        || GeneralCategoryGroup::Number.contains(category)
}

fn category(c: char) -> GeneralCategory {
    CodePointMapData::<GeneralCategory>::new().get(c)
}
