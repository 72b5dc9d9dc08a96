"""Messages before they are published."""

import base64
import secrets
import time
from dataclasses import KW_ONLY, dataclass, field
from typing import Any
from uuid import UUID

from .types import StreamRole


def choose_id(given: str | UUID | None = None) -> str:
    """Returns the given id as text, or a new UUIDv7 (RFC 9562, section 5.7)."""
    if given is not None:
        return str(given)
    milliseconds = time.time_ns() // 1_000_000
    return str(UUID(int=milliseconds << 80 | 7 << 76 | secrets.randbits(12) << 64 | 2 << 62 | secrets.randbits(62)))


def encode_data(data: object) -> dict[str, Any]:
    if isinstance(data, bytes | bytearray | memoryview):
        return {"data_b64": base64.b64encode(data).decode()}
    return {"data": data}


@dataclass(frozen=True)
class Message:
    """A JSON value or bytes. The id is fixed at construction, so publishing the same object twice stores it once."""

    data: object
    _: KW_ONLY
    id: str | UUID = field(default_factory=choose_id)
    ref: str | UUID | None = None
    unread: bool | None = None
    stream: StreamRole | None = None
    part_index: int | None = None
    sent: int | None = None


def encode_message(message: Message) -> dict[str, Any]:
    if not isinstance(message, Message):
        raise TypeError("messages: expected roomkeeper.Message objects")
    ref = None if message.ref is None else str(message.ref)
    fields = {
        "id": str(message.id),
        "ref": ref,
        "unread": message.unread,
        "stream": message.stream,
        "part_index": message.part_index,
        "sent": message.sent,
    }
    return {name: value for name, value in fields.items() if value is not None} | encode_data(message.data)
