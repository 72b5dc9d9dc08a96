//! Runs [`roomkeeper_fuzz::backup`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::backup::TARGET);
