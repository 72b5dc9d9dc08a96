"""The check that precedes every message, and blocks, reports and mutes."""

import os
import re
import sqlite3
from datetime import UTC, datetime, timedelta
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Body, Depends, HTTPException, Request
from fastapi.responses import JSONResponse
from market import ACCOUNTS, User, read_text, require_moderator, rooms
from roomkeeper import WebhookSecret, answer_check
from roomkeeper.types import CheckedMessage, Item

NOT_FOUND = "There is no such message."
OUTSIDE_PAYMENT = re.compile(r"wire transfer|gift card", re.IGNORECASE)

secret = WebhookSecret.from_file(os.environ.get("CHECK_SECRET", "check.secret"))
router = APIRouter()
# The routes that use it are async, so they share one thread.
database = sqlite3.connect(os.environ.get("DATABASE", "market.db"), isolation_level=None)
database.row_factory = sqlite3.Row
database.executescript("""
    CREATE TABLE IF NOT EXISTS reports (
        id INTEGER PRIMARY KEY, reporter TEXT, reason TEXT, room TEXT, message TEXT, author TEXT, evidence TEXT,
        UNIQUE (reporter, room, message, evidence)
    );
""")


@router.post("/hooks/check")
async def check_messages(request: Request) -> JSONResponse:
    check = secret.verify_check(await request.body(), request.headers)
    return JSONResponse(answer_check(check, [find_objection(each) for each in check["messages"]]))


def find_objection(message: CheckedMessage) -> str | None:
    data = message.get("data")
    text = "" if is_reaction(data) else read_text(data)
    # A stream could spread a forbidden phrase over several parts.
    if text is None or len(text) > 2000 or "stream" in message:
        return "Send a text of up to 2,000 characters."
    if OUTSIDE_PAYMENT.search(" ".join([text, *name_files(message)])):
        return "Please keep payments on the marketplace."
    return None


def is_reaction(data: object) -> bool:
    match data:
        case {"type": "react", "emoji": str(emoji), "isOn": bool(), **others} if not others:
            return len(emoji) <= 16 and not any(character.isalnum() for character in emoji)
    return False


def name_files(message: CheckedMessage | Item) -> list[str]:
    return [file["name"] for file in message.get("files", [])]


@router.get("/blocks")
async def list_blocks(user: User) -> list[str]:
    return await rooms.blocked(user)


@router.put("/blocks/{other}", status_code=204)
async def block(other: str, user: User) -> None:
    await rooms.block(user, require_other(user, other))


@router.delete("/blocks/{other}", status_code=204)
async def unblock(other: str, user: User) -> None:
    await rooms.unblock(user, require_other(user, other))


def require_other(user: str, other: str) -> str:
    if other not in ACCOUNTS or other == user:
        raise HTTPException(404, "There is no such other user.")
    return other


@router.post("/reports", status_code=204)
async def report(
    room: Annotated[str, Body(pattern=r"^dm:[A-Za-z0-9:]{1,125}$")],
    message: Annotated[UUID, Body()],
    reason: Annotated[str, Body(max_length=500)],
    user: User,
) -> None:
    # The backend's token reads every conversation, so it has to check the reporter's access itself.
    if not any(grant["user"] == user for grant in (await rooms.grants(room))["grants"]):
        raise HTTPException(404, NOT_FOUND)
    page = await rooms.page(room, id=message, direction="forward", limit=1)
    found = next((item for item in page["items"] if item["id"] == str(message) and "data" in item), None)
    if found is None:
        raise HTTPException(404, NOT_FOUND)
    # The copy comes from the room, so the reporter cannot forge it. It stays if the author deletes the message.
    evidence = " ".join([read_text(found["data"]) or "", *name_files(found)]).strip()
    database.execute(
        "INSERT OR IGNORE INTO reports (reporter, reason, room, message, author, evidence) VALUES (?, ?, ?, ?, ?, ?)",
        (user, reason, room, found["id"], found["from"], evidence),
    )


@router.get("/reports", dependencies=[Depends(require_moderator)])
async def list_reports() -> list[dict[str, Any]]:
    return [dict(row) for row in database.execute("SELECT * FROM reports ORDER BY id DESC LIMIT 100")]


@router.put("/reports/{id}/mute", status_code=204, dependencies=[Depends(require_moderator)])
async def mute_author(id: str, minutes: Annotated[int, Body(embed=True, ge=0, le=525_600)]) -> None:
    """Mutes the reported author in that conversation. The cluster ends the mute by itself; 0 minutes end it now."""
    row = database.execute("SELECT room, author FROM reports WHERE id = ?", (id,)).fetchone()
    if row is None:
        raise HTTPException(404, "There is no such report.")
    await rooms.restrict(row["room"], row["author"], datetime.now(UTC) + timedelta(minutes=minutes) if minutes else 0)
