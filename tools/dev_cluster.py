"""Runs `roomkeeper dev` on free ports, for the tests in Python. ROOMKEEPER_BIN names the binary."""

import errno
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parent.parent
BINARY = os.environ.get("ROOMKEEPER_BIN", str(REPOSITORY / "target/debug/roomkeeper"))
START_SECONDS = 180
PORTS = 50
# A busy machine must not move shards. A killed node is still replaced at once, because its port refuses connections.
TEST_VARIABLES = {
    "ROOMKEEPER_FAILOVER_SUSPECT_AFTER": "60s",
    "ROOMKEEPER_FAILOVER_QUORUM_AGE_MAX": "60s",
    "ROOMKEEPER_DISK_STALL_MAX": "60s",
    "ROOMKEEPER_DISK_BALLAST": "0",
    "ROOMKEEPER_CLUSTER_SHARDS": "4",
    **{f"ROOMKEEPER_RAFT_{group}_ELECTION_MIN": "2s" for group in ("SHARD", "META")},
    **{f"ROOMKEEPER_RAFT_{group}_ELECTION_MAX": "3s" for group in ("SHARD", "META")},
}


@dataclass(frozen=True)
class Cluster:
    port: int
    urls: list[str]
    pids: dict[int, int]


@contextmanager
def reserve_ports() -> Iterator[int]:
    """Yields the first of fifty free ports. Holding its UDP twin keeps other tests from choosing it."""
    for first in random.sample(range(12_000, 32_000, PORTS), 100):
        with socket.socket(type=socket.SOCK_DGRAM) as claim:
            try:
                claim.bind(("127.0.0.1", first))
                for port in range(first, first + PORTS):
                    socket.create_server(("127.0.0.1", port)).close()
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
            else:
                yield first
                return
    raise RuntimeError("no ports are free")


@contextmanager
def running(command: Sequence[str | Path], variables: Mapping[str, str], ready: str) -> Iterator[str]:
    """Starts a server, and yields its output once that contains `ready`."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("ROOMKEEPER_")}
    with tempfile.NamedTemporaryFile() as log:
        process = subprocess.Popen(command, env={**inherited, **variables}, stdout=log, stderr=log)
        try:
            deadline = time.monotonic() + START_SECONDS
            while ready not in (output := Path(log.name).read_text(errors="replace")):
                if process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"{command} did not start")
                time.sleep(0.05)
            yield output
        except BaseException:
            print(Path(log.name).read_text(errors="replace")[-4000:], file=sys.stderr)
            raise
        finally:
            process.terminate()
            try:
                process.wait(60)
            finally:
                process.kill()


@contextmanager
def dev_cluster(nodes: int, settings: Mapping[str, str], *flags: str) -> Iterator[Cluster]:
    """`settings` has names such as `auth.keys`."""
    variables = {"ROOMKEEPER_" + name.upper().replace(".", "_"): value for name, value in settings.items()}
    with reserve_ports() as port, tempfile.TemporaryDirectory() as folder:
        command = [BINARY, "dev", "--nodes", str(nodes), "--port", str(port), "--data", f"{folder}/data", *flags]
        with running(command, TEST_VARIABLES | variables | {"XDG_CONFIG_HOME": folder}, "Ready:") as output:
            rows = re.findall(r"(\d+) +(http\S+) +\S+ +\S+ +(\d+)", output)
            yield Cluster(port, [url for _, url, _ in rows], {int(node): int(pid) for node, _, pid in rows})
