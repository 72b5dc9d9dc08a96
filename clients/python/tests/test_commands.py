"""Every command, against a real node."""

import asyncio
import io
from datetime import UTC, datetime
from typing import Any
from unittest.mock import AsyncMock, Mock

import httpx
import pytest
from conftest import Node
from launcher import REPOSITORY
from roomkeeper import AsyncClient, Client, Message, RefusedError, UnavailableError, UnknownOutcomeError
from roomkeeper.types import Action


def test_messages_and_pages(admin: Client) -> None:
    first, second = Message("Helo", sent=5), Message(b"\xff")
    assert admin.publish_batch("chat", [first, second, Message(None)])["offsets"] == [1, 2, 3]
    binary, null = admin.history("chat", start=2, to=3)["items"]
    assert (binary["data_b64"], null["data"]) == ("/w==", None)
    with pytest.raises(RefusedError, match="conflict"):
        admin.publish("chat", 1, expect=1)
    admin.edit("chat", first.id, "Hello")
    admin.redact("chat", second.id)
    admin.publish("chat", "+1", ref=first.id, unread=False)
    edited, redacted = admin.page("chat", id=first.id, direction="forward", limit=2)["items"]
    assert (edited["data"], edited["sent"], redacted["redacted"]) == ("Hello", 5, True)
    assert admin.page("chat", time=datetime(2020, 1, 1, tzinfo=UTC), direction="forward")["items"][0] == edited
    assert admin.page("chat", ref=first.id, only="reactions")["items"][0]["data"] == "+1"
    opened = admin.publish("chat", "a", stream="open")
    with pytest.raises(RefusedError, match="lacks an earlier part"):
        admin.publish("chat", "c", stream="end", ref=opened["ids"][0], part_index=1)
    admin.publish("chat", "b", stream="end", ref=opened["ids"][0])
    assert admin.page("chat", last=1)["items"][0]["parts"] == ["b"]


def test_holds_and_cursors(admin: Client) -> None:
    kept, dropped = (admin.publish("held", number, hold_ms=600_000)["ids"] for number in range(2))
    admin.rollback("held", dropped)
    with pytest.raises(RefusedError, match="gone"):
        admin.confirm("held", dropped)
    assert admin.confirm("held", kept) == [1]
    consumer = "a/b ?#%ü"
    assert admin.commit("held", consumer, 1) == 1
    assert admin.cursor("held", consumer) == {"committed": 1, "unread": 0}
    assert admin.cursor("held", consumer, user="bob")["committed"] == 0
    assert admin.view("held", "~cluster:summary", {"consumer": consumer})["committed"] == 1
    assert admin.commit("held", consumer, 0, reset=True) == 0


def test_rooms_and_grants(admin: Client) -> None:
    life = admin.create("team", {"access": "granted", "max_members": 5})["life"]
    assert admin.set_options("team", {"max_members": None}).get("max_members") is None
    assert admin.room("team")["life"] == life
    assert admin.grant("team", "bob", ["history"], since="now") == 1
    assert admin.grants("team", after="ann")["grants"] == [{"user": "bob", "actions": ["history"], "since": 1}]
    assert admin.revoke("team", "bob") == 2
    assert admin.replica("team", admin.cluster()["node"])["next"] == 3
    assert admin.presence("team")["members"] == []
    admin.signal("team", "typing")
    assert [room["room"] for room in admin.rooms(prefix="team", granted=True, partial=True)["rooms"]] == ["team"]
    admin.delete("team", life=life)
    assert admin.rooms(prefix="team")["rooms"] == []


def test_proofs(node: Node, admin: Client) -> None:
    node.run("audit", "enable-proofs")
    admin.create("ledger", {"proofs": True})
    admin.publish_batch("ledger", [Message(1), Message(2)])
    assert admin.checkpoint("ledger").split("\n")[1] == "2"
    assert admin.proofs("ledger", start=1, limit=1, size=2)[0]["proof"] == admin.consistency("ledger", 1, 2)
    assert admin.proof_keys()[-1].startswith("roomkeeper/")


def test_sessions(node: Node, admin: Client) -> None:
    node.run("app", "deploy", REPOSITORY / "examples/apps/shop.ts")
    login = {"type": "login", "user": "ann"}
    session = admin.start_session("shop", login)
    assert admin.send_to_session(session["token"], {"type": "add", "item": "tea"}) == {"answer": {"tea": 1}}
    assert admin.rows(session["room"], table="cart")["rows"] == [{"table": "cart", "key": "tea", "value": 1}]
    admin.end_session(session["token"])
    assert admin.send_to_session(session["token"], login, else_new=True)["room"] != session["room"]


def test_unknown_authority_is_explained(node: Node) -> None:
    with Client(node.url) as client, pytest.raises(UnavailableError, match="ca.crt"):
        client.publish("chat", 1)


@pytest.mark.parametrize("actions", [["create", "publish"], ["create", "publish", "history"]])
@pytest.mark.parametrize("is_deleted", [False, True])
def test_lost_answer_neither_doubles_nor_recreates(
    node: Node, admin: Client, monkeypatch: pytest.MonkeyPatch, actions: list[Action], is_deleted: bool
) -> None:
    room = f"lost-{len(actions)}-{is_deleted}"

    def lose_answer(http: httpx.Client, request: httpx.Request, **_: Any) -> None:
        monkeypatch.undo()
        http.send(request).raise_for_status()
        if is_deleted:
            admin.delete(room)
        raise httpx.ReadError("lost")

    monkeypatch.setattr(httpx.Client, "send", lose_answer)
    with Client(node.url, token=node.key.sign("bob", {room: actions}), ca=node.ca) as client:
        if is_deleted:
            with pytest.raises(UnknownOutcomeError, match="not_found"):
                client.publish(room, 1)
        else:
            assert client.publish(room, 1)["duplicates"] == [True]
    assert [each["messages"] for each in admin.rooms(prefix=room)["rooms"]] == ([] if is_deleted else [1])


def test_ticket_ends_with_the_readers_token(node: Node, admin: Client) -> None:
    token = node.key.sign("bob", {"chat": ["subscribe"]}, ttl=600)
    assert admin.ticket("chat", token=token)["expires"] < admin.ticket("chat")["expires"] - 60_000


def test_follower_resumes_at_its_cursor_and_ends_with_its_room(admin: Client) -> None:
    texts = ["a\u2028b\u0085c", "d\r\n\ndata: e"]
    admin.publish_batch("jobs", map(Message, texts))
    with admin.follow("jobs", consumer="worker") as items:
        assert next(items)["data"] == texts[0]
        assert items.commit()
        next(items)
    with admin.follow("jobs", consumer="worker") as items:
        assert next(items)["data"] == texts[1]
        admin.delete("jobs")
        with pytest.raises(RefusedError, match="not_found"):
            next(items)
        admin.create("jobs")
        with pytest.raises(RefusedError, match="recreated"):
            next(items)


def test_async_follower_continues_after_each_restore(node: Node) -> None:
    async def restore() -> None:
        on_restore, export = AsyncMock(), io.BytesIO()
        async with AsyncClient(node.url, token=AsyncMock(side_effect=node.admin_token), ca=node.ca) as client:
            await client.publish("restored", "kept")
            await client.export_room("restored", export)
            async with client.follow("restored", consumer="worker", on_restore=on_restore) as items:
                assert (await anext(items))["data"] == "kept"
                for number in range(3):
                    await client.publish("restored", number)
                    assert (await anext(items))["data"] == number
                    await client.import_room("restored", export, replace=True)
                assert not await items.commit()
        assert [call.args for call in on_restore.await_args_list] == [(2,), (2,)]

    asyncio.run(restore())


@pytest.mark.slow
def test_follower_outlives_its_token(node: Node, admin: Client) -> None:
    def tokens() -> Any:
        yield node.key.sign("bob", {"*": ["subscribe"]}, ttl=3)
        admin.publish("expiring", "after the expiry")
        yield node.admin_token()

    admin.create("expiring", {"access": "token"})
    with Client(node.url, token=Mock(side_effect=tokens()), ca=node.ca) as client, client.follow("expiring", start=1) as items:
        assert next(items)["data"] == "after the expiry"
