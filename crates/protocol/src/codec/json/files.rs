//! Reads the files of a message or an item. As elsewhere in a frame, each must be an object, and `null` counts as left out.

use roomkeeper_types::{Attachment, FileId, MEDIA_TYPE_DEFAULT};
use serde::{Deserialize, Deserializer};

use super::inline::Object;

/// The value of `files`.
pub(super) struct Files(pub(super) Vec<Attachment>);

#[derive(Deserialize)]
struct Fields {
    id: FileId,
    name: String,
    #[serde(rename = "type")]
    media_type: Option<String>,
    size: u64,
    width: Option<u32>,
    height: Option<u32>,
    thumbnail: Option<FileId>,
}

impl<'de> Deserialize<'de> for Files {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        fn attachment(Object(fields): Object<Fields>) -> Attachment {
            let Fields { id, name, media_type, size, width, height, thumbnail } = fields;
            let media_type = media_type.unwrap_or_else(|| MEDIA_TYPE_DEFAULT.to_owned());
            Attachment { id, name, media_type, size, width, height, thumbnail }
        }
        let files = Vec::<Object<Fields>>::deserialize(deserializer)?;
        Ok(Self(files.into_iter().map(attachment).collect()))
    }
}
