"""A program against the Python package of c704809. The node runs the release's app `shop`, and allows proofs.

Usage: program.py URL TOKEN_KEY_FILE [CA_FILE]
"""

import asyncio
import io
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

from roomkeeper import (
    AsyncClient,
    AsyncFollower,
    Client,
    Follower,
    Message,
    RefusedError,
    RoomkeeperError,
    SigningKey,
    UnavailableError,
    UnknownOutcomeError,
    types,
)

URL = sys.argv[1]
KEY = SigningKey.from_file(sys.argv[2])
CA = sys.argv[3] if len(sys.argv) > 3 else None
ACTIONS: list[types.Action] = ["publish", "subscribe", "history", "presence", "create", "delete", "manage"]


def admin_token() -> str:
    return KEY.sign("ann", {"*": ACTIONS}, role="admin", ttl=timedelta(hours=1), id=str(uuid.uuid4()))


def new_room() -> str:
    return f"python-{uuid.uuid4()}"


@contextmanager
def refused(code: str) -> Iterator[None]:
    try:
        yield
    except RefusedError as error:
        assert error.code == code, error
    else:
        raise AssertionError(f"expected {code}")


def use_messages(client: Client, room: str) -> None:
    question = Message("question", sent=5)
    binary = Message(b"\xff", id=uuid.uuid4())
    published: types.Published = client.publish_batch(room, [question, binary], expect=1)
    assert published["offsets"] == [1, 2]
    assert client.publish_batch(room, [question, binary])["duplicates"] == [True, True]
    assert client.history(room, start=2, to=2, limit=1)["items"][0]["data_b64"] == "/w=="
    with refused("conflict"):
        client.publish(room, "late", expect=1)
    client.edit(room, question.id, "edited")
    client.redact(room, binary.id)
    client.signal(room, "typing")
    client.publish(room, "+1", ref=question.id, unread=False)
    [stream] = client.publish(room, "answer", ref=question.id, stream="open")["ids"]
    client.publish_batch(room, [Message("Hel", ref=stream, stream="part"), Message("lo", ref=stream, stream="end")])

    root, redacted = client.page(room, id=question.id, direction="forward", only="roots", limit=2)["items"]
    assert (root["data"], root["replies"], root["reactions"], redacted["redacted"]) == ("edited", 1, 1, True)
    [answer] = client.page(room, ref=question.id, last=1)["items"]
    assert (answer["parts"], answer["progress"]) == (["Hel", "lo"], "ended")


def use_holds_and_cursors(client: Client, room: str) -> None:
    client.rollback(room, client.publish(room, "dropped", hold_ms=3_600_000)["ids"])
    assert client.confirm(room, client.publish(room, "kept", hold_ms=3_600_000)["ids"]) == [1]
    follower: Follower = client.follow(room, consumer="worker", silence=120)
    with follower as items:
        assert next(items)["data"] == "kept"
        assert items.commit()
    assert client.cursor(room, "worker")["committed"] == 1
    assert client.view(room, "~cluster:summary", {"consumer": "worker"})["committed"] == 1
    assert client.commit(room, "worker", 0, reset=True, user="ann") == 0


def use_grants(client: Client, room: str) -> None:
    life = client.create(room, {"access": "granted"}, placement="hash")["life"]
    assert client.set_options(room, {"max_members": 5}, life=life)["max_members"] == 5
    assert client.grant(room, "bob", ["subscribe", "history"], since="now") == 1
    assert [grant["user"] for grant in client.grants(room, after="ann", limit=1)["grants"]] == ["bob"]
    token = KEY.sign("bob", {room: ["subscribe", "history"]}, ttl=3600)
    assert client.ticket(room, token=token)["ticket"]
    with Client([URL], token=token, ca=CA, timeout=120) as bob:
        assert [each["room"] for each in bob.rooms(prefix=room, granted=True, consumer="read", last=True)["rooms"]] == [room]
        assert client.revoke(room, "bob") == 2
        with refused("forbidden"):
            bob.history(room, last=1)
    assert client.presence(room)["members"] == []
    assert client.replica(room, client.cluster()["node"])["next"] == 3
    client.delete(room, life=life)
    with refused("not_found"):
        client.room(room)


def use_proofs(client: Client, room: str) -> None:
    client.create(room, {"proofs": True})
    client.publish_batch(room, [Message(1), Message(2)])
    assert client.checkpoint(room).splitlines()[1] == "2"
    assert client.proofs(room, start=1, limit=1, size=2)[0]["proof"] == client.consistency(room, 1, 2)
    assert client.proof_keys()


def use_session(client: Client) -> None:
    session = client.start_session("shop", {"type": "login", "user": "ann"})
    assert session["answer"] == "hello, ann"
    assert client.rows(session["room"], table="name")["rows"][0]["value"] == "ann"
    login = {"type": "login", "user": "bob"}
    assert client.send_to_session(session["token"], login, id=uuid.uuid4())["answer"] == "hello, bob"
    client.end_session(session["token"])
    assert client.send_to_session(session["token"], login, else_new=True)["room"] != session["room"]


async def follow_restore(room: str) -> None:
    restores: list[int] = []
    export = io.BytesIO()
    async with AsyncClient(URL, token=admin_token, ca=CA, timeout=120) as client:
        await client.publish(room, "kept")
        await client.export_room(room, export)
        await client.publish(room, "lost")
        follower: AsyncFollower = client.follow(room, start=2, on_restore=restores.append)
        async with follower as items:
            assert (await anext(items))["data"] == "lost"
            assert (await client.import_room(room, export, replace=True, grants="saved"))["messages"] == 1
            await client.publish(room, "later")
            assert (await anext(items))["data"] == "later"
    assert restores == [2]


def main() -> None:
    assert all(issubclass(error, RoomkeeperError) for error in (RefusedError, UnavailableError, UnknownOutcomeError))
    with Client(URL, token=admin_token, ca=CA, timeout=120) as client:
        for use in (use_messages, use_holds_and_cursors, use_grants, use_proofs):
            use(client, new_room())
        use_session(client)
    asyncio.run(follow_restore(new_room()))


main()
