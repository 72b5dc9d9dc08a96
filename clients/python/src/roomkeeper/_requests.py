"""Answers what a user's page asks of the backend. Nothing in a request is trusted."""

import re
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NoReturn, get_args
from uuid import UUID, uuid4, uuid5

from . import types
from ._errors import RefusedError
from ._people import People
from ._tokens import check_user
from ._wire import Request

if TYPE_CHECKING:
    from ._client import AsyncClient

# `create` takes 100 members, including the creator.
INVITED_MAX = 99
TITLE_LENGTH_MAX = 200
REASON_LENGTH_MAX = 2000
OTHER_USER = "You are signed out, because another user has signed in."

MayContact = Callable[[str, str], bool | Awaitable[bool]]
OnReport = Callable[[types.Report], object]


@dataclass(frozen=True)
class Policy:
    may_contact: MayContact | None
    on_report: OnReport | None
    prefix: str


class _ContactRefusedError(RefusedError):
    """The policy and a block have the same refusal, so that it does not reveal the block."""

    def __init__(self, user: str) -> None:
        super().__init__({"code": "forbidden", "message": f"you may not contact {user}", "user": user})


def _refuse(code: str, message: str) -> NoReturn:
    raise RefusedError({"code": code, "message": message})


class UserRequest:
    def __init__(self, client: "AsyncClient", people: People, user: str, request: object, policy: Policy) -> None:
        check_user(user)
        self._client = client
        self._people = people
        self._user = user
        self._fields = request if isinstance(request, dict) else {}
        self._policy = policy

    async def answer(self) -> types.Answer:
        # Tabs share the site's cookie, so a page can outlast its user's sign-in.
        if self._fields.get("from") not in (None, self._user):
            return {"error": {"code": "unauthorized", "message": OTHER_USER}}
        try:
            return await self._run()
        except _ContactRefusedError as error:
            return {"error": dict(error.details)}
        except RefusedError as error:
            # A wrong key is no answer to the user, and belongs in the backend's log.
            if error.code == "unauthorized":
                raise
            return {"error": {"code": error.code, "message": error.details["message"]}}

    async def _run(self) -> types.Answer:
        match self._fields.get("type"):
            case "open":
                return {"room": await self._open()}
            case "create":
                return {"room": await self._create()}
            case "invite":
                await self._invite()
            case "leave":
                await self._client.leave(self._room(), self._user)
            case "block":
                await self._client.block(self._user, self._other(self._fields.get("user")))
            case "unblock":
                await self._client.unblock(self._user, self._other(self._fields.get("user")))
            case "report":
                await self._report()
            case _:
                _refuse("bad_request", "type: expected open, create, invite, leave, block, unblock or report")
        return {}

    async def _open(self) -> str:
        other = self._other(self._fields.get("user"))
        await self._require_active_user()
        if not await self._may_contact(other):
            raise _ContactRefusedError(other)
        return await self._client.direct(self._user, other, prefix=f"{self._policy.prefix}dm:")

    async def _create(self) -> str:
        title = self._text("title", TITLE_LENGTH_MAX)
        # A repeated request names the same room, and no other user's request does. The Node.js package derives the same name.
        room = f"{self._policy.prefix}group:{uuid5(self._id(), self._user)}"
        creator: types.NewMember = {"user": self._user, "actions": list(get_args(types.Action))}
        members: list[str | types.NewMember] = [creator, *await self._invited()]
        await self._client.create(room, members=members, by=self._user, meta={"title": title}, receipts=True, if_missing=True)
        return room

    async def _invite(self) -> None:
        room = self._room()
        grants = await self._grants_of(room)
        own = grants.get(self._user)
        if own is None or "manage" not in own["actions"] or own.get("restricted_until", 0) > time.time() * 1000:
            _refuse("forbidden", "only a manager may invite")
        if (await self._client.room(room)).get("meta", {}).get("direct") is True:
            _refuse("forbidden", "a direct conversation takes no further members")
        for other in await self._invited():
            if other not in grants:
                # The backend's grant would otherwise show more of the past than the manager may see.
                await self._client.grant(room, other, since="now", by=self._user)

    async def _grants_of(self, room: str) -> dict[str, types.Grant]:
        grants: dict[str, types.Grant] = {}
        after = None
        while True:
            page = await self._client.grants(room, after=after, limit=1000)
            grants |= {grant["user"]: grant for grant in page["grants"]}
            if (after := page.get("next")) is None:
                return grants

    async def _report(self) -> None:
        on_report = self._policy.on_report
        if on_report is None:
            _refuse("forbidden", "this site takes no reports")
        room = self._room()
        reason = self._text("reason", REASON_LENGTH_MAX)
        id = self._text("message", 36).lower()
        await self._require_active_user()
        request = Request("GET", ["rooms", room, "messages"], {"current": True, "id": id, "limit": 1})
        page = await self._people.read_as(self._user, room, request)
        message = next((item for item in page["items"] if item["id"] == id), None)
        if message is None:
            _refuse("bad_request", "message: expected the id of a message")
        await self._people.nodes.io.resolve(on_report({"reporter": self._user, "room": room, "message": message, "reason": reason}))

    async def _invited(self) -> list[str]:
        """The users whom the request adds to a group.

        The cluster refuses a blocked invitation too, but only after the earlier ones have taken effect, and that difference from the
        policy's refusal would reveal the block.
        """
        users = self._fields.get("users")
        if not isinstance(users, list) or not 1 <= len(users) <= INVITED_MAX:
            _refuse("bad_request", f"users: expected 1 to {INVITED_MAX} ids")
        others = list(dict.fromkeys(map(self._other, users)))
        await self._require_active_user()
        for other in others:
            if not await self._may_contact(other) or self._user in await self._client.blocked(other):
                raise _ContactRefusedError(other)
        return others

    async def _require_active_user(self) -> None:
        """The site's own sign-in can outlast a lock-out at the cluster."""
        if (await self._people.standing_of(self._user))["locked_out"]:
            _refuse("forbidden", "your account is locked")

    async def _may_contact(self, other: str) -> bool:
        may_contact = self._policy.may_contact
        return may_contact is not None and bool(await self._people.nodes.io.resolve(may_contact(self._user, other)))

    def _id(self) -> UUID:
        if "id" not in self._fields:
            return uuid4()
        try:
            return UUID(self._text("id", 36))
        except ValueError:
            _refuse("bad_request", "id: expected a UUID")

    def _other(self, id: object) -> str:
        if not isinstance(id, str) or id == self._user:
            _refuse("bad_request", "user: expected the id of another user")
        try:
            check_user(id)
        except ValueError as error:
            _refuse("bad_request", str(error))
        return id

    def _room(self) -> str:
        room = self._text("room", 128)
        # The backend's token also opens its own rooms, whose names begin with `~`.
        if not re.fullmatch(r"(?!~|\.\.?$)[\w.~:-]+", room, re.ASCII):
            _refuse("bad_request", "room: expected the name of a conversation")
        return room

    def _text(self, name: str, length_max: int) -> str:
        value = self._fields.get(name)
        # A lone surrogate has no UTF-8.
        if not isinstance(value, str) or len(value) > length_max or re.search("[\ud800-\udfff]", value):
            _refuse("bad_request", f"{name}: expected a text of at most {length_max} characters")
        return value.strip()
