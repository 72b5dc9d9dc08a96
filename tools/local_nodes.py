"""Starts nodes on this machine and fills their rooms, for pgo-train.py."""

import base64
import json
import random
import subprocess
import time
import urllib.request
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def children(pid: int) -> list[int]:
    return [int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]


def message_id() -> str:
    """A UUIDv7, as the SDKs make them."""
    return str(uuid.UUID(int=time.time_ns() // 1_000_000 << 80 | 7 << 76 | 2 << 62 | random.getrandbits(62)))


def publish(url: str, room: str, count: int, size: int, user: str = "bench") -> None:
    """Stores `count` messages of random text, which does not compress, with one request."""
    texts = (base64.b64encode(random.randbytes(size * 3 // 4)).decode() for _ in range(count))
    body = json.dumps({"messages": [{"id": message_id(), "data": text} for text in texts]})
    headers = {"content-type": "application/json", "roomkeeper-user": user}
    HTTP.open(urllib.request.Request(f"{url}/v1/rooms/{room}/messages?route=proxy", body.encode(), headers)).close()


def wait_until_ready(url: str, process: subprocess.Popen[bytes]) -> None:
    while process.poll() is None:
        try:
            HTTP.open(f"{url}/readyz").close()
        except OSError:
            time.sleep(0.02)
        else:
            return
    raise SystemExit(f"{process.args!r} ended with code {process.returncode}")


@contextmanager
def serving(url: str, log: Path, *command: str) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("ab") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        wait_until_ready(url, process)
        yield process
    finally:
        process.terminate()
        process.wait()
