//! The settings and places of files.

mod place;
mod settings;

pub use place::{FilePlace, folder_prefix};
pub use settings::FileSettings;
