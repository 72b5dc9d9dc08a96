"""Run by test_wheel.py with the installed package: failover.py OWNER_PID OWNER_URL URL…"""

import asyncio
import os
import signal
import sys
from itertools import islice
from unittest.mock import patch

import roomkeeper

WRITERS, EACH = 4, 50


def consume(items: roomkeeper.Follower) -> list[object]:
    received = []
    for item in islice(items, WRITERS * EACH):
        received.append((item["offset"], item["data"]))
        assert items.commit()
    return received


async def main(owner_pid: str, owner_url: str, *urls: str) -> None:
    assert roomkeeper.__file__.startswith(sys.prefix)
    # Both clients start at the owner, so that its death breaks their connections.
    with patch("random.choice", return_value=owner_url):
        reader, writer = roomkeeper.Client(urls), roomkeeper.AsyncClient(urls, timeout=120)
    acked = []

    async def write(name: int) -> None:
        for number in range(EACH):
            published = await writer.publish("orders", [name, number])
            acked.append((published["offsets"][0], [name, number]))
            if len(acked) == WRITERS * EACH // 2:
                os.kill(int(owner_pid), signal.SIGKILL)

    async with writer:
        with reader, reader.follow("orders", consumer="billing") as items:
            received, *_ = await asyncio.gather(asyncio.to_thread(consume, items), *map(write, range(WRITERS)))
    assert received == sorted(acked)


asyncio.run(main(*sys.argv[1:]))
