//! The settings and places of files, and what nodes say to each other about them.

mod place;
mod settings;
mod wire;

pub use place::{FilePlace, folder_prefix};
pub use settings::FileSettings;
pub(crate) use wire::{Answer, NewObject, Parcel, READ_BYTES, Read, Request, Step, StoredObject};
pub use wire::{FileInfo, UploadState};
