//! `println!` and its siblings for this whole program. They shadow those of `std`, so that no argument can steer the terminal or forge a
//! line, whoever wrote it. [`print::lines`](super::print::lines) prints a string whose line breaks are the program's own.

macro_rules! formatted {
    ($template:literal $($arguments:tt)*) => {
        $crate::cli::print::harmless_arguments($template, &format!($template $($arguments)*))
    };
}

macro_rules! print {
    ($($all:tt)+) => { std::print!("{}", formatted!($($all)+)) };
}

macro_rules! println {
    () => { std::println!() };
    ($($all:tt)+) => { std::println!("{}", formatted!($($all)+)) };
}

macro_rules! eprintln {
    () => { std::eprintln!() };
    ($($all:tt)+) => { std::eprintln!("{}", formatted!($($all)+)) };
}
