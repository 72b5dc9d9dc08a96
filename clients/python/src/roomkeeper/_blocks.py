"""A user's blocks are the only message of their own room `~USER:blocks`, which their devices read too.

Stored rooms, the client and the Node.js package depend on its format, and on that of the grants: see docs/messenger.md.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from ._call import Call
from ._direct import own_room
from ._errors import RefusedError
from ._message import choose_id
from ._nodes import Nodes
from ._wire import Request, encode_fields
from .types import Action

NAME_BYTES_MAX = 128
ATTEMPTS_MAX = 20

# `SigningKey.sign`, or a `functools.partial` of it with an issuer or an audience.
Sign = Callable[..., str]


def require_sign(sign: Sign | None) -> Sign:
    if sign is None:
        raise TypeError("sign: this call acts as a user, so create the client with sign=key.sign")
    return sign


async def call_as(nodes: Nodes, sign: Sign | None, user: str, request: Request) -> Any:
    """Only a user's own token opens their own rooms, and lists their conversations."""
    token = require_sign(sign)(user, {"*": ["history"]}, ttl=600)
    return await Call(nodes, replace(request, token=token)).run()


def actions_under_block(actions: Sequence[Action], *, is_blocked: bool) -> list[Action]:
    """A block exchanges `publish` for `create`, which allows nothing in a room that exists.

    That mark tells it apart from a grant that a moderator has made read-only. Restrictions stay free for moderators too.
    """
    is_changed = "publish" in actions if is_blocked else "create" in actions and "publish" not in actions
    if not is_changed:
        return list(actions)
    # A manager could undo the block.
    kept: list[Action] = [action for action in actions if action not in ("publish", "create", "manage")]
    return [*kept, "create" if is_blocked else "publish"]


class Blocks:
    def __init__(self, nodes: Nodes, sign: Sign | None) -> None:
        self._nodes = nodes
        self._sign = sign

    async def has(self, user: str, other: str) -> bool:
        """A client without `sign` can neither write nor read blocks."""
        return self._sign is not None and other in await self.read(user)

    async def read(self, user: str) -> list[str]:
        users, _ = await self._read(user)
        return users

    async def write(self, user: str, other: str, *, is_blocked: bool) -> None:
        """Replaces the list only if nobody else has, so that concurrent calls lose no block."""
        path = ["rooms", own_room(user, "blocks")]
        await self._call(user, Request("PUT", path, body=encode_fields(if_missing=True), is_idempotent=True))
        # A device that joins the room creates it without a limit.
        await self._call(user, Request("PATCH", path, body=encode_fields(options={"retain_messages": 1}), is_idempotent=True))
        for _ in range(ATTEMPTS_MAX):
            users, next_offset = await self._read(user)
            if (other in users) == is_blocked:
                return
            changed = [*users, other] if is_blocked else [each for each in users if each != other]
            body = encode_fields(messages=[{"id": choose_id(None), "data": {"users": changed}, "unread": False}], expect=next_offset)
            try:
                await self._call(user, Request("POST", [*path, "messages"], body=body, is_idempotent=True))
            except RefusedError as error:
                if error.code != "conflict":
                    raise
            else:
                return
        raise RefusedError({"code": "conflict", "message": f"other calls keep changing the blocks of {user}: try again"})

    async def _read(self, user: str) -> tuple[list[str], int]:
        """Reads the user's blocks, and the offset that the next list must get."""
        room = own_room(user, "blocks")
        if len(room.encode()) > NAME_BYTES_MAX:
            return [], 1
        try:
            history = await self._call(user, Request("GET", ["rooms", room, "messages"], {"last": 1}))
        except RefusedError as error:
            if error.code != "not_found":
                raise
            return [], 1
        # The user can write anything there.
        match history["items"]:
            case [{"data": {"users": list(users)}}]:
                return [each for each in users if isinstance(each, str)], history["next"]
            case _:
                return [], history["next"]

    async def _call(self, user: str, request: Request) -> Any:
        return await call_as(self._nodes, self._sign, user, request)
