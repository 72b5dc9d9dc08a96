"""A program against what ef52f7c added to the Python package.

Usage: program.py URL TOKEN_KEY_FILE [CA_FILE]
"""

import asyncio
import base64
import hmac
import io
import json
import sys
import tempfile
import time
import uuid
from datetime import UTC, datetime
from pathlib import Path

from roomkeeper import (
    AsyncClient,
    AsyncDownload,
    AsyncSearch,
    Client,
    Download,
    File,
    RefusedError,
    Search,
    SigningKey,
    WebhookError,
    WebhookSecret,
    answer_check,
    types,
)

URL = sys.argv[1]
KEY = SigningKey.from_file(sys.argv[2])
CA = sys.argv[3] if len(sys.argv) > 3 else None
ROOM = f"python-{uuid.uuid4()}"
MEMBER: list[types.Action] = ["publish", "subscribe", "history"]
BACKEND_TOKEN = KEY.sign("shop", {ROOM: [*MEMBER, "create", "manage"]})
ANN_TOKEN = KEY.sign("ann", {ROOM: MEMBER})
YEAR_2100 = 4_102_444_800_000


def use_conversation(backend: Client, ann: Client) -> None:
    for existed in (False, True):
        created = backend.create(ROOM, members=["ann", {"user": "bob", "actions": MEMBER}], meta={"title": "Tea"}, if_missing=True)
        assert created.get("existed", False) == existed
    backend.describe(ROOM, meta={"title": "Green tea"}, receipts=True)
    [question] = ann.publish(ROOM, "in stock?", mentions={"users": ["bob"]})["ids"]
    [reply] = backend.publish(ROOM, "yes", ref=question, thread=True)["offsets"]
    ann.publish(ROOM, "+1", ref=question, unread=False)

    summary: types.Summary = backend.summary(ROOM, user="bob")
    assert (summary["meta"], summary["members"], summary["mentions"]) == ({"title": "Green tea"}, ["ann", "bob"], 1)
    while (badges := backend.unread(["bob"], prefix=ROOM)).get("incomplete"):
        time.sleep(0.1)
    assert badges["users"]["bob"]["mentions"] == 1
    assert backend.notify(ROOM, "mentions", muted_until=YEAR_2100, user="bob")["muted_until"] == YEAR_2100
    backend.mark_read(ROOM, reply, user="bob")
    assert ann.summary(ROOM, seen=True)["seen"]["bob"] == reply

    [root] = ann.page(ROOM, only="roots", threads=True)["items"]
    assert (root["unread_replies"], root["reaction_totals"][0]["users"]) == (1, 1)
    ann.mark_read(ROOM, reply, thread=question)
    assert not ann.page(ROOM, only="roots", threads=True)["items"][0].get("unread_replies")

    [stream] = ann.publish(ROOM, "stream", stream="open")["ids"]
    ann.publish(ROOM, "end", ref=stream, stream="end", part_index=0)
    with ann.follow(ROOM, start=reply) as follower:
        assert next(follower)["thread"]
        assert follower.lineage


def use_files(ann: Client, folder: Path) -> None:
    (folder / "invoice.txt").write_text("Tea: 3.50")
    uploaded: types.Attachment = ann.upload(ROOM, folder / "invoice.txt")
    picture = File(b"\xff\x00large", "cup.png", type="image/png", width=8, height=6, thumbnail=b"small")
    ann.publish(ROOM, {"note": "your order"}, files=[uploaded, picture])

    search: Search = ann.search("order", room=ROOM, fields=["/note"], has="file")
    [hit] = search
    assert (hit["room"], hit["snippet"][1], search.next, search.incomplete) == (ROOM, "order", None, False)
    invoice, cup = hit["message"]["files"]
    assert (invoice["type"], cup["width"]) == ("text/plain", 8)
    assert ann.download(ROOM, invoice["id"], folder / "copy.txt") == 9
    assert (folder / "copy.txt").read_text() == "Tea: 3.50"
    thumbnail = io.BytesIO()
    ann.download(ROOM, cup["thumbnail"], thumbnail)
    assert thumbnail.getvalue() == b"small"
    download: Download = ann.iter_file(ROOM, cup["id"], start=2)
    with download as chunks:
        assert (b"".join(chunks), chunks.position, chunks.size) == (b"large", 7, 7)
    assert "ticket=" in ann.links(ROOM, [cup["id"]], token=ANN_TOKEN)["links"][cup["id"]]


def use_restriction(backend: Client, ann: Client) -> None:
    backend.restrict(ROOM, "ann", datetime(2100, 1, 1, tzinfo=UTC))
    assert ann.summary(ROOM)["restricted_until"] == YEAR_2100
    try:
        ann.publish(ROOM, "hello?")
    except RefusedError as error:
        assert (error.code, error.reason) == ("forbidden", None)
    else:
        raise AssertionError("Ann is not restricted")


async def find_file() -> None:
    async with AsyncClient(URL, token=ANN_TOKEN, ca=CA, timeout=120) as ann:
        search: AsyncSearch = ann.search("invoice", prefix=ROOM, granted=True)
        [hit] = [hit async for hit in search]
        download: AsyncDownload = ann.iter_file(ROOM, hit["message"]["files"][0]["id"])
        async with download as chunks:
            assert b"".join([chunk async for chunk in chunks]) == b"Tea: 3.50"


def receive_notification(folder: Path) -> None:
    key = b"not a secret: the key of a webhook"
    (folder / "webhook.secret").write_bytes(b"whsec_" + base64.b64encode(key))
    secret = WebhookSecret.from_file(folder / "webhook.secret")
    body = json.dumps({"type": "room.unread", "data": {"users": [{"user": "bob", "offset": 3}]}}).encode()
    now = str(int(time.time()))
    signature = base64.b64encode(hmac.digest(key, f"one.{now}.".encode() + body, "sha256")).decode()
    headers = {"Webhook-Id": "one", "Webhook-Timestamp": now, "Webhook-Signature": f"v1,{signature}"}
    assert secret.verify(body, headers) == json.loads(body)
    try:
        secret.verify(body + b" ", headers)
    except WebhookError:
        return
    raise AssertionError("a changed body was accepted")


def moderate() -> None:
    messages = [{"id": str(uuid.uuid4()), "data": data} for data in ("hello", 5)]
    check = types.CheckRequest({"room": ROOM, "from": "ann", "messages": messages})
    assert answer_check(check, [None, "Send only text."]) == {"results": [{"ok": True}, {"refuse": "Send only text."}]}


def main() -> None:
    backend = Client(URL, token=BACKEND_TOKEN, ca=CA, timeout=120)
    ann = Client(URL, token=ANN_TOKEN, ca=CA, timeout=120)
    with backend, ann, tempfile.TemporaryDirectory() as folder:
        use_conversation(backend, ann)
        use_files(ann, Path(folder))
        use_restriction(backend, ann)
        receive_notification(Path(folder))
    asyncio.run(find_file())
    moderate()


main()
