"""A program that follows 0.7's manual of the Python package.

Usage: program.py URL TOKEN_KEY_FILE [CA_FILE]
"""

import base64
import hmac
import io
import json
import sys
import time
import uuid
from datetime import UTC, datetime

from roomkeeper import Client, File, SigningKey, WebhookError, WebhookSecret, types

URL = sys.argv[1]
KEY = SigningKey.from_file(sys.argv[2])
CA = sys.argv[3] if len(sys.argv) > 3 else None
PREFIX = f"python-{uuid.uuid4()}:"
MEMBER: list[types.Action] = ["publish", "subscribe", "history"]


def open_conversation(backend: Client) -> str:
    room = backend.direct("ann", "bob", prefix=PREFIX, meta={"title": "Tea"})
    assert room.startswith(PREFIX)
    assert backend.direct("bob", "ann", prefix=PREFIX) == room
    return room


def count_unread(backend: Client, ann: Client, room: str) -> None:
    [question] = ann.publish(room, "in stock?")["ids"]
    backend.grant(room, "cat", unread=False)
    assert backend.summary(room, user="cat")["unread"] == 0
    backend.publish(room, "yes", ref=question, thread=True)
    summary = ann.summary(room)
    assert (summary["thread_unread"], summary["threads"][0]["root"]) == (1, question)
    assert ann.page(room, time=datetime(2020, 1, 1, tzinfo=UTC), direction="forward", only="roots")["items"][0]["id"] == question


def send_original(ann: Client, room: str) -> None:
    assert not ann.may_keep_location(File(b"text", "note.txt"))
    assert ann.may_keep_location(File(b"a recording", "clip.mp4"))
    uploaded = ann.upload(room, File(b"\xff\xd8\xff\xd9", "photo.jpg", original=True))
    ann.publish(room, "a photo", files=[uploaded])
    content = io.BytesIO()
    ann.download(room, uploaded["id"], content)
    assert content.getvalue() == b"\xff\xd8\xff\xd9"


def block_and_leave() -> None:
    """It names its own users, because a block holds in all their conversations."""
    ann, bob = (f"{name}-{uuid.uuid4()}" for name in ("ann", "bob"))
    token = KEY.sign("shop", {"*": [*MEMBER, "create", "manage"]})
    with Client(URL, token=token, sign=KEY.sign, ca=CA, timeout=120) as backend:
        backend.block(ann, bob)
        assert backend.blocked(ann) == [bob]
        backend.unblock(ann, bob)
        assert backend.blocked(ann) == []
        room = f"{PREFIX}group"
        backend.create(room, members=[{"user": ann, "actions": [*MEMBER, "manage"]}, bob], if_missing=True)
        backend.leave(room, ann)
        assert [(grant["user"], "manage" in grant["actions"]) for grant in backend.grants(room)["grants"]] == [(bob, True)]


def receive_check() -> None:
    key = b"not a secret: the key of a check"
    secret = WebhookSecret(f"whsec_{base64.b64encode(key).decode()}")
    body = json.dumps({"room": "a", "from": "ann", "messages": [{"id": str(uuid.uuid4()), "data": "hello"}]}).encode()
    now = str(int(time.time()))
    signature = base64.b64encode(hmac.digest(key, f"one.{now}.".encode() + body, "sha256")).decode()
    headers = {"Webhook-Id": "one", "Webhook-Timestamp": now, "Webhook-Signature": f"v1,{signature}"}
    assert secret.verify_check(body, headers) == json.loads(body)
    try:
        secret.verify_check(body + b" ", headers)
    except WebhookError:
        return
    raise AssertionError("a changed body was accepted")


def main() -> None:
    backend = Client(URL, token=KEY.sign("shop", {f"{PREFIX}*": [*MEMBER, "create", "manage"]}), ca=CA, timeout=120)
    ann = Client(URL, token=KEY.sign("ann", {f"{PREFIX}*": MEMBER}), ca=CA, timeout=120)
    with backend, ann:
        room = open_conversation(backend)
        count_unread(backend, ann, room)
        send_original(ann, room)
    block_and_leave()
    receive_check()


main()
