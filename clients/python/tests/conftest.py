import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import get_args

import pytest
from fake_node import FakeNodes
from launcher import BINARY, TEST_VARIABLES, reserve_ports, running
from roomkeeper import Client, SigningKey
from roomkeeper.types import Action

os.environ["no_proxy"] = "127.0.0.1," + os.environ.get("no_proxy", os.environ.get("NO_PROXY", ""))


class Node:
    """A node as `roomkeeper init` sets it up, with TLS and tokens."""

    def __init__(self, folder: Path, port: int) -> None:
        self.folder = folder
        self.url = f"https://127.0.0.1:{port}"
        self.ca = folder / "node/ca.crt"
        self.key_file = folder / "node/token.key"
        self.run("init", "127.0.0.1", "--nodes", "1", "--port", str(port), "--dir", folder / "node", "--no-start")
        self.key = SigningKey.from_file(self.key_file)

    def run(self, *args: str | Path) -> None:
        # `init` writes a profile, which must not replace the developer's.
        subprocess.run([BINARY, *args], env={"XDG_CONFIG_HOME": str(self.folder), "HOME": str(self.folder)}, check=True)

    def admin_token(self) -> str:
        return self.key.sign("ann", {"*": get_args(Action)}, role="admin")


@pytest.fixture(autouse=True)
def deadline() -> Iterator[None]:
    """Followers retry without limit, so a broken one would hang the run."""
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail("no result within five minutes"))
    signal.alarm(300)
    yield
    signal.alarm(0)


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with reserve_ports() as port:
        node = Node(tmp_path_factory.mktemp("init"), port)
        command = [BINARY, "serve", "--config", node.folder / "node/roomkeeper.toml"]
        with running(command, TEST_VARIABLES, ready="serving"):
            with Client(node.url, token=node.admin_token, ca=node.ca, timeout=180) as client:
                client.rooms()
            yield node


@pytest.fixture
def admin(node: Node) -> Iterator[Client]:
    with Client(node.url, token=node.admin_token, ca=node.ca) as client:
        yield client


@pytest.fixture
def fake() -> Iterator[FakeNodes]:
    with closing(FakeNodes()) as nodes:
        yield nodes
    assert not nodes.answers


@pytest.fixture
def client(fake: FakeNodes) -> Iterator[Client]:
    tokens = (f"token{number}" for number in range(100))
    with Client(fake.urls, token=lambda: next(tokens)) as client:
        yield client


@pytest.fixture
def dead_url() -> Iterator[str]:
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"
