//! Runs [`roomkeeper_fuzz::join_line`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::join_line::TARGET);
