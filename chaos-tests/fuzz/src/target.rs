//! What all targets share: the bound on memory, the seeds' files and `main`.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

/// Bytes of memory that any input may take.
const MEMORY_BASE: u64 = 64 << 10;
/// Further bytes for each byte of input. LZ4 alone expands a byte to 255.
const MEMORY_PER_BYTE: u64 = 512;
/// Seeds from one strategy.
const SAMPLES: usize = 64;

/// The parsers of one kind of input.
pub struct Target {
    /// The name of its binary.
    pub(crate) name: &'static str,
    /// Returns whether a parser accepted the input. Must stay on its thread, where memory is counted.
    pub(crate) parse: fn(&Bytes) -> bool,
    /// Valid inputs.
    pub(crate) seeds: fn() -> Vec<Bytes>,
}

impl Target {
    /// Returns whether a parser accepted the input.
    ///
    /// # Panics
    /// If a parser does, or takes too much memory.
    pub fn run(&self, input: &[u8]) -> bool {
        let input = Bytes::copy_from_slice(input);
        let mut is_accepted = false;
        let peak = allocation_counter::measure(|| is_accepted = (self.parse)(&input)).bytes_max;
        let size = input.len() as u64;
        assert!(
            peak <= MEMORY_BASE + MEMORY_PER_BYTE * size,
            "{size} bytes of input took {peak} bytes of memory"
        );
        is_accepted
    }

    /// Adds the seeds to the corpus that cargo-fuzz uses.
    pub fn write_seeds(&self) {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(self.name);
        fs::create_dir_all(&corpus).unwrap();
        for (number, seed) in (self.seeds)().iter().enumerate() {
            fs::write(corpus.join(format!("seed-{number}")), seed).unwrap();
        }
    }

    /// Runs the files that the command line names.
    pub fn replay(&self) {
        for file in std::env::args().skip(1) {
            let is_accepted = self.run(&fs::read(&file).unwrap());
            println!("{file}: {}", if is_accepted { "accepted" } else { "refused" });
        }
    }
}

/// Encodes values of a strategy, the same ones in every run.
pub(crate) fn samples<S: Strategy>(strategy: S, encode: impl Fn(&S::Value) -> Bytes) -> Vec<Bytes> {
    let mut runner = TestRunner::deterministic();
    (0..SAMPLES).map(|_| encode(&strategy.new_tree(&mut runner).unwrap().current())).collect()
}

/// The entry point of a target's binary.
#[macro_export]
macro_rules! main {
    ($target:expr) => {
        #[cfg(feature = "libfuzzer")]
        libfuzzer_sys::fuzz_target!(init: $target.write_seeds(), |input: &[u8]| {
            $target.run(input);
        });

        #[cfg(not(feature = "libfuzzer"))]
        fn main() {
            $target.replay();
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "bytes of memory")]
    fn parser_that_trusts_a_length_is_found() {
        let parse = |input: &Bytes| std::hint::black_box(vec![0u8; usize::from(input[0]) << 20]).is_empty();
        Target { name: "trusting", parse, seeds: Vec::new }.run(&[1]);
    }
}
