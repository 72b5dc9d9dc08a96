//! A message's files, and the reply to `links`.

use std::collections::BTreeMap;

use roomkeeper_types::{Attachment, FileId, MEDIA_TYPE_DEFAULT};

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::LinksOk;

impl Convert for Attachment {
    type Form = pb::Attachment;

    fn write(&self) -> pb::Attachment {
        pb::Attachment {
            id: self.id.write(),
            name: self.name.clone(),
            r#type: Some(self.media_type.clone()),
            size: self.size,
            width: self.width,
            height: self.height,
            thumbnail: self.thumbnail.write(),
        }
    }

    fn read(form: pb::Attachment) -> Result<Self, Wrong> {
        Ok(Self {
            id: read("id", form.id)?,
            name: form.name,
            media_type: form.r#type.unwrap_or_else(|| MEDIA_TYPE_DEFAULT.to_owned()),
            size: form.size,
            width: form.width,
            height: form.height,
            thumbnail: read("thumbnail", form.thumbnail)?,
        })
    }
}

impl Convert for LinksOk {
    type Form = pb::LinksOk;

    fn write(&self) -> pb::LinksOk {
        let links = self.links.iter().map(|(id, path)| pb::Link { id: id.write(), path: path.clone() });
        pb::LinksOk { links: links.collect(), expires: self.expires.write() }
    }

    fn read(form: pb::LinksOk) -> Result<Self, Wrong> {
        let mut links: BTreeMap<FileId, String> = BTreeMap::new();
        for link in form.links {
            links.insert(read("links", link.id)?, link.path);
        }
        Ok(Self { links, expires: read("expires", form.expires)? })
    }
}
