"""Starts, awaits and stops nodes for the tests and tools in Python. Callers choose the flags and settings."""

import errno
import http.client
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parent.parent
BINARY = os.environ.get("ROOMKEEPER_BIN", str(REPOSITORY / "target/debug/roomkeeper"))
START_SECONDS = 180
STOP_SECONDS = 60
PROBE_SECONDS = 5
POLL_SECONDS = 0.02
LOG_CHARACTERS_SHOWN = 4000
PORTS = 50
# Ignores proxy variables.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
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


class ProcessError(Exception):
    pass


class Process:
    """A node, `roomkeeper dev` or another server. It appends its output to `log`, and `env` is its whole environment."""

    def __init__(self, command: Sequence[str | Path], env: Mapping[str, str], log: Path, cwd: Path | None = None) -> None:
        self._name = " ".join(map(str, command))
        self._log = log
        with log.open("ab") as output:
            self._child = subprocess.Popen(command, cwd=cwd, env=env, stdout=output, stderr=output)
        self.pid = self._child.pid

    def output(self) -> str:
        return self._log.read_text(errors="replace")

    def is_ready(self, url: str) -> bool:
        """Probes the node at `url` once. Fails if this process has ended."""
        self._check_running()
        try:
            HTTP.open(f"{url}/readyz", timeout=PROBE_SECONDS).close()
        except (OSError, http.client.HTTPException):
            return False
        return True

    def wait_until_ready(self, url: str) -> None:
        self._wait_until(f"become ready at {url}", lambda: self.is_ready(url))

    def wait_for_output(self, text: str) -> None:
        self._wait_until(f'print "{text}"', lambda: text in self.output())

    def stop(self, timeout_seconds: float | None = STOP_SECONDS) -> int:
        """Sends SIGTERM and returns the exit status. After the timeout, it kills the process and fails."""
        self._child.terminate()
        try:
            return self._child.wait(timeout_seconds)
        finally:
            self.kill()

    def kill(self) -> None:
        self._child.kill()
        self._child.wait()

    def _check_running(self) -> None:
        if self._child.poll() is not None:
            raise self._error(f"ended with status {self._child.returncode}")

    def _wait_until(self, goal: str, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + START_SECONDS
        while not is_done():
            self._check_running()
            if time.monotonic() > deadline:
                raise self._error(f"did not {goal} in {START_SECONDS} s")
            time.sleep(POLL_SECONDS)

    def _error(self, problem: str) -> ProcessError:
        return ProcessError(f"`{self._name}` {problem}. The end of its log:\n{self.output()[-LOG_CHARACTERS_SHOWN:]}")


@dataclass(frozen=True)
class Cluster:
    port: int
    urls: list[str]
    pids: dict[int, int]


def environment_without_settings() -> dict[str, str]:
    """The variables that this omits would configure a node, and could make it join a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ROOMKEEPER_")}


def variables_of(settings: Mapping[str, str]) -> dict[str, str]:
    """`settings` has names such as `auth.keys`."""
    return {"ROOMKEEPER_" + name.upper().replace(".", "_"): value for name, value in settings.items()}


def listen_flags(first_port: int, host: str = "127.0.0.1") -> list[str]:
    """The flags for three consecutive ports: for clients, peers and operators."""
    client, peer, admin = (f"{host}:{first_port + offset}" for offset in range(3))
    return ["--listen", client, "--listen-peer", peer, "--listen-admin", admin]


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
    with tempfile.NamedTemporaryFile() as log:
        process = Process(command, {**environment_without_settings(), **variables}, Path(log.name))
        try:
            process.wait_for_output(ready)
            yield process.output()
        except BaseException:
            print(process.output()[-LOG_CHARACTERS_SHOWN:], file=sys.stderr)
            raise
        finally:
            process.stop()


@contextmanager
def dev_cluster(nodes: int, settings: Mapping[str, str], *flags: str) -> Iterator[Cluster]:
    """Runs `roomkeeper dev` on free ports. ROOMKEEPER_BIN names the binary."""
    with reserve_ports() as port, tempfile.TemporaryDirectory() as folder:
        command = [BINARY, "dev", "--nodes", str(nodes), "--port", str(port), "--data", f"{folder}/data", *flags]
        with running(command, TEST_VARIABLES | variables_of(settings) | {"XDG_CONFIG_HOME": folder}, "Ready:") as output:
            rows = re.findall(r"(\d+) +(http\S+) +\S+ +\S+ +(\d+)", output)
            yield Cluster(port, [url for _, url, _ in rows], {int(node): int(pid) for node, _, pid in rows})
