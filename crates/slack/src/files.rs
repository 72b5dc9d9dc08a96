//! The files of messages. An export has only their addresses.

use std::fs;
use std::io;

use roomkeeper_types::{Attachment, FileId, MEDIA_TYPE_DEFAULT, MessageId, clean_file_name};
use serde_json::Value;

use crate::message::File;
use crate::text;

/// Gets the bytes of files.
pub trait FileSource {
    /// Fetches a file of the message with this id.
    ///
    /// # Errors
    /// A later attempt may get the file. The conversion then fails, because a message that is imported gets no file afterwards.
    fn fetch(&self, message: MessageId, url: &str, media_type: &str) -> io::Result<Fetched>;
}

/// The result of [`FileSource::fetch`].
#[derive(Debug)]
pub enum Fetched {
    /// A temporary file with the bytes.
    Bytes(fs::File),
    /// Nobody will read the bytes, for example because the room has the message already.
    Unneeded,
    /// Why no attempt will get the file.
    Unavailable(String),
}

impl File {
    /// `None`: it was deleted, is hidden by the workspace's plan, or is at another service.
    pub(crate) fn url(&self) -> Option<&str> {
        self.url_private.as_deref().filter(|_| self.is_external != Some(true))
    }

    pub(crate) fn attachment(&self, id: FileId, size: u64) -> Attachment {
        let pixels = |value: &Value| u32::try_from(value.as_u64()?).ok();
        let mut attachment = Attachment {
            id,
            name: clean_file_name(&self.name.as_deref().unwrap_or_default().replace(['/', '\\'], "_")),
            media_type: self.mimetype.clone().unwrap_or_default(),
            size,
            width: pixels(&self.original_w),
            height: pixels(&self.original_h),
            thumbnail: None,
        };
        if attachment.check().is_err() {
            MEDIA_TYPE_DEFAULT.clone_into(&mut attachment.media_type);
        }
        attachment
    }

    /// The line that stands for it in a message that lacks its bytes.
    pub(crate) fn mention(&self) -> String {
        let name = self.name.as_deref().filter(|name| !name.is_empty()).unwrap_or("unavailable file");
        format!("📎 {}", text::link(name, self.permalink.as_deref().unwrap_or_default()))
    }
}
