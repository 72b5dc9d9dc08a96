//! Decides how many shards a restored cluster gets.

use roomkeeper_types::ShardCount;

use crate::error::Error;

/// The number of shards that an operator asks a restore for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WantedShards {
    /// This number.
    Exactly(u32),
    /// The smallest possible number that is not below this one.
    AtLeast(u32),
}

impl WantedShards {
    /// As many as the backup has.
    pub const UNCHANGED: Self = Self::AtLeast(1);

    /// A multiple of the backup's number.
    ///
    /// # Errors
    /// [`Error::Input`], which names the nearest possible numbers.
    pub fn choose(self, backup: ShardCount) -> Result<ShardCount, Error> {
        let step = backup.get();
        let most = ShardCount::MAX / step * step;
        let (Self::Exactly(wanted) | Self::AtLeast(wanted)) = self;
        let above = wanted.clamp(step, most).next_multiple_of(step);
        if matches!(self, Self::AtLeast(_)) || above == wanted {
            return ShardCount::try_from(above).map_err(Error::Input);
        }
        let nearest = match above - step {
            below if below > 0 && above > wanted => format!("{below} or {above}"),
            _ => above.to_string(),
        };
        Err(Error::Input(format!(
            "--shards {wanted}: the backup has {step} shards, so choose a multiple of {step} up to {most}, such as {nearest}"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::WantedShards::{AtLeast, Exactly};
    use super::*;

    #[test]
    fn only_multiples_are_chosen_and_a_refusal_names_the_nearest() {
        let choose = |wanted: WantedShards| wanted.choose(ShardCount::new(6).unwrap());
        for (wanted, chosen) in [
            (WantedShards::UNCHANGED, 6),
            (Exactly(6), 6),
            (Exactly(18), 18),
            (AtLeast(40), 42),
            (AtLeast(4_096), 4_092),
        ] {
            assert_eq!(choose(wanted).unwrap().get(), chosen, "{wanted:?}");
        }
        for (wanted, nearest) in [(0, "as 6"), (3, "as 6"), (16, "as 12 or 18"), (4_098, "as 4092")] {
            let error = choose(Exactly(wanted)).unwrap_err().to_string();
            assert!(error.ends_with(nearest), "{error}");
        }
    }
}
