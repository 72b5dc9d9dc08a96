"""Messages before they are published."""

import base64
import secrets
import time
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any
from uuid import UUID

from ._file import NewFile
from ._wire import encode_list
from .types import Attachment, Mentions, StreamRole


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
    mentions: Mentions | None = None
    thread: bool = False
    files: Sequence[NewFile | Attachment] | None = None


def _encode_mentions(mentions: Mentions | None) -> dict[str, Any] | None:
    if mentions is None:
        return None
    # A typo must not leave a user without a notification.
    if not isinstance(mentions, Mapping) or not mentions.keys() <= {"users", "all"}:
        raise TypeError('mentions: expected {"users": ["bob"]} or {"all": True}')
    fields = {"users": encode_list("mentions.users", mentions.get("users")), "all": mentions.get("all")}
    return {name: value for name, value in fields.items() if value} or None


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
        "mentions": _encode_mentions(message.mentions),
        "thread": message.thread or None,
    }
    return {name: value for name, value in fields.items() if value is not None} | encode_data(message.data)
