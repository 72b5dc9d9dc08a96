//! Runs [`roomkeeper_fuzz::log_entry`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::log_entry::TARGET);
