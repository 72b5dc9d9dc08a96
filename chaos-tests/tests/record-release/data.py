#!/usr/bin/env python3
"""Adds the data directories of a release to the tests (docs/testing.md).

    chaos-tests/tests/record-release/data.py COMMIT PATH/TO/roomkeeper PATH/TO/SOURCE

Runs the release's binary on loopback, fills small clusters, and writes chaos-tests/tests/releases/COMMIT/*.tar.gz.
Each archive has stored.json: what was asked of the release, and what it answered. Beside it are the nodes' directories,
a backup with exports, or the folder of `init`, and the objects of files in S3.
chaos-tests/tests/e2e/smoke/releases opens every archive there with today's code.
"""

import argparse
import base64
import gzip
import json
import random
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import uuid
from collections.abc import Callable
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from release_cluster import ACCESS, FIRST_PORT, HOST, OPEN_MS, OPENED_AFTER_S, PASSED_MS, TOKEN_KEY, Cluster, Json, token_of, wait_for
from release_format4 import Format4, check_follow_ups
from release_format5 import VERDICT, Format5
from release_format6 import Format6, record_drill
from release_format7 import Format7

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
CALLER = """
import { app, call, value } from "roomkeeper:app";

const total = value<number>("total");

export default app({
  on: { ask: ({ stream }) => call("bot", { question: "how much?" }, { reply: "answered", context: 20, stream }) },
  told: { answered({ body, context, error }) { total.set((total.get() ?? 0) + context + (error === "interrupted" ? 300 : body)); } },
  views: { total: () => total.get() ?? 0 },
});
"""
# Replaces the recording's folder in the configuration that `init` wrote.
SETUP_DIR = "/etc/roomkeeper"


class Backend(ThreadingHTTPServer):
    """Receives the webhooks, calls and checks. The test listens at the same address, so each recording draws its own."""

    def __init__(self) -> None:
        host = f"127.28.{random.randrange(256)}.{random.randrange(1, 255)}"
        super().__init__((host, FIRST_PORT), BackendRequest)
        self.address = f"{host}:{FIRST_PORT}"
        self.is_answering = True
        self.keys: set[str] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class BackendRequest(BaseHTTPRequestHandler):
    server: Backend

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.keys.add(self.headers.get("Idempotency-Key", ""))
        if self.path == "/check":
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(json.dumps(VERDICT).encode())
        elif self.server.is_answering:
            self.send_response_only(204)
            self.end_headers()
        else:
            # Keeps the request open until the node disconnects.
            self.rfile.read()


class Recording:
    """Fills a cluster in two parts, and collects what the test needs. Both parts use every kind of command."""

    def __init__(self, cluster: Cluster, source: Path, is_backup: bool = False) -> None:
        self.cluster = cluster
        self.rooms = ["chat", "short", "empty"]
        self.stored: dict[str, list[Any]] = {
            name: [] for name in ("reads", "published", "held", "dropped", "aged", "deleted", "totals", "proven", "tokens")
        }
        self.has_apps = cluster.has_command("app", "deploy")
        self.has_proofs = cluster.has_command("audit", "enable-proofs")
        self.has_revocations = cluster.has_command("token", "revoke")
        self.has_format_3 = cluster.has_command("webhook", "add")
        stored_format = cluster.ask("GET", "/v1/cluster").get("format", 0)
        self.format_7 = Format7(cluster, is_backup, source) if stored_format >= 7 else None
        self.format_6 = Format6(cluster, is_backup) if stored_format == 6 else self.format_7
        self.format_5 = Format5(cluster, is_backup) if stored_format == 5 else self.format_6
        self.format_4 = Format4(cluster) if stored_format == 4 else self.format_5
        self.stored |= {name: [] for name in ("changes", "forbidden", "admin_reads", "erasing")}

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
        if self.format_7:
            self.format_7.prepare()
        self.begun = time.monotonic()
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
        if self.has_format_3:
            self.create("team", options={"access": "granted"})
            self.cluster.ask("PATCH", "/v1/rooms/team", body={"options": {"max_members": 50}})
            self.rooms += ["team", "long", "forum"]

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
        if self.has_format_3:
            self.fill_blocks()
            self.fill_grants(part)
            self.fill_erasure(part)
        if self.format_4:
            self.format_4.fill(part)

    def restart(self) -> None:
        """Restarts a single node between the parts. So the first part's files are embedded, and the second part's are in S3."""
        self.cluster.stop(1)
        if self.format_5:
            self.cluster.use_s3()
        self.cluster.start(1)

    def change(self, room: str, how: str, **message: Any) -> None:
        body = {"messages": [{"id": str(uuid.uuid4()), **message}]}
        answer = self.cluster.ask("POST", f"/v1/rooms/{room}/{how}", body=body)
        self.stored["changes"].append({"room": room, "how": how, "body": body, "offsets": answer["offsets"]})

    def fill_blocks(self) -> None:
        """Writes more than one block of 16 KiB. The second part changes messages in a block that the first part stored."""
        self.send("long", "ann", [f"{number} {'long ' * 200}" for number in range(20)])
        items = self.cluster.ask("GET", "/v1/rooms/long/messages?from=5")["items"]
        edited, redacted, *_ = (item["id"] for item in items if "data" in item)
        self.change("long", "edit", ref=edited, data="edited")
        self.change("long", "edit", ref=redacted, data="edited, then redacted")
        self.change("long", "redact", ref=redacted)
        self.change("long", "messages", ref=edited, data="a reaction", unread=False)

    def fill_grants(self, part: int) -> None:
        reader = f"lee-{part}@example.com"
        revoked = f"kim-{part}"
        self.cluster.ask("PUT", f"/v1/rooms/~{reader}:grants", reader)
        self.publish("team", "ann", "before the grant")
        self.cluster.ask("POST", "/v1/rooms/team/grant", body={"user": reader, "actions": ["history"], "since": "now"})
        self.cluster.ask("POST", "/v1/rooms/team/grant", body={"user": revoked})
        self.send("team", revoked, ["before the revocation"])
        self.cluster.ask("POST", "/v1/rooms/team/revoke", body={"user": revoked})
        self.stored["forbidden"].append({"room": "team", "user": revoked})
        notices = f"/v1/rooms/~{reader}:grants/messages"
        wait_for("the notice", lambda: bool(self.cluster.ask("GET", notices, reader)["items"]))
        self.read(notices, reader, ("items",))

    def erase(self, user: str, room: str) -> str:
        """Begins to erase a user who has a message in the room. Returns the erasure's path."""
        self.send(room, user, ["to be erased"])
        path = f"/v1/erasures/~{user}"
        self.cluster.ask_admin("POST", path, {"revoke_for_ms": OPEN_MS})
        return path

    def fill_erasure(self, part: int) -> None:
        self.stored["tokens"].append({"token": token_of(f"zed-{part}"), "status": 401})
        path = self.erase(f"zed-{part}", "forum")
        wait_for("the erasure", lambda: self.cluster.ask_admin("GET", path)["finished"] is not None)
        self.stored["admin_reads"].append({"path": path, "answer": self.cluster.ask_admin("GET", path)})

    def leave_work_open(self) -> Json:
        """Leaves the webhooks' backlogs, a call, a stream and an erasure unfinished. Returns what the backend has yet to receive."""
        backend = Backend()
        secret = f"whsec_{base64.b64encode(TOKEN_KEY.encode()).decode()}"
        webhook: Json = {"rooms": ["hooked"], "url": f"http://{backend.address}/hook", "secret": secret}
        if self.format_4:
            webhook["batch"] = {"items": 10, "bytes": 8000}
            self.cluster.ask_admin("PUT", "/v1/webhooks/search", webhook | {"secret": f"whsec_{'A' * 32}"})
            self.cluster.ask_admin("POST", "/v1/webhooks/search/secret", {"secret": secret, "overlap_ms": OPEN_MS})
        else:
            self.cluster.ask_admin("PUT", "/v1/webhooks/search", webhook)
        service = {"url": f"http://{backend.address}/bot", "headers": {"x-key": "not a secret"}, "apps": ["caller"]}
        self.cluster.ask_admin("PUT", "/v1/services/bot", service)
        (self.cluster.folder / "caller.ts").write_text(CALLER)
        self.cluster.operate("app", "deploy", "caller.ts")

        def is_cursor_stored(room: str, offset: int) -> bool:
            return any("~cluster:webhooks" in line and f'"offset":{offset}' in line for line in self.cluster.export(room).splitlines())

        self.send("hooked", "ann", ["delivered"])
        if self.format_5:
            self.format_5.add_check(f"http://{backend.address}/check")
            if self.format_6:
                self.format_6.sign_check(secret)
            self.format_5.add_notifier({"url": f"http://{backend.address}/push", "secret": secret})
            self.stored["admin_reads"] += self.format_5.admin_reads()
            wait_for("the notifying webhook's cursor", partial(is_cursor_stored, "notified", 3))
        wait_for("the webhook's cursor", partial(is_cursor_stored, "hooked", 1))
        backend.is_answering = False
        notification = self.format_5.leave_notification() if self.format_5 else None
        removals = {"url": f"http://{backend.address}/deleted", "secret": secret}
        deletion = self.format_6.leave_deletion(removals) if self.format_6 else None
        backlog = self.send("hooked", "ann", ["pending", "also pending"])["messages"]
        call, stream = self.send("caller:a", "ann", [{"type": "ask", "stream": flag} for flag in (False, True)])["answer"]["answers"]
        wait_for("the calls", lambda: {call, stream} <= backend.keys)
        # Two contexts, the interrupted stream, and the 1 that the test's backend answers.
        self.stored["totals"].append({"room": "caller:a", "total": 341})
        self.erase("zoe", "erasing")
        self.stored["erasing"].append({"room": "erasing", "user": "zoe"})
        return {
            "address": backend.address,
            "webhook": webhook,
            "backlog": backlog,
            "call": call,
            "is_rotating": bool(self.format_4),
            "notification": notification,
            "deletion": deletion,
            "is_check_signed": bool(self.format_6),
        }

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
        sys.exit("data.py: no room was placed on another shard")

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
        summary: Json = {"nodes": self.cluster.size, "settings": ACCESS | self.cluster.file_settings, "rooms": self.rooms}
        if self.has_format_3:
            self.read("/v1/rooms/team/grants")
            self.read("/v1/rooms/team/messages", "lee-2@example.com", ("items",))
            self.read("/v1/rooms/long/cursors/unused", "bob")
            summary["backend"] = self.leave_work_open()
        if self.format_4:
            summary["follow_ups"] = self.format_4.follow_ups
        if self.format_7:
            summary["format_7"] = self.format_7.stored()
        if time.monotonic() - self.begun > PASSED_MS / 2000:
            sys.exit("data.py: the recording was so slow that its timers may fire before it ends: try again")
        return {"time_s": int(time.time()), "opened_after_s": OPENED_AFTER_S, **summary, **self.stored}


def record(cluster: Cluster, source: Path, is_killed: bool) -> Json:
    """A clean stop flushes a node's rows. After kill -9 it has to apply its log again from there.

    A single node restarts between the parts. Of three nodes, the third stops between them; in the end the first one stops and the
    second is killed. So each has applied a different part of the logs. From format 4 on, the single node that is killed began as a
    restored backup. From format 6 on, the second of three is killed first, during a redaction.
    """
    cluster.start(*range(1, cluster.size + 1))
    recording = Recording(cluster, source)
    if recording.format_4 and is_killed and cluster.size == 1:
        recording.format_4.restore_cluster()
    recording.prepare()
    recording.fill(1)
    if cluster.size == 1:
        recording.restart()
    else:
        cluster.stop(cluster.size)
    recording.fill(2)
    stored = recording.finish()
    if recording.format_6 and cluster.size > 1:
        stored["redaction"] = recording.format_6.interrupt_redaction()
    if not is_killed or cluster.size > 1:
        cluster.stop(1)
    cluster.kill()
    return stored


def record_backup(cluster: Cluster, source: Path) -> Json:
    """Backs up after each part, so the second backup shares files with the first. Also exports a room of each kind."""
    cluster.start(1)
    recording = Recording(cluster, source, is_backup=True)
    recording.prepare()
    recording.fill(1)
    cluster.operate("backup", "create", "backup")
    recording.restart()
    recording.fill(2)
    stored = recording.finish()
    cluster.operate("backup", "create", "backup")
    # A restore gives each room a new life, and each log of proofs a new name.
    stored["reads"] = [read for read in stored["reads"] if "/proof" not in read["path"]]
    for read in stored["reads"]:
        read["answer"].pop("life", None)
    rooms = ["chat", "short", "empty", "ledger", "counter:1", "team", "long", "forum"]
    if recording.format_4:
        rooms += recording.format_4.EXPORTED
    if recording.format_7:
        rooms += recording.format_7.exported()
    return stored | {"exports": {room: cluster.export(room) for room in rooms}}


def record_setup(cluster: Cluster) -> Json:
    """Runs the node that `init` sets up, publishes with the profile that it leaves, and replaces its token key."""
    setup = cluster.folder / "setup"
    config = setup / "roomkeeper.toml"

    def run(*words: str) -> str:
        env = {"HOME": str(cluster.folder), "ROOMKEEPER_SETUP_DIR": str(setup)}
        return subprocess.check_output([cluster.binary, *words], env=env, text=True)

    run("init", HOST, f"--port={FIRST_PORT + 10}", "--alias=127.0.0.1", "--nodes=1", "--no-start")
    cluster.spawn(1, ["serve", f"--config={config}"], {})
    wait_for("the node to be ready", lambda: cluster.is_ready(1))
    run("room", "publish", "lobby", "stored by the release")
    token_keys = None
    if cluster.has_command("token", "keys"):
        run("token", "rotate-key")
        run("token", "retire-key", "main")
        token_keys = json.loads(run("token", "keys", "--json"))
    cluster.stop(1)
    config.write_text(config.read_text().replace(str(setup), SETUP_DIR))
    addresses = [cluster.address(1, port) for port in range(3)]
    return {"time_s": int(time.time()), "folder": SETUP_DIR, "addresses": addresses, "token_keys": token_keys}


def pack(folder: Path, kept: str, archive: Path) -> None:
    """Leaves out RocksDB's text logs, which name paths and the machine, and the files' owners and times."""
    with gzip.GzipFile(archive, "wb", mtime=0) as zipped, tarfile.open(fileobj=zipped, mode="w") as tar:
        for path in sorted([folder / "stored.json", *folder.glob(f"{kept}/**/*"), *folder.glob("s3/**/*")]):
            if not path.is_file() or path.name.startswith("LOG"):
                continue
            if str(folder).encode() in path.read_bytes():
                sys.exit(f"data.py: {path} names its folder")
            entry = tarfile.TarInfo(str(path.relative_to(folder)))
            entry.size = path.stat().st_size
            entry.mode = path.stat().st_mode & 0o777
            with path.open("rb") as file:
                tar.addfile(entry, file)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the release's commit, which names its folder")
    parser.add_argument("binary", type=Path, help="roomkeeper, built from that commit")
    parser.add_argument("source", type=Path, help="that commit's files with its built packages, as add.py leaves them")
    args = parser.parse_args()
    target = Path(__file__).resolve().parents[3] / "chaos-tests/tests/releases" / args.commit
    target.mkdir(parents=True, exist_ok=True)
    # The archive, the command that the release needs for it, its nodes, its folders and its recording.
    archives: list[tuple[str, str, int, str, Callable[[Cluster], Json]]] = [
        ("setup", "init", 1, "setup", record_setup),
        ("drill", "outbound", 1, "node*", record_drill),
        ("backup", "backup", 1, "backup", partial(record_backup, source=args.source)),
        ("one-stopped", "serve", 1, "node*", partial(record, source=args.source, is_killed=False)),
        ("one-killed", "serve", 1, "node*", partial(record, source=args.source, is_killed=True)),
        ("three", "serve", 3, "node*", partial(record, source=args.source, is_killed=True)),
    ]
    for name, command, size, kept, fill in archives:
        with tempfile.TemporaryDirectory() as temporary:
            folder = Path(temporary)
            cluster = Cluster(args.binary.resolve(), folder, size)
            archive = target / f"{name}.tar.gz"
            if archive.exists() or not cluster.has_command(command):
                continue
            try:
                stored = fill(cluster)
            finally:
                cluster.kill()
            (folder / "stored.json").write_text(json.dumps(stored, indent=1, sort_keys=True))
            pack(folder, kept, folder / archive.name)
            if "follow_ups" in stored:
                check_follow_ups(cluster, stored)
            shutil.copy(folder / archive.name, archive)
            print(f"{archive}: {archive.stat().st_size // 1024} KiB")


if __name__ == "__main__":
    main()
