//! The settings and places of files, and what nodes say to each other about them.

mod place;
mod settings;
mod wire;

pub use place::{FilePlace, folder_prefix};
pub use settings::FileSettings;
pub use wire::{
    Answer, FileInfo, NewObject, Parcel, READ_BYTES, Read, Request, Step, StoredObject, UploadState,
};
