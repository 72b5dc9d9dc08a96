//! Runs [`roomkeeper_fuzz::row`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::row::TARGET);
