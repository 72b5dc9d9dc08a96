"""A notification covers a whole burst, and shows one of its messages.

If the user has blocked that message's sender, another message of the burst must take its place. The Node.js package has the same rule.
"""

from collections.abc import Sequence
from typing import Any, Literal, cast

from . import types
from ._blocks import Sign, require_sign
from ._call import Call
from ._errors import RefusedError
from ._nodes import Nodes
from ._wire import Request

# A message waits for up to two delays.
DELAYS_PER_BURST = 2
CONTENT_FIELDS = ("data", "data_b64", "files", "parts")
PLAIN_FIELDS = ("id", "offset", "from", "time", "ref", "thread")


class Burst:
    """Reads as the recipient, so the node applies their grant."""

    def __init__(self, nodes: Nodes, sign: Sign | None, event: types.RoomUnread, notification: types.Notification) -> None:
        self._nodes = nodes
        self._event = event
        self._notification = notification
        self._user = notification["user"]
        self._token = require_sign(sign)(self._user, {event["room"]: ["subscribe", "history"]}, ttl=600)

    async def find_substitute(self, blocked: Sequence[str], delay: float) -> types.Notification | None:
        """Returns the newest unread message that notifies the user. A mention or a reply goes first."""
        try:
            return await self._search({self._user, *blocked}, round(DELAYS_PER_BURST * delay * 1000))
        except RefusedError as error:
            if error.code not in ("not_found", "forbidden"):
                raise
            return None

    async def _search(self, ignored: set[str], burst_ms: int) -> types.Notification | None:
        summary = (await self._get(["views", "~cluster:summary"], {}))["value"]
        level = summary.get("notify", {}).get("level", "default")
        if level == "default":
            level = summary.get("default_level", "all")
        if summary["life"] != self._event["life"] or level == "none":
            return None
        time = self._notification["message"]["time"]
        items = (await self._get(["messages"], {"current": True, "time": max(0, time - burst_ms), "limit": 1000}))["items"]
        found = None
        for item in reversed(items):
            is_complete = not item.get("redacted") and item.get("progress", "ended") == "ended"
            is_wanted = item["from"] not in ignored and item.get("unread", True)
            if not is_complete or not is_wanted or item["time"] > time + burst_ms or not _is_unread(item, items, summary):
                continue
            reason = await self._reason_for(item, summary)
            if reason != "message":
                return self._substitute(item, reason)
            if level == "all" and found is None:
                found = self._substitute(item, reason)
        return found

    async def _reason_for(self, item: types.PageItem, summary: types.Summary) -> Literal["mention", "reply", "message"]:
        mentions = item.get("mentions", {})
        if mentions.get("all") or self._user in mentions.get("users", []):
            return "mention"
        if item.get("thread"):
            return "reply"
        if "ref" not in item or not summary.get("replies"):
            return "message"
        try:
            page = await self._get(["messages"], {"current": True, "id": item["ref"], "limit": 1})
        except RefusedError as error:
            if error.code not in ("not_found", "trimmed"):
                raise
            return "message"
        return "reply" if any(original["from"] == self._user for original in page["items"]) else "message"

    def _substitute(self, item: types.PageItem, reason: Literal["mention", "reply", "message"]) -> types.Notification:
        # The webhook may leave content out.
        if not any(name in self._notification["message"] for name in CONTENT_FIELDS):
            item = cast(types.PageItem, {name: value for name, value in item.items() if name in PLAIN_FIELDS})
        return {**self._notification, "reason": reason, "offset": item["offset"], "message": item}

    async def _get(self, path: list[str], query: dict[str, Any]) -> Any:
        return await Call(self._nodes, Request("GET", ["rooms", self._event["room"], *path], query, token=self._token)).run()


def _is_unread(item: types.PageItem, items: Sequence[types.PageItem], summary: types.Summary) -> bool:
    if not item.get("thread"):
        return item["offset"] > max(summary["committed"], summary.get("read", 0))
    later = sum(other.get("ref") == item["ref"] and other["offset"] > item["offset"] for other in items)
    return any(thread["root"] == item["ref"] and later < thread["unread"] for thread in summary.get("threads", []))
