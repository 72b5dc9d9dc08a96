"""Conversations and search, against a real node."""

import asyncio
import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest
from conftest import Node
from launcher import REPOSITORY
from roomkeeper import AsyncClient, Client, Message, RefusedError


@pytest.fixture
def bob(node: Node) -> Iterator[Client]:
    with Client(node.url, token=node.key.sign("bob", {"talk:*": ["publish", "subscribe", "history"]}), ca=node.ca) as client:
        yield client


def test_direct_conversations_keep_the_names_that_earlier_releases_gave_them(node: Node) -> None:
    names = json.loads((REPOSITORY / "clients/direct-names.json").read_bytes())
    with Client(node.url, token=node.key.sign(names["backend"], {"dm:*": ["create", "manage"]}), ca=node.ca) as backend:
        backend.create(names["secret_room"], meta={"secret": names["secret"]})
        for room, (one, other) in names["rooms"].items():
            assert backend.direct(one, other) == backend.direct(other, one) == room
            assert {grant["user"] for grant in backend.grants(room)["grants"]} == {one, other}


def test_direct_conversation_takes_a_prefix_and_a_description(admin: Client, bob: Client) -> None:
    room = admin.direct("bob", "cy", prefix="talk:", meta={"title": "Tea"})
    assert bob.summary(room)["meta"] == {"direct": True, "opener": "bob", "title": "Tea"}
    admin.delete(room)
    with pytest.raises(ValueError, match="^user:"):
        admin.direct("bob", "cy\ndan")


def test_room_is_private_unless_told_otherwise(admin: Client, bob: Client) -> None:
    admin.create("talk:private")
    admin.create("talk:open", {"access": "token"})
    bob.publish("talk:open", "Hello")
    with pytest.raises(RefusedError, match="^forbidden"):
        bob.publish("talk:private", "Hello")


def test_room_describes_itself(admin: Client, bob: Client) -> None:
    room = "talk:described"
    created = admin.create(room, meta={"title": "Tea"}, members=["bob", {"user": "cy", "actions": ["history"]}], if_missing=True)
    again = admin.create(room, meta={"title": "Other"}, members=["eve"], if_missing=True)
    assert ("existed" in created, again["existed"], again["life"]) == (False, True, created["life"])
    assert [(grant["user"], "publish" in grant["actions"]) for grant in admin.grants(room)["grants"]] == [("bob", True), ("cy", False)]
    admin.describe(room, receipts=True)
    assert (admin.room(room)["meta"], admin.room(room)["receipts"]) == ({"title": "Tea"}, True)
    bob.mark_read(room, 2)
    assert bob.summary(room, seen=True)["seen"] == {"bob": 2}
    admin.describe(room, meta={})
    assert "meta" not in bob.summary(room)


def test_badges_follow_mentions_and_settings(admin: Client, bob: Client) -> None:
    room = "talk:badges"
    admin.create(room, members=["bob"])
    admin.publish_batch(room, [Message("Hello"), Message("Bob?", mentions={"users": ["bob"]})])
    line = admin.summary(room, user="bob")
    assert (line["unread"], line["mentions"], line["last"]["mentions"]["users"]) == (2, 1, ["bob"])
    assert admin.unread(["bob"], prefix=room)["users"] == {"bob": {"rooms": 1, "messages": 2, "mentions": 1}}
    assert admin.notify(room, "mentions", user="bob") == {"level": "mentions"}
    assert bob.unread(prefix=room)["users"]["bob"]["messages"] == 1
    assert bob.notify(room, muted_until=datetime(2100, 1, 1, tzinfo=UTC)) == {"level": "default", "muted_until": 4_102_444_800_000}


def test_threads_and_reactions(admin: Client, bob: Client) -> None:
    room = "talk:threads"
    admin.create(room, members=["bob"])
    (root,) = bob.publish(room, "Lunch?")["ids"]
    (offset,) = admin.publish(room, "Soup", ref=root, thread=True)["offsets"]
    own = bob.publish(room, "👍", ref=root, unread=False)["ids"]
    (message,) = bob.page(room, only="roots", threads=True)["items"]
    assert (message["unread_replies"], message["reaction_totals"]) == (1, [{"data": "👍", "users": 1, "own": own}])
    assert bob.summary(room)["unread"] == 0
    assert bob.mark_read(room, offset, thread=root.upper()) == offset
    assert "unread_replies" not in bob.page(room, only="roots", threads=True)["items"][0]


def test_restriction(admin: Client, bob: Client) -> None:
    room = "talk:restricted"
    admin.create(room, members=["bob"])
    admin.restrict(room, "bob", datetime.now(UTC) + timedelta(hours=1))
    until = admin.grants(room)["grants"][0]["restricted_until"]
    with pytest.raises(RefusedError, match=f"forbidden: restricted until {until}") as refused:
        bob.publish(room, "Hello")
    assert (refused.value.cause, refused.value.details["until"]) == ("restricted", until)
    admin.restrict(room, "bob", 0)
    bob.publish(room, "Hello")


def test_search(node: Node, admin: Client, bob: Client) -> None:
    life = admin.create("talk:search:a", members=["bob"])["life"]
    admin.create("talk:search:b", members=["cy"])
    admin.publish_batch("talk:search:a", map(Message, ["Café one", "Tea", {"text": "Café two"}, {"note": "Café three"}]))
    admin.publish("talk:search:b", "Café four")
    hits = list(bob.search("cafe", prefix="talk:search:", granted=True, page_size=1))
    assert [hit["message"]["data"] for hit in hits] == [{"text": "Café two"}, "Café one"]
    assert hits[0]["snippet"][1] == "Café"

    async def search_one_room() -> list[object]:
        async with AsyncClient(node.url, token=node.admin_token, ca=node.ca) as client:
            found = client.search("cafe", room="talk:search:a", life=life, author="ann", fields=["/note"], from_time=1)
            return [hit["message"]["data"] async for hit in found]

    assert asyncio.run(search_one_room()) == [{"note": "Café three"}]
    with pytest.raises(RefusedError, match="bad_request"):
        next(bob.search(""))
