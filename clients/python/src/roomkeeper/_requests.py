"""Answers what a user's page asks of the backend. Nothing in a request is trusted."""

import re
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, NoReturn, get_args
from uuid import uuid4

from . import types
from ._blocks import call_as
from ._errors import RefusedError
from ._people import People, is_restricted
from ._tokens import check_user
from ._wire import Request

if TYPE_CHECKING:
    from ._client import AsyncClient

# `create` takes 100 members, including the creator.
INVITED_MAX = 99
# A room's log begins with the grants of its first members.
FIRST_GRANTS_MAX = 100
TITLE_LENGTH_MAX = 200
REASON_LENGTH_MAX = 2000
OTHER_USER = "You are signed out, because another user has signed in."

MayContact = Callable[[str, str], bool | Awaitable[bool]]
OnReport = Callable[[types.Report], object]


def _refuse(code: str, message: str) -> NoReturn:
    raise RefusedError({"code": code, "message": message})


class UserRequest:
    def __init__(
        self, client: "AsyncClient", people: People, user: str, request: object, may_contact: MayContact | None, on_report: OnReport | None
    ) -> None:
        check_user(user)
        self._client = client
        self._people = people
        self._user = user
        self._fields = request if isinstance(request, dict) else {}
        self._may_contact = may_contact
        self._on_report = on_report

    async def answer(self) -> types.Answer:
        # Tabs share the site's cookie, so a page can outlast its user's sign-in.
        if self._fields.get("from") not in (None, self._user):
            return {"error": {"code": "unauthorized", "message": OTHER_USER}}
        try:
            return await self._run()
        except RefusedError as error:
            # A wrong key is no answer to the user, and belongs in the backend's log.
            if error.code == "unauthorized":
                raise
            return {"error": {"code": error.code, "message": error.details["message"]}}

    async def _run(self) -> types.Answer:
        match self._fields.get("type"):
            case "open":
                other = self._other(self._fields.get("user"))
                await self._require_contact(other)
                return {"room": await self._client.direct(self._user, other)}
            case "create":
                return {"room": await self._create()}
            case "invite":
                await self._invite()
            case "leave":
                await self._client.leave(self._room(), self._user)
            case "appoint":
                await self._appoint()
            case "block":
                await self._client.block(self._user, self._other(self._fields.get("user")))
            case "unblock":
                await self._client.unblock(self._user, self._other(self._fields.get("user")))
            case "report":
                await self._report()
            case _:
                _refuse("bad_request", "type: expected open, create, invite, leave, appoint, block, unblock or report")
        return {}

    async def _create(self) -> str:
        title = self._text("title", TITLE_LENGTH_MAX)
        creator: types.NewMember = {"user": self._user, "actions": list(get_args(types.Action))}
        room = f"group:{uuid4()}"
        await self._client.create(room, members=[creator, *await self._invited()], meta={"title": title}, receipts=True, if_missing=True)
        return room

    async def _invite(self) -> None:
        room = self._room()
        grants = await self._people.grants_of(room)
        own = grants.get(self._user)
        if own is None or "manage" not in own["actions"] or is_restricted(own):
            _refuse("forbidden", "only a manager may invite")
        if (await self._people.meta_of(room)).get("direct") is True:
            _refuse("forbidden", "a direct conversation takes no further members")
        for other in await self._invited():
            if other not in grants:
                # The backend's grant would otherwise show more of the past than the manager may see.
                await self._client.grant(room, other, since="now")

    async def _appoint(self) -> None:
        """Only an erasure can take a room's last manager away. A room that began without one is meant to have none."""
        room = self._room()
        grants = await self._people.grants_of(room)
        if self._user not in grants:
            _refuse("forbidden", "only a member may ask for a manager")
        if any("manage" in grant["actions"] for grant in grants.values()):
            return
        history = await self._client.history(room, start="beginning", limit=FIRST_GRANTS_MAX)
        had_manager = any(item.get("kind") == "grant" and "manage" in item["actions"] for item in history["items"])
        if had_manager and (await self._people.meta_of(room)).get("direct") is not True:
            await self._people.appoint_successor(room, grants.values())

    async def _report(self) -> None:
        if self._on_report is None:
            _refuse("forbidden", "this site takes no reports")
        room = self._room()
        reason = self._text("reason", REASON_LENGTH_MAX)
        id = self._text("message", 36).lower()
        request = Request("GET", ["rooms", room, "messages"], {"current": True, "id": id, "limit": 1})
        page = await call_as(self._people.nodes, self._people.sign, self._user, request)
        message = next((item for item in page["items"] if item["id"] == id), None)
        if message is None:
            _refuse("bad_request", "message: expected the id of a message")
        await self._people.nodes.io.resolve(self._on_report({"reporter": self._user, "room": room, "message": message, "reason": reason}))

    async def _invited(self) -> list[str]:
        """The users whom the request adds to a group. A refusal does not reveal whether a block is its cause."""
        users = self._fields.get("users")
        if not isinstance(users, list) or not 1 <= len(users) <= INVITED_MAX:
            _refuse("bad_request", f"users: expected 1 to {INVITED_MAX} ids")
        others = list(dict.fromkeys(map(self._other, users)))
        for other in others:
            await self._require_contact(other)
            if self._user in await self._client.blocked(other):
                _refuse("forbidden", f"you may not contact {other}")
        return others

    async def _require_contact(self, other: str) -> None:
        if self._may_contact is None or not await self._people.nodes.io.resolve(self._may_contact(self._user, other)):
            _refuse("forbidden", f"you may not contact {other}")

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
