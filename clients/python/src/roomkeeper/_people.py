"""Direct conversations, blocks, leaving and erasing. The Node.js package has the same rules."""

import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from . import types
from ._blocks import Blocks, Sign, actions_under_block, call_as, require_sign
from ._bursts import Burst
from ._call import Call
from ._direct import fetch_secret, hash_pair
from ._erasures import Erasures
from ._errors import RefusedError
from ._nodes import Nodes
from ._tokens import check_user
from ._wire import Request, omit_none

if TYPE_CHECKING:
    from ._client import AsyncClient

MEMBER_ACTIONS: list[types.Action] = ["publish", "subscribe", "history", "presence"]


def is_restricted(grant: types.Grant) -> bool:
    return grant.get("restricted_until", 0) > time.time() * 1000


def seniority(grant: types.Grant) -> tuple[bool, int]:
    """Members who may write come first, and among them those who see the most of the room's past."""
    return "publish" not in grant["actions"] or is_restricted(grant), grant["since"]


class People:
    def __init__(self, client: "AsyncClient", nodes: Nodes, sign: Sign | None) -> None:
        self._client = client
        self.nodes = nodes
        self.sign = sign
        self.blocks = Blocks(nodes, sign)

    async def direct(self, user: str, other: str, prefix: str, meta: Mapping[str, object]) -> str:
        check_user(user)
        check_user(other)
        room = prefix + hash_pair(await fetch_secret(self.nodes), user, other)
        partners = {user: other, other: user}
        actions = {
            member: actions_under_block(MEMBER_ACTIONS, is_blocked=await self.blocks.has(partner, member))
            for member, partner in partners.items()
        }
        members: list[types.NewMember] = [{"user": member, "actions": actions[member]} for member in partners]
        description = omit_none({"direct": True, "opener": None if user == other else user}) | dict(meta)
        created = await self._client.create(room, members=members, meta=description, receipts=True, if_missing=True)
        if created.get("existed"):
            await self._reopen(room, user)
            if user in await self.grants_of(room):
                return room
            await self._client.grant(room, user, actions[user])
        if self.sign is not None:
            # A concurrent block has not seen the new grants.
            for member, grant in (await self.grants_of(room)).items():
                if member in partners:
                    await self._apply_block(room, member, grant["actions"], partners[member])
        return room

    async def set_block(self, user: str, other: str, *, is_blocked: bool) -> None:
        check_user(other)
        if user == other:
            raise ValueError("other: users cannot block themselves")
        await self.blocks.write(user, other, is_blocked=is_blocked)
        pair = hash_pair(await fetch_secret(self.nodes), user, other)
        for room, actions in (await self._rooms_of(other)).items():
            if room.endswith(pair):
                await self._apply_block(room, other, actions, user)

    async def notifications_of(self, event: types.WebhookEvent, delay: float) -> list[types.Notification]:
        if not delay > 0:
            raise ValueError("delay: expected a positive number of seconds")
        if event["type"] != "room.unread":
            return []
        messages = {message["offset"]: message for message in event["data"]["messages"]}
        wanted = []
        for recipient in event["data"]["users"]:
            if (message := messages.get(recipient["offset"])) is None:
                continue
            notification: types.Notification = {**recipient, "message": message}
            blocked = await self.blocks.read(recipient["user"]) if self.sign else []
            if message["from"] not in blocked:
                wanted.append(notification)
            elif substitute := await Burst(self.nodes, self.sign, event["data"], notification).find_substitute(blocked, delay):
                wanted.append(substitute)
        return wanted

    async def leave(self, room: str, user: str) -> None:
        # Without a user, the node would revoke the backend's own grant.
        check_user(user)
        await self._hand_over(room, user, partial(self._client.revoke, room, user))

    async def _hand_over(self, room: str, user: str, resign: Callable[[], Awaitable[object]], erasures: Erasures | None = None) -> None:
        """The room refuses `resign` to its last manager. They get a successor first, or the room is deleted if there is none."""
        try:
            await resign()
        except RefusedError as error:
            if error.code != "conflict":
                raise
        else:
            return
        others = [grant for grant in (await self.grants_of(room)).values() if grant["user"] != user]
        if await self.appoint_successor(room, others, erasures):
            await resign()
        else:
            await self._client.delete(room)

    async def appoint_successor(self, room: str, candidates: Iterable[types.Grant], erasures: Erasures | None = None) -> bool:
        """Returns false if no candidate is eligible."""
        for candidate in sorted(candidates, key=seniority):
            if erasures is None or await erasures.state_of(candidate["user"]) != "running":
                await self._client.grant(room, candidate["user"], [*{*candidate["actions"], "manage"}])
                return True
        return False

    async def erase(self, user: str, admin_urls: str | Sequence[str]) -> None:
        admin = self.nodes.admin_ports(admin_urls)
        token = require_sign(self.sign)(await self.nodes.own_user(), role="admin")
        # A wrong address must fail before anything has changed.
        await Call(admin, Request("GET", ["upgrade"], token=token)).run()
        erasures = Erasures(admin, token)
        await erasures.wait_for(user)
        for room, actions in (await self._rooms_to_erase(user, erasures)).items():
            meta = await self.meta_of(room)
            if meta.get("direct") is True:
                await self._client.describe(room, meta=_without_marks(meta) | {"erased": user})
            elif "manage" in actions:
                # The user stays a member, because only the rooms where the erasure removes something learn of it.
                await self._hand_over(room, user, partial(self._client.grant, room, user, ["subscribe"]), erasures)
        await erasures.begin(user)

    async def meta_of(self, room: str) -> dict[str, Any]:
        return (await self._client.room(room)).get("meta", {})

    async def grants_of(self, room: str) -> dict[str, types.Grant]:
        grants: dict[str, types.Grant] = {}
        after = None
        while True:
            page = await self._client.grants(room, after=after, limit=1000)
            grants |= {grant["user"]: grant for grant in page["grants"]}
            if (after := page.get("next")) is None:
                return grants

    async def _rooms_of(self, user: str) -> dict[str, list[types.Action]]:
        rooms: dict[str, list[types.Action]] = {}
        after = None
        while True:
            page = await call_as(self.nodes, self.sign, user, Request("GET", ["rooms"], {"granted": True, "limit": 1000, "after": after}))
            rooms |= {room["room"]: room.get("actions", []) for room in page["rooms"]}
            if (after := page.get("next")) is None:
                return rooms

    async def _rooms_to_erase(self, user: str, erasures: Erasures) -> dict[str, list[types.Action]]:
        """An earlier `erase` may have revoked the token that lists the rooms. It did so only after it had handed them over."""
        try:
            return await self._rooms_of(user)
        except RefusedError as error:
            if error.code != "unauthorized" or await erasures.state_of(user) == "none":
                raise
            return {}

    async def _apply_block(self, room: str, user: str, actions: list[types.Action], partner: str) -> None:
        """Makes a grant follow the partner's list. It reads the list again after a change, because another call may have crossed it."""
        while (wanted := actions_under_block(actions, is_blocked=await self.blocks.has(partner, user))) != actions:
            await self._client.grant(room, user, wanted)
            actions = wanted

    async def _reopen(self, room: str, user: str) -> None:
        """Shows a direct conversation to a user who did not open it first, or whose name was erased and is in use again."""
        try:
            meta = await self.meta_of(room)
        except RefusedError as error:
            # A token with only `create` and `manage` may open conversations, but not read them.
            if error.code != "forbidden":
                raise
            return
        if meta.get("opener", user) != user or meta.get("erased") == user:
            await self._client.describe(room, meta=_without_marks(meta))


def _without_marks(meta: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in meta.items() if name not in ("opener", "erased")}
