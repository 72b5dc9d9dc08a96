//! `println!` and its siblings for the whole program. They shadow those of `std`, so that no argument can steer the terminal or forge a
//! line, whoever wrote it. [`print::lines`](super::print::lines) prints a string whose line breaks are the program's own.

#[doc(hidden)]
#[macro_export]
macro_rules! formatted {
    ($template:literal $($arguments:tt)*) => {
        $crate::print::harmless_arguments($template, &format!($template $($arguments)*))
    };
}

/// As `std::print!`, with harmless arguments.
#[macro_export]
macro_rules! print {
    ($($all:tt)+) => { $crate::print::write(&$crate::formatted!($($all)+)) };
}

/// As `std::println!`, with harmless arguments.
#[macro_export]
macro_rules! println {
    () => { $crate::print::write("\n") };
    ($($all:tt)+) => { $crate::print::write(&($crate::formatted!($($all)+) + "\n")) };
}

/// As `std::eprintln!`, with harmless arguments.
#[macro_export]
macro_rules! eprintln {
    () => { $crate::print::write_error("\n") };
    ($($all:tt)+) => { $crate::print::write_error(&($crate::formatted!($($all)+) + "\n")) };
}
