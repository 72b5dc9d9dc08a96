//! Runs [`roomkeeper_fuzz::export`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::export::TARGET);
