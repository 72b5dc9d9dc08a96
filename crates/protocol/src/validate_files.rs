//! The part of [`validate`](crate::validate()) for files.

use std::collections::HashSet;

use roomkeeper_types::{Attachment, FILES_MAX, ItemKind, ItemRole, LINKS_MAX, Via};

use crate::{Error, Links, NewMessage};

/// Checks a message's `files`. Only the room knows whether the uploads exist.
pub(crate) fn check_files(message: &NewMessage) -> Result<(), Error> {
    let Some(attributes) = message.attributes.as_ref().filter(|it| !it.files().is_empty()) else {
        return Ok(());
    };
    let files = attributes.files();
    let count = files.len();
    let problem = if attributes.kind != ItemKind::Message {
        "files: not allowed in an edit or a redaction; a message keeps the files that it was published with"
            .to_owned()
    } else if attributes.is_part() {
        "files: not allowed in a part of a stream; attach them to the message that opens the stream"
            .to_owned()
    } else if attributes.role(Via::Client, true) != ItemRole::Message {
        "files: not allowed in a reaction, which has ref and \"unread\": false".to_owned()
    } else if count > FILES_MAX {
        format!("files: expected at most {FILES_MAX}, got {count}")
    } else {
        return files.iter().enumerate().try_for_each(|(index, file)| {
            file.check().map_err(|why| Error::bad_request(format!("files[{index}]: {why}")))
        });
    };
    Err(Error::bad_request(problem))
}

/// The index of the first message that names an upload a second time.
pub(crate) fn repeated_upload(messages: &[NewMessage]) -> Option<usize> {
    let mut seen = HashSet::new();
    messages
        .iter()
        .position(|message| message.files().iter().flat_map(Attachment::ids).any(|id| !seen.insert(id)))
}

pub(crate) fn check_links(links: &Links) -> Result<(), Error> {
    let count = links.files.len();
    if (1..=LINKS_MAX).contains(&count) {
        return Ok(());
    }
    Err(Error::bad_request(format!("files: expected 1 to {LINKS_MAX} ids, got {count}")))
}
