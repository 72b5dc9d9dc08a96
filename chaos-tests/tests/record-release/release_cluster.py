"""Runs a release's binary on loopback, for the scripts that record it (docs/testing.md)."""

import base64
import hmac
import json
import os
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from release_bucket import Bucket

sys.path.append(str(Path(__file__).resolve().parents[3] / "tools"))
from launcher import HTTP, Process, listen_flags

Json = dict[str, Any]

# The directories record these addresses. The tests' nodes listen on others, so nothing answers here when they run.
HOST = "127.0.28.1"
FIRST_PORT = 28100
TOKEN_KEY = "not a secret: the key of the releases' test data"
# By id. From format 5 on, a recording retires the old ones.
TOKEN_KEYS = {"main": TOKEN_KEY, "old-1": f"{TOKEN_KEY} 1", "old-2": f"{TOKEN_KEY} 2"}
# Today's nodes are started with these too.
ACCESS = {
    "ROOMKEEPER_AUTH_KEYS": "main HS256 env:TOKEN_KEY,old-1 HS256 env:OLD_KEY_1,old-2 HS256 env:OLD_KEY_2",
    "TOKEN_KEY": TOKEN_KEY,
    "OLD_KEY_1": TOKEN_KEYS["old-1"],
    "OLD_KEY_2": TOKEN_KEYS["old-2"],
    "ROOMKEEPER_AUTH_REQUIRED": "false",
    "ROOMKEEPER_CLUSTER_SECRET": "not a secret: the nodes of the releases' test data",
}
S3 = {"ROOMKEEPER_FILES_PLACE": "s3://files/chat", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "not a secret"}
SETTINGS = {"ROOMKEEPER_CLUSTER_SHARDS": "2", "ROOMKEEPER_DISK_BALLAST": "0", "ROOMKEEPER_FAILOVER_SUSPECT_AFTER": "60s"}
# How long after the recording the test's clock starts. An open stream is abandoned after 15 minutes.
OPENED_AFTER_S = 5 * 60
# The first span has passed by then, the second has not.
PASSED_MS = 4 * 60_000
OPEN_MS = 24 * 3_600_000
WAIT_S = 120


def token_of(user: str, key: str = "main", actions: tuple[str, ...] = ("history", "subscribe")) -> str:
    def encode(part: bytes) -> str:
        return base64.urlsafe_b64encode(part).rstrip(b"=").decode()

    now = int(time.time())
    claims = {"sub": user, "iat": now, "exp": now + OPEN_MS // 1000, "scopes": [{"rooms": "*", "actions": actions}]}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT", "kid": key}, claims))
    return f"{signed}.{encode(hmac.digest(TOKEN_KEYS[key].encode(), signed.encode(), 'sha256'))}"


def wait_for(what: str, is_done: Callable[[], bool], pause_s: float = 0.1) -> None:
    deadline = time.monotonic() + WAIT_S
    while not is_done():
        if time.monotonic() > deadline:
            sys.exit(f"data.py: waited {WAIT_S} s for {what}")
        time.sleep(pause_s)


def encode_body(body: Json | str | None) -> str:
    """Writes JSON as the test does, because a message that is sent again must have the same bytes."""
    if isinstance(body, dict):
        return json.dumps(body, separators=(",", ":"), sort_keys=True, ensure_ascii=False)
    return body or ""


class Cluster:
    """Processes of the release. Their data directories have relative paths, so that no file names the folder."""

    def __init__(self, binary: Path, folder: Path, size: int) -> None:
        self.binary, self.folder, self.size = binary, folder, size
        self.running: dict[int, Process] = {}
        self.file_settings: dict[str, str] = {}
        self.opener = HTTP

    @staticmethod
    def address(node: int, port: int) -> str:
        """Port 0 is for clients, 1 for peers, 2 for operators."""
        return f"{HOST}:{FIRST_PORT + 10 * node + port}"

    def start(self, *nodes: int, flags: tuple[str, ...] = (), settings: dict[str, str] = ACCESS) -> None:
        for node in nodes:
            args = ["serve", "--data-dir", f"node{node}", *listen_flags(FIRST_PORT + 10 * node, HOST)]
            args += ["--bootstrap", "--initial-nodes", str(self.size)] if node == 1 else ["--join", self.address(1, 1)]
            self.spawn(node, [*args, *flags], settings)
        wait_for("the nodes to be ready", lambda: all(self.is_ready(node) for node in nodes))

    def use_s3(self) -> None:
        """Nodes that start from now on store new files in the folder `s3`."""
        self.file_settings = S3 | {"AWS_ENDPOINT_URL": Bucket(self.folder / "s3").url}

    def restore(self, place: str, *flags: str) -> None:
        """Replaces a single node with one that starts from the newest backup."""
        self.kill()
        shutil.rmtree(self.folder / "node1")
        self.start(1, flags=("--restore", place, *flags))

    def spawn(self, node: int, args: list[str], settings: dict[str, str]) -> None:
        env = {"PATH": os.environ["PATH"], **settings, **self.file_settings, **SETTINGS}
        self.running[node] = Process([self.binary, *args], env, self.folder / "nodes.log", cwd=self.folder)

    def is_ready(self, node: int) -> bool:
        return self.running[node].is_ready(f"http://{self.address(node, 0)}")

    def stop(self, node: int) -> None:
        status = self.running.pop(node).stop(WAIT_S)
        if status != 0:
            sys.exit(f"data.py: node {node} stopped with status {status}")

    def kill(self, *nodes: int) -> None:
        """Kills these nodes, or else all."""
        for node in nodes or list(self.running):
            process = self.running.pop(node)
            process.kill()

    def ask(self, method: str, path: str, user: str = "ann", body: Json | str | None = None) -> Json:
        """Sends a request to node 1, which relays it to the room's owner."""
        url = f"http://{self.address(1, 0)}{path}{'&' if '?' in path else '?'}route=proxy"
        answer: Json = json.loads(self.send(method, url, {"Roomkeeper-User": user}, body) or "{}")
        return answer

    def ask_admin(self, method: str, path: str, body: Json | None = None) -> Any:
        return json.loads(self.send(method, f"http://{self.address(1, 2)}{path}", {"Roomkeeper-Admin": "1"}, body) or "{}")

    def export(self, room: str) -> str:
        return self.send("GET", f"http://{self.address(1, 0)}/v1/rooms/{room}/export?route=proxy", {}, None)

    def send(self, method: str, url: str, headers: dict[str, str], body: Json | str | None) -> str:
        data = encode_body(body).encode() or None
        request = urllib.request.Request(url, data, {"Content-Type": "application/json", **headers}, method=method)
        try:
            with self.opener.open(request, timeout=WAIT_S) as response:
                return str(response.read().decode())
        except urllib.error.HTTPError as error:
            sys.exit(f"data.py: {method} {url}: {error.code} {error.read().decode()}")

    def has_command(self, *words: str) -> bool:
        return subprocess.run([self.binary, *words, "--help"], capture_output=True, check=False).returncode == 0

    def operate(self, *words: str) -> None:
        command = [str(self.binary), *words, "--admin", f"http://{self.address(1, 2)}"]
        # Without a URL, a command that needs the client port would ask the default one.
        env = {"PATH": os.environ["PATH"], "ROOMKEEPER_URL": f"http://{self.address(1, 0)}"}
        subprocess.run(command, cwd=self.folder, env=env, check=True, stdout=subprocess.DEVNULL)
