//! The token by which `roomkeeper dev` administers the nodes that it has started. It has no signing key if they check tokens.

use std::fmt;
use std::str::FromStr;

/// The hash of that token, which is a random text. Unlike the token, it can be on a node's command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DevTokenHash(blake3::Hash);

impl DevTokenHash {
    /// The hash of this token.
    #[must_use]
    pub fn of(token: &str) -> Self {
        Self(blake3::hash(token.as_bytes()))
    }
}

impl fmt::Display for DevTokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for DevTokenHash {
    type Err = blake3::HexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}
