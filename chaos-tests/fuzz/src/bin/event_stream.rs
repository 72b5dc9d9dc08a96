//! Runs [`roomkeeper_fuzz::event_stream`].

#![cfg_attr(feature = "libfuzzer", no_main)]

roomkeeper_fuzz::main!(roomkeeper_fuzz::event_stream::TARGET);
