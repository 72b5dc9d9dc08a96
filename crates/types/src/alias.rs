//! The names under which rooms show erased users.

use crate::{MessageId, UserId};

const PREFIX: &str = "~erased:";
const DIGITS: usize = 16;

impl UserId {
    /// A new alias: `~erased:` and 16 hex digits. They are random, so they say nothing about the name that they replace.
    #[must_use]
    pub fn generate_alias() -> Self {
        let random = u128::from_be_bytes(MessageId::generate().0) as u64;
        format!("{PREFIX}{random:0DIGITS$x}").parse().expect("an alias is a valid name")
    }

    /// Whether it stands for an erased user. No client can use such a name.
    #[must_use]
    pub fn is_alias(&self) -> bool {
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        let digits = self.as_str().strip_prefix(PREFIX);
        digits.is_some_and(|digits| digits.len() == DIGITS && digits.bytes().all(is_digit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_form_is_an_alias() {
        assert!(UserId::generate_alias().is_alias());
        assert_ne!(UserId::generate_alias(), UserId::generate_alias());
        for name in ["erased", "~erased:", "~erased:notes", "~erased:0123456789abcdef0"] {
            assert!(!name.parse::<UserId>().unwrap().is_alias(), "{name}");
        }
    }
}
