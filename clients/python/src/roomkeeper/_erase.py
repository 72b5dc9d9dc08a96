"""Overwrites coordinates in EXIF, XMP and MP4.

Coded pixels can contain a short signature by chance, so an eraser changes nothing before it has recognised the structure around it.
"""

import re
import string
import struct
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

EXIF_PREFIX = b"Exif\0\0"
ENTRY_BYTES = 12
ENTRIES_MAX = 256
GPS_POINTER = 0x8825
# Latitude and longitude of the camera and of the subject, and the area's name.
POSITION_TAGS = (2, 4, 20, 22, 28)
# The size of one value, by its type.
TYPE_BYTES = (0, 1, 1, 2, 4, 8, 1, 1, 2, 4, 8, 4, 8)
# Bounds a value. Where EXIF has no known end, it also bounds the distance from the directory.
VALUE_BYTES_MAX = 1024
NAME_BYTES_MAX = 64
NAME_CHARACTERS = f"{string.ascii_letters}{string.digits}:-_".encode()
PROPERTY = re.compile(rb"""(<([\w:-]++)(?:\s*/>|.*?</\2>))|[ \t\r\n]([\w:-]++\s*=\s*(?:"[^"]*"|'[^']*'))""", re.DOTALL)


class _Entry(NamedTuple):
    tag: int
    kind: int
    values: int
    # Meaningful if the values have more than 4 bytes.
    offset: int


class _Exif:
    """A TIFF header and directories: a count (2 bytes), entries, and a link (4). An unreadable directory raises `struct.error`."""

    def __init__(self, data: memoryview, length: int | None) -> None:
        self._order = "<" if data[0] == ord("I") else ">"
        self._data = data[:length]
        self._has_known_end = length is not None

    def top_entries(self) -> list[_Entry]:
        """The entries of the picture and of its thumbnail."""
        (first,) = self._unpack("I", 4)
        entries = self._entries(first)
        with suppress(struct.error):
            (second,) = self._unpack("I", first + 2 + len(entries) * ENTRY_BYTES)
            entries += self._entries(second)
        return entries

    def erase_gps(self, directory: int) -> bool:
        """Zeros are a valid empty directory."""
        try:
            entries = self._entries(directory)
        except struct.error:
            return False
        if not any(entry.tag in POSITION_TAGS for entry in entries):
            return True
        self._zero(directory, 2 + len(entries) * ENTRY_BYTES)
        erased = [self._erase_value(directory, entry) for entry in entries]
        return all(erased)

    def _erase_value(self, directory: int, entry: _Entry) -> bool:
        if entry.kind >= len(TYPE_BYTES):
            return False
        length = TYPE_BYTES[entry.kind] * entry.values
        if length <= 4:
            return True
        is_inside = self._has_known_end or abs(entry.offset - directory) <= VALUE_BYTES_MAX
        if not is_inside or length > VALUE_BYTES_MAX or not 8 <= entry.offset <= len(self._data) - length:
            return False
        self._zero(entry.offset, length)
        return True

    def _entries(self, directory: int) -> list[_Entry]:
        (count,) = self._unpack("H", directory)
        if count > ENTRIES_MAX:
            raise struct.error("too many entries")
        return [_Entry(*self._unpack("HHII", directory + 2 + index * ENTRY_BYTES)) for index in range(count)]

    def _unpack(self, fields: str, at: int) -> tuple[int, ...]:
        return struct.unpack_from(self._order + fields, self._data[at:])

    def _zero(self, at: int, length: int) -> None:
        self._data[at : at + length] = bytes(length)


def _stated_length(data: bytearray, at: int) -> int | None:
    """The length of EXIF, by the header of a JPEG's segment, or of a PNG's or WebP's chunk."""
    end = at - len(EXIF_PREFIX) if data.endswith(EXIF_PREFIX, 0, at) else at
    header = bytes(data[max(0, end - 8) : end])
    if header[-4:-2] == b"\xff\xe1":
        length = int.from_bytes(header[-2:]) - 2
    elif header[-8:-4] == b"EXIF":
        length = int.from_bytes(header[-4:], "little")
    elif header == b"eXIf":
        # The data ends with the chunk.
        length = len(data)
    else:
        return None
    return max(0, end + length - at)


def _erase_exif(data: bytearray, at: int) -> bool:
    stated = _stated_length(data, at)
    exif = _Exif(memoryview(data)[at:], stated)
    try:
        directories = [entry.offset for entry in exif.top_entries() if entry.tag == GPS_POINTER]
    except struct.error:
        # Without a header, the signature is there by chance.
        return stated is None and not data.endswith(EXIF_PREFIX, 0, at)
    return all(exif.erase_gps(directory) for directory in directories[:2])


def _erase_property(data: bytearray, at: int) -> bool:
    """Blanks ` prefix:name="value"` or `<prefix:name>value</prefix:name>`. Other XMP stays: it describes gain maps and panoramas."""
    earliest = max(0, at - NAME_BYTES_MAX)
    name = earliest + len(data[earliest:at].rstrip(NAME_CHARACTERS))
    if b":" not in data[name:at]:
        return True
    found = PROPERTY.match(data, name - 1, at + VALUE_BYTES_MAX)
    # The header of a JPEG's next segment can interrupt long XMP.
    if not found or 0xFF in found[0]:
        return False
    start, end = found.span(1 if found[1] else 3)
    data[start:end] = b" " * (end - start)
    return True


def _erase_box(data: bytearray, at: int) -> bool:
    """Frees the box in which Android stores a video's position: its length (4 bytes), type (4), text length (2), language (2), text."""
    if not 4 <= at <= len(data) - 6:
        return False
    length, text_length = struct.unpack_from(">I4xH", data, at - 4)
    if length == text_length + 12:
        if at + length - 4 > len(data):
            return False
        data[at : at + length - 4] = b"free" + bytes(length - 8)
    return True


# An eraser takes the position of its signature, and returns false if a location may remain. `None` marks what none can read.
ERASERS: dict[bytes, Callable[[bytearray, int], bool] | None] = {
    b"II*\0": _erase_exif,
    b"MM\0*": _erase_exif,
    b"Latitude": _erase_property,
    b"Longitude": _erase_property,
    # DJI's spelling.
    b"Longtitude": _erase_property,
    b"GPSAltitude": _erase_property,
    b"GPSCoordinates": _erase_property,
    b"\xa9xyz": _erase_box,
    # A video has further places for a location.
    b"\0\0\0lmvhd": None,
    b"\0\0\0xmvhd": None,
    # These are compressed, or encoded as text.
    b"Raw profile type exif": None,
    b"Raw profile type APP1": None,
    b"Raw profile type xmp": None,
    b"iTXtXML:com.adobe.xmp\0\x01": None,
    b"zTXtXML:com.adobe.xmp": None,
    b"rdf+xml\0deflate": None,
    b"GImage:Data": None,
    # A thermal camera's own records.
    b"FLIR\0\x01\0": None,
    # Coordinates in a caption or a keyword: Mapillary's, other JSON, and geotags.
    b"MAPLatitude": None,
    b'atitude":': None,
    b"geo:lat": None,
}
