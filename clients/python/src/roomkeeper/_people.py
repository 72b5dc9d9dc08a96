"""The cluster's routes about users: direct conversations, blocks, leaving and erasing."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, NotRequired, TypedDict, cast

from ._call import Call
from ._erasures import begin_erasure
from ._nodes import Nodes
from ._tokens import check_user
from ._wire import Request, encode_fields

# `SigningKey.sign`, or a `functools.partial` of it with an issuer or an audience.
Sign = Callable[..., str]
TOKEN_SECONDS = 600


class Standing(TypedDict):
    blocked: list[str]
    locked_out: bool
    valid_from: NotRequired[int]


class People:
    """With `sign`, each call gets a token with the rights that it needs. Without it, the client's own token must have them."""

    def __init__(self, nodes: Nodes, sign: Sign | None) -> None:
        self.nodes = nodes
        self._sign = sign

    async def direct(self, user: str, other: str, prefix: str, meta: Mapping[str, object] | None) -> str:
        check_user(user)
        check_user(other)
        body = encode_fields(user=user, other=other, prefix=prefix, meta=None if meta is None else dict(meta))
        return str(await Call(self.nodes, Request("POST", ["direct"], body=body, is_idempotent=True).returning("room")).run())

    async def standing_of(self, user: str) -> Standing:
        check_user(user)
        return cast(Standing, await self._call_as_manager(Request("GET", ["users", user])))

    async def set_block(self, user: str, other: str, *, is_blocked: bool) -> None:
        check_user(user)
        check_user(other)
        await self._call_as_manager(Request("PUT" if is_blocked else "DELETE", ["users", user, "blocks", other], is_idempotent=True))

    async def leave(self, room: str, user: str) -> None:
        check_user(user)
        await Call(self.nodes, Request("DELETE", ["users", user, "rooms", room], is_idempotent=True)).run()

    async def erase(self, user: str, admin_urls: str | Sequence[str]) -> None:
        check_user(user)
        token = self._sign(await self.nodes.own_user(), role="admin") if self._sign else None
        await begin_erasure(self.nodes.admin_ports(admin_urls), user, token)

    async def read_as(self, user: str, room: str, request: Request) -> Any:
        """The node then applies the user's grant."""
        if self._sign is None:
            raise TypeError("sign: this call acts as a user, so create the client with sign=key.sign")
        return await Call(self.nodes, replace(request, token=self._sign(user, {room: ["history"]}, ttl=TOKEN_SECONDS))).run()

    async def _call_as_manager(self, request: Request) -> Any:
        token = self._sign(await self.nodes.own_user(), {"*": ["manage"]}, ttl=TOKEN_SECONDS) if self._sign else None
        return await Call(self.nodes, replace(request, token=token)).run()
