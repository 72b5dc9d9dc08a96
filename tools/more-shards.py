#!/usr/bin/env python3
"""Measures for how long writes wait while three nodes with 4 shards become six with 16 (docs/more-shards.md).

ROOMKEEPER_BIN names the binary. The script prints the seconds of each step as JSON, for the trial `more-shards` of `make compare`.
"""

import argparse
import json
import random
import subprocess
import tempfile
import time
import urllib.request
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from launcher import BINARY, HTTP, POLL_SECONDS, START_SECONDS, Process, environment_without_settings, listen_flags, reserve_ports

ROOMS = 300
BATCH = 100
WORDS = [random.Random(number).randbytes(3).hex() for number in range(5_000)]
WORDS_PER_MESSAGE = 12
PORTS_PER_NODE = 3


class Cluster:
    """Nodes on loopback, which end with `stack`."""

    def __init__(self, stack: ExitStack, folder: Path, size: int) -> None:
        self._stack = stack
        self._folder = folder
        self._size = size
        self._port = stack.enter_context(reserve_ports())
        self._nodes: list[Process] = []
        self.url = f"http://127.0.0.1:{self._port}"
        self._env = environment_without_settings() | {
            "XDG_CONFIG_HOME": str(folder),
            "ROOMKEEPER_URL": self.url,
            "ROOMKEEPER_CLUSTER_SHARDS": "4",
            "ROOMKEEPER_CLUSTER_BOOTSTRAP_WAIT": "0s",
            "ROOMKEEPER_DISK_BALLAST": "0",
        }
        folder.mkdir()

    def found(self, *flags: str) -> None:
        self._start_node(["--bootstrap", "--initial-nodes", str(self._size), *flags]).wait_for_output("serving")

    def add_other_nodes(self) -> None:
        while len(self._nodes) < self._size:
            self._start_node(["--join", f"127.0.0.1:{self._port + 1}"])
        self._nodes[0].wait_until_ready(self.url)

    def wait_until_healthy(self) -> None:
        deadline = time.monotonic() + START_SECONDS
        while (status := self._run(["status"])).returncode != 0:
            if time.monotonic() > deadline:
                raise RuntimeError(f"the cluster is not healthy:\n{status.stdout}")
            time.sleep(POLL_SECONDS * 10)

    def command(self, *args: str) -> None:
        result = self._run(args)
        if result.returncode != 0:
            raise RuntimeError(f"`roomkeeper {' '.join(args)}` failed: {result.stderr}")

    def count_messages(self) -> int:
        return sum(json.load(HTTP.open(f"{self.url}/v1/rooms/room-{room}?route=proxy"))["messages"] for room in range(ROOMS))

    def _run(self, args: Sequence[str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run([BINARY, *args], env=self._env, capture_output=True, text=True, check=False)

    def _start_node(self, flags: Sequence[str]) -> Process:
        number = len(self._nodes)
        data = self._folder / f"node{number}"
        command = [BINARY, "serve", "--data-dir", str(data), *listen_flags(self._port + PORTS_PER_NODE * number), *flags]
        node = Process(command, self._env, data.with_suffix(".log"))
        self._stack.callback(node.kill)
        self._nodes.append(node)
        return node


def publish_batch(url: str, number: int) -> None:
    words = random.Random(number)
    messages = [{"id": str(uuid.uuid4()), "data": " ".join(words.choices(WORDS, k=WORDS_PER_MESSAGE))} for _ in range(BATCH)]
    body = json.dumps({"messages": messages}).encode()
    headers = {"Content-Type": "application/json", "Roomkeeper-User": f"user-{number % 1_000}"}
    HTTP.open(urllib.request.Request(f"{url}/v1/rooms/room-{number % ROOMS}/messages?route=proxy", body, headers)).close()


@contextmanager
def timed(seconds: dict[str, float], step: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    seconds[step] = time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000, help="how many messages the cluster holds")
    batches = max(parser.parse_args().messages // BATCH, ROOMS)
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        place = f"{folder}/backups"
        old = Cluster(stack, Path(folder, "old"), 3)
        new = Cluster(stack, Path(folder, "new"), 6)
        old.found()
        old.add_other_nodes()
        old.wait_until_healthy()
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda number: publish_batch(old.url, number), range(batches)))
        seconds: dict[str, float] = {}
        with timed(seconds, "all"):
            old.command("read-only", "on")
            with timed(seconds, "backup"):
                old.command("backup", "create", place)
            with timed(seconds, "restore"):
                new.found("--restore", place, "--shards", "16")
            with timed(seconds, "join"):
                new.add_other_nodes()
                new.wait_until_healthy()
        if (count := new.count_messages()) != batches * BATCH:
            raise RuntimeError(f"the new cluster has {count:,} messages")
        print(json.dumps(seconds))


if __name__ == "__main__":
    main()
