"""Checked by mypy, never run: both clients keep their types. An unused `ignore` is an error."""

from typing import assert_type

from roomkeeper import AsyncClient, Client
from roomkeeper.types import Item, Published


def use_blocking(client: Client) -> None:
    assert_type(client.publish("room", data=1, expect=2), Published)
    client.publish("room", 1, expect="2")  # type: ignore[arg-type]
    client.follow("room", cosumer="billing")  # type: ignore[call-arg]
    with client.follow("room", consumer="billing") as items:
        assert_type(next(items)["from"], str)
        assert_type(items.commit(), bool)


async def use_async(client: AsyncClient) -> None:
    assert_type(await client.publish("room", 1), Published)
    assert_type(await anext(client.follow("room")), Item)
