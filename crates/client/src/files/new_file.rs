//! A file that is to be uploaded: its description, and where its bytes come from.

use std::fmt;
use std::io::{self, Cursor, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_types::{Attachment, FileId, MEDIA_TYPE_DEFAULT, MessageId, clean_file_name};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeek, AsyncSeekExt};
use xxhash_rust::xxh3::Xxh3;

use super::location::{HEAD_BYTES, Scan};
use crate::Error;

/// Bytes that are hashed before other tasks get a turn.
const HASH_STEP_BYTES: usize = 1 << 20;

pub(super) type OnProgress = Arc<dyn Fn(u64) + Send + Sync>;

trait Source: AsyncRead + AsyncSeek + Send + Unpin {}

impl<T: AsyncRead + AsyncSeek + Send + Unpin> Source for T {}

/// A file for [`Room::publish_with_files`](crate::Room::publish_with_files) or [`Client::upload`](crate::Client::upload).
///
/// Its name is made valid, and its media type follows from the name's extension. A photo or a video is sent without its
/// coordinates. The bytes must not change meanwhile.
#[must_use]
pub struct NewFile {
    pub(super) attachment: Attachment,
    pub(super) on_progress: OnProgress,
    source: Box<dyn Source>,
    is_original: bool,
    scan: Option<Scan>,
}

impl NewFile {
    /// Opens a file on disk. It is read piece by piece during the upload.
    ///
    /// # Errors
    /// [`Error::File`], also for a folder, a pipe or a device.
    pub async fn open(path: impl AsRef<Path>) -> Result<Self, Error> {
        let path = path.as_ref();
        let name = path.to_string_lossy();
        let failed = |error: io::Error| read_error(&name, error);
        // Opening a pipe would wait for its writer.
        if !tokio::fs::metadata(path).await.map_err(failed)?.is_file() {
            return Err(failed(io::Error::other("it is not a regular file")));
        }
        let file = tokio::fs::File::open(path).await.map_err(failed)?;
        Self::from_reader(&name, file).await
    }

    /// A file with all bytes of this reader, from its beginning. An upload seeks back to resume.
    ///
    /// # Errors
    /// [`Error::File`]: the reader cannot seek to its end.
    pub async fn from_reader(
        name: &str,
        mut reader: impl AsyncRead + AsyncSeek + Send + Unpin + 'static,
    ) -> Result<Self, Error> {
        let size = reader.seek(SeekFrom::End(0)).await.map_err(|error| read_error(name, error))?;
        Ok(Self::new(name, size, Box::new(reader)))
    }

    /// A file in memory.
    pub fn from_bytes(name: &str, bytes: impl Into<Bytes>) -> Self {
        let bytes: Bytes = bytes.into();
        let size = bytes.len() as u64;
        Self::new(name, size, Box::new(Cursor::new(bytes)))
    }

    fn new(name: &str, size: u64, source: Box<dyn Source>) -> Self {
        let name = clean_file_name(name);
        let guess = match mime_guess::from_path(&name).first_raw() {
            // This type is not registered, and nodes do not let browsers play it.
            Some("audio/m4a") => Some("audio/mp4"),
            guess => guess,
        };
        let attachment = Attachment {
            id: FileId::generate(),
            name,
            media_type: guess.unwrap_or(MEDIA_TYPE_DEFAULT).to_ascii_lowercase(),
            size,
            width: None,
            height: None,
            thumbnail: None,
        };
        Self { attachment, on_progress: Arc::new(|_: u64| {}), source, is_original: false, scan: None }
    }

    /// Sets the media type, for example `image/png`. Parameters such as `charset` are dropped.
    pub fn with_media_type(mut self, media_type: &str) -> Self {
        let essence = media_type.split_once(';').map_or(media_type, |(essence, _)| essence);
        self.attachment.media_type = essence.trim().to_ascii_lowercase();
        self
    }

    /// Sends the file byte for byte, so a photo or a video keeps its location.
    pub fn original(self) -> Self {
        Self { is_original: true, ..self }
    }

    /// Whether this is a picture or a recording that an upload cannot clean of coordinates, such as a raw photo. It does
    /// not tell whether the file has any. Documents and archives are not examined.
    ///
    /// # Errors
    /// [`Error::File`].
    pub async fn may_keep_location(&mut self) -> Result<bool, Error> {
        let media_type = self.attachment.media_type.clone();
        let is_original = self.is_original;
        Ok(self.scan_once().await?.may_keep_location(&media_type, is_original))
    }

    /// Tells `report` how many bytes have been sent. The count goes back after a failure that has lost some. It must not block.
    pub fn on_progress(self, report: impl Fn(u64) + Send + Sync + 'static) -> Self {
        Self { on_progress: Arc::new(report), ..self }
    }

    /// How its message will describe it: id, name, media type and size. The id is random until
    /// [`Room::publish_with_files`](crate::Room::publish_with_files) replaces it.
    #[must_use]
    pub fn attachment(&self) -> &Attachment {
        &self.attachment
    }

    /// Derives its id from its place in a message and from its bytes. With another id, a repeated publish would be a conflict; with
    /// the same id for other bytes, an upload would continue the wrong file.
    pub(super) async fn derive_id(&mut self, message: MessageId, index: usize) -> Result<(), Error> {
        let mut hash = Box::new(Xxh3::new());
        hash.update(&message.0);
        hash.update(&(index as u64).to_be_bytes());
        for offset in (0..self.attachment.size).step_by(HASH_STEP_BYTES) {
            hash.update(&self.read_at(offset, HASH_STEP_BYTES).await?);
            tokio::task::yield_now().await;
        }
        self.attachment.id = FileId(MessageId::from_random(hash.digest128().to_be_bytes()).0);
        Ok(())
    }

    /// Reads what to send from `offset`, which is at most the size, to the end, but no more than `bytes_max`.
    pub(super) async fn read_at(&mut self, offset: u64, bytes_max: usize) -> Result<Bytes, Error> {
        let mut piece = self.read_original(offset, bytes_max).await?;
        if !self.is_original {
            self.scan_once().await?.apply(offset, &mut piece);
        }
        Ok(piece.into())
    }

    async fn scan_once(&mut self) -> Result<&Scan, Error> {
        let mut scan = match self.scan.take() {
            Some(finished) => finished,
            None => Scan::new(&self.read_original(0, HEAD_BYTES).await?, self.attachment.size),
        };
        while let Some(wanted) = scan.next_read() {
            scan.feed(self.read_original(wanted.start, (wanted.end - wanted.start) as usize).await?);
            tokio::task::yield_now().await;
        }
        Ok(self.scan.insert(scan))
    }

    async fn read_original(&mut self, offset: u64, bytes_max: usize) -> Result<Vec<u8>, Error> {
        let rest = usize::try_from(self.attachment.size - offset).unwrap_or(usize::MAX);
        let mut piece = vec![0_u8; rest.min(bytes_max)];
        let name = &self.attachment.name;
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::UnexpectedEof => read_error(name, io::Error::other("it has become shorter")),
            _ => read_error(name, error),
        };
        self.source.seek(SeekFrom::Start(offset)).await.map_err(failed)?;
        self.source.read_exact(&mut piece).await.map_err(failed)?;
        Ok(piece)
    }
}

impl fmt::Debug for NewFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewFile").field("attachment", &self.attachment).finish_non_exhaustive()
    }
}

fn read_error(name: &str, reason: io::Error) -> Error {
    Error::File { name: name.to_owned(), reason: Arc::new(reason) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_cleaned_and_gives_the_media_type() {
        for (given, name, media_type) in [
            ("../photos/a\n.JPG", "a_.JPG", "image/jpeg"),
            ("a.m4a", "a.m4a", "audio/mp4"),
            ("", "file", MEDIA_TYPE_DEFAULT),
        ] {
            let file = NewFile::from_bytes(given, "");
            assert_eq!(file.attachment.name, name);
            assert_eq!(file.attachment.media_type, media_type);
        }
        let stated = NewFile::from_bytes("a", "").with_media_type("Text/Plain ; charset=utf-8");
        assert_eq!(stated.attachment.media_type, "text/plain");
    }

    #[tokio::test]
    async fn only_an_original_photo_keeps_its_location() {
        let mut file = NewFile::from_bytes("a", &b"\xff\xd8\xff a:Latitude='48'/>"[..]);
        assert_eq!(file.read_at(15, 10).await.unwrap(), "    />");
        assert!(!file.may_keep_location().await.unwrap());
        let mut file = file.original();
        assert_eq!(file.read_at(15, 10).await.unwrap(), "'48'/>");
        assert!(file.may_keep_location().await.unwrap());
        assert!(NewFile::from_bytes("a.mpeg", "?").may_keep_location().await.unwrap());
    }

    #[tokio::test]
    async fn folder_and_file_that_shrinks_are_errors() {
        let folder = tempfile::tempdir().unwrap();
        let error = NewFile::open(folder.path()).await.unwrap_err();
        assert!(error.to_string().ends_with("it is not a regular file"), "{error}");

        let path = folder.path().join("a.txt");
        std::fs::write(&path, "abcdef").unwrap();
        let mut file = NewFile::open(&path).await.unwrap();
        assert_eq!(file.read_at(2, 3).await.unwrap(), "cde");
        std::fs::write(&path, "abc").unwrap();
        let error = file.read_at(2, 10).await.unwrap_err();
        assert_eq!(error.to_string(), "cannot read a.txt: it has become shorter");
    }
}
