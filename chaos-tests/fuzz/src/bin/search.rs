//! Runs [`roomkeeper_fuzz::search`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::search::TARGET);
