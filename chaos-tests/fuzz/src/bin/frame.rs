//! Runs [`roomkeeper_fuzz::frame`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::frame::TARGET);
