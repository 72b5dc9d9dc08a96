"""Files before they are uploaded: their sources, names and types."""

import io
import mimetypes
import os
import re
import stat
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import IO, cast

from ._location import PictureScan, scan
from ._movie import MovieScan
from ._wire import omit_none
from .types import Attachment

FilePath = str | os.PathLike[str]
Content = FilePath | bytes | IO[bytes]

FILES_MAX = 10
THUMBNAIL_BYTES_MAX = 256 << 10
NAME_BYTES_MAX = 255
EXTENSION_BYTES_MAX = 32
TYPE_BYTES_MAX = 127
# Python represents the undecodable bytes of a path as surrogates.
FORBIDDEN_IN_NAMES = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")
MEDIA_TYPE = re.compile(r"[a-z0-9!#$%&'*+.^_`|~-]+/[a-z0-9!#$%&'*+.^_`|~-]+")


@dataclass(frozen=True)
class File:
    """A file to upload. A photo or a video is sent without its coordinates.

    Attributes:
        content: A path, bytes, or a seekable binary file, which is read from its start and stays open. A string is always a path.
        name: By default that of the path or the open file. Bytes need one.
        type: The media type. By default it follows from the name's extension.
        width: With `height`, a picture's size in pixels.
        thumbnail: A PNG, JPEG or WebP picture of at most 256 KiB.
        original: Sends the file and its thumbnail byte for byte, with any location.
    """

    content: Content = field(repr=False)
    name: str | None = None
    _: KW_ONLY
    type: str | None = None
    width: int | None = None
    height: int | None = None
    thumbnail: Content | None = field(default=None, repr=False)
    original: bool = False


NewFile = File | FilePath | IO[bytes]


class Source:
    """Reads any part of a content. Its methods block. A path is open only during a read, so a batch needs few descriptors."""

    def __init__(self, content: Content, *, is_original: bool = False) -> None:
        self._content = content
        self._is_original = is_original
        self._scan: PictureScan | MovieScan | None = None
        if isinstance(content, str | os.PathLike):
            status = os.stat(content)
            if not stat.S_ISREG(status.st_mode):
                raise ValueError(f"files: {os.fspath(content)!r} is not a regular file")
            self._status = status
            self.size = status.st_size
        elif isinstance(content, bytes | bytearray):
            self.size = len(content)
        elif not hasattr(content, "read") or not isinstance(content.read(0), bytes):
            raise TypeError("files: expected a path, a roomkeeper.File, or a file opened in binary mode")
        else:
            try:
                content.seek(0, io.SEEK_END)
            except (OSError, AttributeError) as error:
                raise ValueError("files: an upload resumes by seeking, so copy this stream to a temporary file first") from error
            self.size = content.tell()

    def read(self, start: int, end: int) -> bytes:
        """Returns the bytes to send."""
        if self._is_original:
            return self._read_original(start, end)
        return self._scan_once().apply(start, self._read_original(start, end))

    def may_keep_location(self, media_type: str) -> bool:
        return self._scan_once().may_keep_location(media_type, self._is_original)

    def _scan_once(self) -> PictureScan | MovieScan:
        if self._scan is None:
            self._scan = scan(self._read_original, self.size)
        return self._scan

    def _read_original(self, start: int, end: int) -> bytes:
        content = self._content
        if isinstance(content, str | os.PathLike):
            with open(content, "rb") as file:
                if not os.path.samestat(os.fstat(file.fileno()), self._status):
                    raise ValueError(f"files: {os.fspath(content)!r} was replaced during its upload")
                return _read_range(file, start, end)
        return _read_range(io.BytesIO(content) if isinstance(content, bytes | bytearray) else content, start, end)


def _read_range(file: IO[bytes], start: int, end: int) -> bytes:
    file.seek(start)
    parts = []
    while start < end:
        part = file.read(end - start)
        if not part:
            raise ValueError("files: a file became shorter during its upload")
        parts.append(part)
        start += len(part)
    return b"".join(parts)


class CheckedFile:
    """A file whose description is valid. Making one blocks."""

    def __init__(self, given: NewFile) -> None:
        file = given if isinstance(given, File) else File(given)
        self.source = Source(file.content, is_original=file.original)
        self.thumbnail = None if file.thumbnail is None else Source(file.thumbnail, is_original=file.original)
        if self.thumbnail is not None and self.thumbnail.size > THUMBNAIL_BYTES_MAX:
            raise ValueError(f"thumbnail: expected at most 256 KiB, got {self.thumbnail.size} bytes")
        for label, pixels in [("width", file.width), ("height", file.height)]:
            if pixels is not None and (type(pixels) is not int or not 0 <= pixels < 1 << 32):
                raise ValueError(f"{label}: expected a number of pixels, got {pixels!r}")
        name = clean_name(_find_name(file))
        media_type = _clean_type(file.type) if file.type else _guess_type(name)
        self._fields = {"name": name, "type": media_type, "size": self.source.size, "width": file.width, "height": file.height}

    def may_keep_location(self) -> bool:
        return any(source.may_keep_location(str(self._fields["type"])) for source in (self.source, self.thumbnail) if source)

    def describe(self, id: str, thumbnail: str | None) -> Attachment:
        return cast(Attachment, omit_none({"id": id, **self._fields, "thumbnail": thumbnail}))


def check_files(files: object) -> list[CheckedFile | Attachment]:
    """Checks the files of one message. A description that `upload` has returned stays as it is."""
    if not isinstance(files, list | tuple):
        raise TypeError('files: expected a list, such as ["photo.jpg"]')
    if len(files) > FILES_MAX:
        raise ValueError(f"files: a message has at most {FILES_MAX}, got {len(files)}")
    return [cast(Attachment, dict(file)) if isinstance(file, Mapping) else CheckedFile(file) for file in files]


def _find_name(file: File) -> str:
    if file.name is not None:
        return file.name
    if isinstance(file.content, bytes | bytearray):
        raise TypeError('files: bytes need a name, as in File(content, "photo.jpg")')
    # The name of an open file may be a descriptor.
    name = file.content if isinstance(file.content, str | os.PathLike) else getattr(file.content, "name", None)
    return os.fsdecode(name) if isinstance(name, str | bytes | os.PathLike) else ""


def clean_name(path: str) -> str:
    """Makes a name that nodes accept. A long one keeps its extension."""
    name = FORBIDDEN_IN_NAMES.sub("_", re.split(r"[/\\]", path)[-1]).encode()
    if name in (b"", b".", b".."):
        return "file"
    dot = name.rfind(b".", -EXTENSION_BYTES_MAX)
    stem, extension = (name, b"") if dot < 0 else (name[:dot], name[dot:])
    return stem[: NAME_BYTES_MAX - len(extension)].decode(errors="ignore") + extension.decode()


def _clean_type(given: str) -> str:
    media_type = given.partition(";")[0].strip().lower()
    if len(media_type) > TYPE_BYTES_MAX or not MEDIA_TYPE.fullmatch(media_type):
        raise ValueError(f"type: expected a media type such as image/png, got {given!r}")
    return media_type


def _guess_type(name: str) -> str:
    # `guess_type` parses URLs, so it gets only the extension. For `.tgz`, it gives the type of the unpacked bytes.
    media_type, encoding = mimetypes.guess_type("file" + os.path.splitext(name)[1])
    return media_type.lower() if media_type and not encoding else "application/octet-stream"
