#!/usr/bin/env python3
"""Adds the data directories of a release to the tests (docs/testing.md).

    scripts/release-data.py COMMIT PATH/TO/roomkeeper

Runs the release's binary on loopback, fills three small clusters, and writes chaos-tests/tests/releases/COMMIT/*.tar.gz.
Each archive has the nodes' directories and stored.json: what was asked of the release, and what it answered.
chaos-tests/tests/e2e/smoke/releases.rs opens every archive there with today's code.
"""

import argparse
import base64
import gzip
import hmac
import json
import os
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The directories record these addresses. The tests' nodes listen on others, so nothing answers here when they run.
HOST = "127.0.28.1"
FIRST_PORT = 28100
TOKEN_KEY = "not a secret: the key of the releases' test data"
# Today's nodes are started with these too.
ACCESS = {
    "ROOMKEEPER_AUTH_KEYS": "main HS256 env:TOKEN_KEY",
    "TOKEN_KEY": TOKEN_KEY,
    "ROOMKEEPER_AUTH_REQUIRED": "false",
    "ROOMKEEPER_CLUSTER_SECRET": "not a secret: the nodes of the releases' test data",
}
SETTINGS = {"ROOMKEEPER_CLUSTER_SHARDS": "2", "ROOMKEEPER_DISK_BALLAST": "0", "ROOMKEEPER_FAILOVER_SUSPECT_AFTER": "60s"}
# The test's clock is one hour after the recording: the first span has passed by then, the second has not.
PASSED_MS = 30 * 60_000
OPEN_MS = 24 * 3_600_000
WAIT_S = 120

APP = """
import { app, tell, value } from "roomkeeper:app";

const total = value<number>("total");
const add = (amount: number) => total.set((total.get() ?? 0) + amount);

export default app({
  on: {
    add({ amount }) { add(amount); return total.get(); },
    later({ to, amount, after }) { tell(to, { type: "due", amount }, after); },
  },
  told: { due({ amount }) { add(amount); } },
  views: { total: () => total.get() ?? 0 },
});
"""


def wait_for(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_S
    while not is_done():
        if time.monotonic() > deadline:
            sys.exit(f"release-data.py: waited {WAIT_S} s for {what}")
        time.sleep(0.1)


class Cluster:
    """Processes of the release. Their data directories have relative paths, so that no file names the folder."""

    def __init__(self, binary: Path, folder: Path, size: int) -> None:
        self.binary, self.folder, self.size = binary, folder, size
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    @staticmethod
    def address(node: int, port: int) -> str:
        """Port 0 is for clients, 1 for peers, 2 for operators."""
        return f"{HOST}:{FIRST_PORT + 10 * node + port}"

    def start(self, *nodes: int) -> None:
        for node in nodes:
            args = ["serve", "--data-dir", f"node{node}", "--listen", self.address(node, 0)]
            args += ["--listen-peer", self.address(node, 1), "--listen-admin", self.address(node, 2)]
            args += ["--bootstrap", "--initial-nodes", str(self.size)] if node == 1 else ["--join", self.address(1, 1)]
            env = {"PATH": os.environ["PATH"], **ACCESS, **SETTINGS}
            with (self.folder / "nodes.log").open("ab") as log:
                self.running[node] = subprocess.Popen([self.binary, *args], cwd=self.folder, env=env, stdout=log, stderr=log)
        wait_for("the nodes to be ready", lambda: all(self.is_ready(node) for node in nodes))

    def is_ready(self, node: int) -> bool:
        if self.running[node].poll() is not None:
            sys.exit(f"release-data.py: node {node} has exited:\n{(self.folder / 'nodes.log').read_text()}")
        try:
            with self.opener.open(f"http://{self.address(node, 0)}/readyz", timeout=5):
                return True
        except OSError:
            return False

    def stop(self, node: int) -> None:
        self.running[node].terminate()
        status = self.running[node].wait(WAIT_S)
        del self.running[node]
        if status != 0:
            sys.exit(f"release-data.py: node {node} stopped with status {status}")

    def kill(self) -> None:
        for process in self.running.values():
            process.kill()
            process.wait()
        self.running.clear()

    def ask(self, method: str, path: str, user: str = "ann", body: Json | None = None) -> Json:
        """Sends a request to node 1, which relays it to the room's owner."""
        url = f"http://{self.address(1, 0)}{path}{'&' if '?' in path else '?'}route=proxy"
        # As the test writes JSON: a message that is sent again must have the same bytes.
        data = None if body is None else json.dumps(body, separators=(",", ":"), sort_keys=True, ensure_ascii=False).encode()
        request = urllib.request.Request(url, data, {"Roomkeeper-User": user, "Content-Type": "application/json"}, method=method)
        try:
            with self.opener.open(request, timeout=WAIT_S) as response:
                text = response.read().decode()
        except urllib.error.HTTPError as error:
            sys.exit(f"release-data.py: {method} {path}: {error.code} {error.read().decode()}")
        answer: Json = json.loads(text or "{}")
        return answer

    def has_command(self, *words: str) -> bool:
        return subprocess.run([self.binary, *words, "--help"], capture_output=True, check=False).returncode == 0

    def operate(self, *words: str) -> None:
        command = [str(self.binary), *words, "--admin", f"http://{self.address(1, 2)}"]
        # Without a URL, a command that needs the client port would ask the default one.
        env = {"PATH": os.environ["PATH"], "ROOMKEEPER_URL": f"http://{self.address(1, 0)}"}
        subprocess.run(command, cwd=self.folder, env=env, check=True, stdout=subprocess.DEVNULL)


def token_of(user: str) -> str:
    def encode(part: bytes) -> str:
        return base64.urlsafe_b64encode(part).rstrip(b"=").decode()

    now = int(time.time())
    claims = {"sub": user, "iat": now, "exp": now + OPEN_MS // 1000, "scopes": [{"rooms": "*", "actions": ["history"]}]}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT", "kid": "main"}, claims))
    return f"{signed}.{encode(hmac.digest(TOKEN_KEY.encode(), signed.encode(), 'sha256'))}"


class Recording:
    """Fills a cluster in two parts, and collects what the test needs. Both parts use every kind of command."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.rooms = ["chat", "short", "empty"]
        self.stored: dict[str, list[Any]] = {
            name: [] for name in ("reads", "published", "held", "dropped", "aged", "deleted", "totals", "proven", "tokens")
        }
        self.has_apps = cluster.has_command("app", "deploy")
        self.has_proofs = cluster.has_command("audit", "enable-proofs")
        self.has_revocations = cluster.has_command("token", "revoke")

    def send(self, room: str, user: str, data: list[Any], **fields: int) -> Json:
        messages = [{"id": str(uuid.uuid4()), "data": one} for one in data]
        answer = self.cluster.ask("POST", f"/v1/rooms/{room}/messages", user, {"messages": messages, **fields})
        return {"room": room, "user": user, "messages": messages, "answer": answer}

    def publish(self, room: str, user: str, *data: Any) -> None:
        self.stored["published"].append(self.send(room, user, list(data)))

    def end_hold(self, hold: Json, how: str) -> Json:
        ids = [message["id"] for message in hold["messages"]]
        return self.cluster.ask("POST", f"/v1/rooms/{hold['room']}/{how}", hold["user"], {"ids": ids})

    def create(self, room: str, **body: Any) -> None:
        self.cluster.ask("PUT", f"/v1/rooms/{room}", body=body)

    def prepare(self) -> None:
        self.create("empty")
        self.create("short", options={"retain_messages": 3, "retain_bytes": 4096, "presence": False, "max_members": 7})
        if self.has_apps:
            (self.cluster.folder / "counter.ts").write_text(APP)
            self.cluster.operate("app", "deploy", "counter.ts")
        if self.has_proofs:
            self.cluster.operate("audit", "enable-proofs")
            self.create("ledger", options={"proofs": True})
            self.rooms.append("ledger")
            self.stored["proven"].append("ledger")

    def fill(self, part: int) -> None:
        self.publish("chat", "ann", f"hello {part}")
        self.publish("chat", "bob", {"part": part, "text": "grüße"}, [1, 2.5, None], "third")
        for number in range(4):
            self.publish("short", "ann", number)
        self.fill_holds(part)
        for consumer, offset in (("phone", 2 * part), (f"laptop-{part}", 3)):
            self.cluster.ask("POST", "/v1/rooms/chat/cursors", body={"consumer": consumer, "offset": offset})
        self.fill_rooms(part)
        if self.has_apps:
            room = f"counter:{part}"
            self.publish(room, "ann", {"type": "add", "amount": 5})
            self.publish(room, "ann", {"type": "later", "to": room, "amount": 100, "after": PASSED_MS})
            self.stored["totals"].append({"room": room, "total": 105})
        if self.has_proofs:
            self.publish("ledger", "ann", "one", "two", "three")
        if self.has_revocations:
            self.cluster.operate("token", "revoke", "--user", f"eve-{part}")
            self.stored["tokens"] += [{"token": token_of(f"eve-{part}"), "status": 401}, {"token": token_of("ann"), "status": 200}]

    def fill_holds(self, part: int) -> None:
        for user in ("ann", "bob"):
            self.stored["held"].append(self.send("chat", user, [f"held {part}", "and another"], hold_ms=OPEN_MS))
        confirmed = self.send("chat", "ann", ["confirmed"], hold_ms=OPEN_MS)
        self.stored["published"].append({**confirmed, "answer": self.end_hold(confirmed, "confirm")})
        rolled_back = self.send("chat", "ann", ["rolled back"], hold_ms=OPEN_MS)
        self.end_hold(rolled_back, "rollback")
        self.stored["dropped"] += [rolled_back, self.send("chat", "bob", ["expires"], hold_ms=PASSED_MS)]

    def fill_rooms(self, part: int) -> None:
        aged, deleted, again = f"aged-{part}", f"deleted-{part}", f"again-{part}"
        self.create(aged, options={"retain_ms": PASSED_MS})
        self.publish(aged, "ann", "too old soon")
        self.stored["aged"].append(aged)
        for room in (deleted, again):
            self.send(room, "ann", ["of the first life"])
            self.cluster.ask("DELETE", f"/v1/rooms/{room}")
        self.stored["deleted"].append(deleted)
        self.publish(again, "bob", "of the second life")
        self.rooms.append(again)
        # The least loaded shard may be the one that the name hashes to.
        for attempt in range(50):
            placed = f"placed-{part}-{attempt}"
            self.create(placed, placement="least_loaded")
            if self.cluster.ask("GET", f"/v1/rooms/{placed}")["placed"]:
                self.publish(placed, "ann", "on another shard")
                self.rooms.append(placed)
                return
        sys.exit("release-data.py: no room was placed on another shard")

    def read(self, path: str, user: str = "ann", fields: tuple[str, ...] | None = None) -> None:
        answer = self.cluster.ask("GET", path, user)
        kept = answer if fields is None else {field: answer[field] for field in fields}
        self.stored["reads"].append({"path": path, "user": user, "answer": kept})

    def finish(self) -> Json:
        for room in self.rooms:
            self.read(f"/v1/rooms/{room}", fields=("life", "shard", "placed", "first", "next", "messages", "bytes", "options"))
            self.read(f"/v1/rooms/{room}/messages", fields=("items",))
        for user in ("ann", "bob"):
            for consumer in ("phone", "laptop-1", "laptop-2", "unused"):
                self.read(f"/v1/rooms/chat/cursors/{consumer}", user)
        if self.has_proofs:
            self.read("/v1/rooms/ledger/proofs?from=1")
            self.read("/v1/proof-keys")
        return {"time_s": int(time.time()), "nodes": self.cluster.size, "settings": ACCESS, "rooms": self.rooms, **self.stored}


def record(cluster: Cluster, is_killed: bool) -> Json:
    """A clean stop flushes a node's rows. After kill -9 it has to apply its log again from there.

    A single node restarts between the parts. Of three nodes, the third stops between them; in the end the first one stops and the
    second is killed. So each has applied a different part of the logs.
    """
    cluster.start(*range(1, cluster.size + 1))
    recording = Recording(cluster)
    recording.prepare()
    recording.fill(1)
    cluster.stop(cluster.size)
    if cluster.size == 1:
        cluster.start(1)
    recording.fill(2)
    stored = recording.finish()
    if not is_killed or cluster.size > 1:
        cluster.stop(1)
    cluster.kill()
    return stored


def pack(folder: Path, archive: Path) -> None:
    """Leaves out RocksDB's text logs, which name paths and the machine, and the files' owners and times."""
    with gzip.GzipFile(archive, "wb", mtime=0) as zipped, tarfile.open(fileobj=zipped, mode="w") as tar:
        for path in sorted([folder / "stored.json", *folder.glob("node*/**/*")]):
            if not path.is_file() or path.name.startswith("LOG"):
                continue
            if str(folder).encode() in path.read_bytes():
                sys.exit(f"release-data.py: {path} names its folder")
            entry = tarfile.TarInfo(str(path.relative_to(folder)))
            entry.size = path.stat().st_size
            with path.open("rb") as file:
                tar.addfile(entry, file)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the release's commit, which names its folder")
    parser.add_argument("binary", type=Path, help="roomkeeper, built from that commit")
    args = parser.parse_args()
    target = Path(__file__).resolve().parent.parent / "chaos-tests/tests/releases" / args.commit
    target.mkdir(parents=True, exist_ok=True)
    for name, size, is_killed in (("one-stopped", 1, False), ("one-killed", 1, True), ("three", 3, True)):
        with tempfile.TemporaryDirectory() as temporary:
            folder = Path(temporary)
            cluster = Cluster(args.binary.resolve(), folder, size)
            try:
                stored = record(cluster, is_killed)
            finally:
                cluster.kill()
            (folder / "stored.json").write_text(json.dumps(stored, indent=1, sort_keys=True))
            archive = target / f"{name}.tar.gz"
            pack(folder, archive)
            print(f"{archive}: {archive.stat().st_size // 1024} KiB")


if __name__ == "__main__":
    main()
