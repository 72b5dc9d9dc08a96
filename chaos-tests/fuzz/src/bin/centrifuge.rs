//! Runs [`roomkeeper_fuzz::centrifuge`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::centrifuge::TARGET);
