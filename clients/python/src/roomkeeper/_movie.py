"""Finds the boxes of an MP4, MOV or M4A file that hold a location. It reads headers and metadata, and no frames.

A box is a big-endian length (4 bytes), a type (4), and content. The length 1 means that the real one follows in 8 bytes, and 0 that the
box ends with its parent. An erased box becomes a `free` one with zeros, so the offsets of the frames stay valid.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

# Canon's raw photos and animated pictures have the same boxes.
MOVIE = re.compile(rb".{4}(ftyp(?!crx |(.{4})*(avi[fs]|hei[cx]|m[is]f1))|moov|mdat)|\0{3}\x08wide", re.DOTALL)
# A scan gives up beyond this many boxes. A recording has about 50, and two more for each fragment.
BOXES_MAX = 16_384
# How much metadata a scan searches in all.
SEARCH_BYTES_MAX = 16 << 20

LOCATIONS = (
    b"\xa9xyz",
    b"loci\0\0\0\0",
    # The keys of ffmpeg and of Apple.
    b"mdtalocation",
    b".location",
    # XMP, and Sony's XML.
    b"Latitude",
    b"GPSCoordinates",
    # The pointer to the GPS directory in the EXIF of a cover.
    b"\x88\x25\0\x04\0\0\0\x01",
    b"\x25\x88\x04\0\x01\0\0\0",
    # A dashcam's log.
    b"$GPRMC",
    b"$GNRMC",
)
# These match the type of a box's parent, a slash, and its own type. `file` is the parent of the outermost boxes.
SEARCHED = re.compile(rb"udta/(\xa9(?!xyz)|name|titl|auth|cprt|kind|chpl|XMP_)|.{4}/(meta|free|skip)|trak/uuid", re.DOTALL)
# Cameras keep coordinates in boxes of their own design.
ERASED = re.compile(rb"udta/|(file|moov)/uuid")
ENTERED = re.compile(rb"file/moov|moov/trak|trak/mdia|mdia/minf|minf/stbl|.{4}/udta", re.DOTALL)
UNKNOWN = re.compile(rb"file/(?!ftyp|mdat|wide|moof|mfra|sidx|styp)|moov/(?!mvhd|iods|mvex)")


class _Box(NamedTuple):
    start: int
    content: int
    end: int


class MovieScan:
    """Making one blocks."""

    def __init__(self, read: Callable[[int, int], bytes], size: int) -> None:
        self._read = read
        self._erased: list[_Box] = []
        self._boxes = 0
        self._searched_bytes = 0
        # Whether the current track has pictures, sound or time codes.
        self._is_plain_track = False
        self._has_index = False
        self._is_incomplete = False
        self._walk(b"file", 0, size)

    def apply(self, offset: int, piece: bytes) -> bytes:
        """Removes the location from a piece of the file that begins at `offset`."""
        patched = bytearray(piece)
        for box in self._erased:
            start = max(box.content - offset, 0)
            end = min(box.end - offset, len(piece))
            if start < end:
                patched[start:end] = bytes(end - start)
            for at, byte in enumerate(b"free", box.start + 4 - offset):
                if 0 <= at < len(piece):
                    patched[at] = byte
        return bytes(patched)

    def may_keep_location(self, media_type: str, is_original: bool) -> bool:
        return is_original or self._is_incomplete or not self._has_index

    def _walk(self, parent: bytes, start: int, end: int) -> None:
        # QuickTime ends some lists with four zeros.
        while end - start >= 8:
            header = self._read(start, min(start + 16, end))
            length = int.from_bytes(header[:4]) or end - start
            header_bytes = 8
            if length == 1:
                length = int.from_bytes(header[8:])
                header_bytes = 16
            self._boxes += 1
            if min(length, len(header)) < header_bytes or self._boxes > BOXES_MAX:
                self._is_incomplete = True
                return
            self._is_incomplete |= start + length > end
            self._visit(parent + b"/" + header[4:8], _Box(start, start + header_bytes, min(start + length, end)))
            start += length

    def _visit(self, path: bytes, box: _Box) -> None:
        if SEARCHED.match(path):
            if _has_location(self._read_content(box)):
                self._erased.append(box)
        elif ERASED.match(path):
            self._erased.append(box)
        elif ENTERED.match(path):
            self._has_index |= path == b"file/moov"
            self._walk(path[5:], box.content, box.end)
        elif path == b"mdia/hdlr":
            self._is_plain_track = self._read_content(box)[8:12] in (b"vide", b"soun", b"tmcd")
        elif path == b"stbl/stsd" and not self._is_plain_track:
            # Any other track may record a route. Only Apple's format names what it records.
            formats = self._read_content(box)
            self._is_incomplete |= _has_location(formats) or formats[12:16] != b"mebx"
        elif UNKNOWN.match(path):
            self._is_incomplete = True

    def _read_content(self, box: _Box) -> bytes:
        searched_bytes = self._searched_bytes + box.end - box.content
        if searched_bytes > SEARCH_BYTES_MAX:
            self._is_incomplete = True
            return b""
        self._searched_bytes = searched_bytes
        return self._read(box.content, box.end)


def _has_location(content: bytes) -> bool:
    return any(signature in content for signature in LOCATIONS)
