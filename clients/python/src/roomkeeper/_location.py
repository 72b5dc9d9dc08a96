"""Overwrites the coordinates in a picture or a recording. No byte moves, so an upload keeps its size and can resume at any offset.

A picture's metadata is found by its signatures, which are the same in every container, and in the pictures that a phone embeds or appends.
The Rust SDK's `files/location` has the same rules. Its `vectors.txt` tests both, and the samples in `clients/media` test all SDKs.
"""

import re
import zlib
from collections.abc import Callable

from ._erase import ERASERS
from ._movie import MOVIE, MovieScan

HEAD_BYTES = 64
WINDOW_BYTES = 2 << 20
# An eraser sees at least this much on each side of its signature.
MARGIN_BYTES = 256 << 10
PATCH_BYTES = 1024
# A scan gives up beyond this many patches, or signatures and chunks of metadata. A photo has a few dozen.
FINDS_MAX = 1024

PICTURE = re.compile(rb"\xff\xd8\xff|\x89PNG\r\n|GIF8[79]a|RIFF.{4}WEBP|.{4}ftyp(.{4})*(avif|hei[cx]|mif1)", re.DOTALL)
# TIFF and raw photos, JPEG XL, JPEG 2000, AVI, Matroska.
OTHER_MEDIA = re.compile(rb"II[*U]\0|IIR[OS]|MM\0\*|FUJIFILM|.{4}(JXL |jP  |ftyp)|RIFF.{4}AVI |\x1aE\xdf\xa3", re.DOTALL)


def scan(read: Callable[[int, int], bytes], size: int) -> "PictureScan | MovieScan":
    """Finds what to overwrite in a file. It blocks."""
    head = read(0, min(HEAD_BYTES, size))
    return MovieScan(read, size) if MOVIE.match(head) else PictureScan(head, read, size)


class PictureScan:
    """Reads a picture once, a window at a time, and keeps the parts that it has changed. It leaves other files alone."""

    def __init__(self, head: bytes, read: Callable[[int, int], bytes], size: int) -> None:
        self._head = head
        self._finds = 0
        self._patches: list[tuple[int, bytearray]] = []
        self._is_incomplete = False
        if PICTURE.match(self._head):
            self._read_picture(read, size)
        # The lengths of a GIF's blocks may be in the middle of its XMP.
        if self._head.startswith(b"GIF") and self._patches:
            self._patches.clear()
            self._is_incomplete = True

    def apply(self, offset: int, piece: bytes) -> bytes:
        """Removes the location from a piece of the file that begins at `offset`."""
        if not self._patches:
            return piece
        patched = bytearray(piece)
        for at, patch in self._patches:
            start = max(offset, at)
            end = min(offset + len(piece), at + len(patch))
            if start < end:
                patched[start - offset : end - offset] = patch[start - at : end - at]
        return bytes(patched)

    def may_keep_location(self, media_type: str, is_original: bool) -> bool:
        if PICTURE.match(self._head):
            return is_original or self._is_incomplete or self._has_given_up()
        return bool(OTHER_MEDIA.match(self._head) or re.match(r"image/(?!svg|bmp)|video/", media_type))

    def _has_given_up(self) -> bool:
        return max(self._finds, len(self._patches)) > FINDS_MAX

    def _read_picture(self, read: Callable[[int, int], bytes], size: int) -> None:
        is_png = self._head.startswith(b"\x89PNG\r\n")
        offset = 8 if is_png else 0
        while offset < size and not self._has_given_up():
            before = self.apply(offset, read(offset, min(offset + WINDOW_BYTES, size)))
            window = bytearray(before)
            if is_png:
                step = self._erase_in_chunks(window)
            else:
                is_last = offset + len(window) == size
                end = len(window) if is_last else WINDOW_BYTES - MARGIN_BYTES
                self._erase(window, MARGIN_BYTES if offset else 0, end)
                step = end if is_last else end - MARGIN_BYTES
            for at in range(0, len(window), PATCH_BYTES):
                patch = window[at : at + PATCH_BYTES]
                if not before.startswith(patch, at):
                    self._patches.append((offset + at, patch))
            offset += step

    def _erase(self, data: bytearray, start: int, end: int) -> None:
        """Runs the eraser of each signature that begins from `start` and before `end`."""
        for signature, eraser in ERASERS.items():
            at = data.find(signature, start)
            while 0 <= at < end and not self._has_given_up():
                self._finds += 1
                self._is_incomplete |= eraser is None or not eraser(data, at)
                at = data.find(signature, at + 1)

    def _erase_in_chunks(self, window: bytearray) -> int:
        """Returns where the next window begins in this one.

        A PNG's chunk is a big-endian length (4 bytes), a type (4), the content, and a CRC (4) of type and content.
        """
        at = 0
        while at + 8 <= len(window) and not self._has_given_up():
            end = at + 12 + int.from_bytes(window[at : at + 4])
            kind = bytes(window[at + 4 : at + 8])
            if not kind.isalpha():
                self._is_incomplete = True
                return max(end, len(window))
            if kind in (b"eXIf", b"exIf", b"tEXt", b"iTXt", b"zTXt", b"caBX"):
                if end <= len(window):
                    window[at + 4 : end] = self._clean_chunk(window[at + 4 : end])
                elif at > 0:
                    break
                else:
                    self._is_incomplete = True
            at = end
        return at or len(window)

    def _clean_chunk(self, chunk: bytearray) -> bytearray:
        self._finds += 1
        body = chunk[:-4]
        # ImageMagick copies each field of EXIF to a chunk of text. Decoders skip the private type that replaces it.
        if re.match(rb"....exif:GPS(?!Info|Version)", body):
            body[:] = b"voId".ljust(len(body), b"\0")
        self._erase(body, 0, len(body))
        return chunk if chunk.startswith(body) else body + zlib.crc32(body).to_bytes(4)
