"""Checked by mypy, never run: both clients keep their types. An unused `ignore` is an error."""

from pathlib import Path
from typing import assert_type

from roomkeeper import AsyncClient, Client, File, WebhookSecret
from roomkeeper.types import Attachment, ClearedUser, Hit, Item, Published, Recipient, Summary


def use_blocking(client: Client) -> None:
    assert_type(client.publish("room", data=1, expect=2), Published)
    client.publish("room", 1, expect="2")  # type: ignore[arg-type]
    client.follow("room", cosumer="billing")  # type: ignore[call-arg]
    with client.follow("room", consumer="billing") as items:
        assert_type(next(items)["from"], str)
        assert_type(items.commit(), bool)
    assert_type(client.summary("room", user="bob"), Summary)
    assert_type(list(client.search("tea", room="room")), list[Hit])
    client.search("tea", autor="bob")  # type: ignore[call-arg]
    client.notify("room", "loud")  # type: ignore[arg-type]
    with open("a.txt", "rb") as file:
        client.publish("room", {}, files=["a.txt", Path("a.txt"), file, File(b"", "a.txt"), client.upload("room", file)])
    client.publish("room", {}, files=[b"no name"])  # type: ignore[list-item]
    assert_type(next(client.iter_file("room", "id")), bytes)
    client.search(has="link")  # type: ignore[arg-type]


async def use_async(client: AsyncClient) -> None:
    assert_type(await client.publish("room", 1), Published)
    assert_type(await anext(client.follow("room")), Item)
    assert_type(await anext(client.search("tea")), Hit)
    assert_type(await anext(client.iter_file("room", "id")), bytes)


def use_webhook(secret: WebhookSecret) -> None:
    event = secret.verify(b"", {})
    if event["type"] == "room.unread":
        assert_type(event["data"]["users"], list[Recipient])
        assert_type(event["data"]["messages"][0]["files"], list[Attachment])
    elif event["type"] == "room.cleared":
        assert_type(event["data"]["users"], list[ClearedUser])
    else:
        assert_type(event["data"]["items"], list[Item])
