"""Fills a release's cluster with what format 6 added, and lists follow-ups as release_format4.py does."""

import sys
import time
import uuid
from typing import Any

from release_cluster import ACCESS, Cluster, Json, wait_for
from release_format4 import BOB, batch, error
from release_format5 import CAT, Format5

# A replica writes its cache of 256 KiB at once, and puts the values of 4 KiB or more into its heap.
HEAP_MESSAGES = 64
HEAP_MESSAGE_BYTES = 5 << 10
# Only rooms with 256 items or more get stored filters.
SEARCHED_MESSAGES = 300
PARTS = 2_048
# One log entry of a redaction rewrites this many.
PARTS_PER_STEP = 128
SUMMARY = "views/~cluster:summary"


class Format6(Format5):
    EXPORTED = (*Format5.EXPORTED, "marks-1")

    def fill(self, part: int) -> None:
        super().fill(part)
        self.fill_marks(f"marks-{part}")
        self.fill_creators(f"claimed-{part}")
        # One part is enough, and keeps the archives small. A node that stops after it flushes its heap.
        if part == 1:
            self.fill_heap("heap")
            self.fill_filters("searched")

    def write_all(self, room: str, data: list[Any], per_request: int, **fields: str) -> list[str]:
        """Stores a message for each of `data`. Returns their ids, which are consecutive, so that they compress."""
        first = uuid.uuid4().int >> 16 << 16
        ids = [str(uuid.UUID(int=first + number)) for number in range(len(data))]
        messages = [{"id": message, "data": one, **fields} for message, one in zip(ids, data, strict=True)]
        for start in range(0, len(messages), per_request):
            self.cluster.ask("POST", f"/v1/rooms/{room}/messages", body={"messages": messages[start : start + per_request]})
        return ids

    def fill_marks(self, room: str) -> None:
        """Bob has answered, and Cat's grant began with nothing unread. Neither has a cursor."""
        path = f"/v1/rooms/{room}"
        self.cluster.ask("PUT", path, body={"members": [{"user": "bob"}]})
        question = self.write(room, data="answered")
        self.write(room, user="bob", data="answer")
        self.write(room, data="before the grant")
        self.cluster.ask("POST", f"{path}/grant", body={"user": "cat", "unread": False})
        self.write(room, data="after the grant")
        self.write(room, user="bob", ref=question, thread=True, data="in the thread")

        self.expect(f"GET {path}/{SUMMARY}", {"value": {"committed": 0, "unread": 2}}, headers=BOB)
        self.expect(f"GET {path}/{SUMMARY}", {"value": {"committed": 0, "unread": 1}}, headers=CAT)
        self.expect(f"GET {path}/{SUMMARY}", {"value": {"thread_unread": 1, "threads": [{"root": question, "unread": 1}]}})

    def fill_creators(self, room: str) -> None:
        """A stranger has taken the name of Ann's conversation with Bob."""
        self.cluster.ask("PUT", f"/v1/rooms/{room}", "eve", {"members": [{"user": "ann"}]})
        self.expect(f"PUT /v1/rooms/{room}", error("already_exists"), {"members": [{"user": "bob"}], "if_missing": True})
        self.expect(f"PUT /v1/rooms/{room}", {"existed": True}, {"members": [{"user": "eve"}], "if_missing": True})

    def fill_heap(self, room: str) -> None:
        """Stores blocks and a file's piece in the heap. A redaction then leaves a dead value there."""
        path = f"/v1/rooms/{room}"
        texts = [f"{number} ".ljust(HEAP_MESSAGE_BYTES, "h") for number in range(HEAP_MESSAGES)]
        self.cluster.ask("PUT", path)
        content = "piece " * 2_000
        file = self.upload(room, content)
        ids = self.write_all(room, texts, per_request=16)
        self.write(room, data="with a file", files=[file])
        self.write(room, "redact", ref=ids[0])

        items: list[Json] = [{"redacted": True}, *({"data": text} for text in texts[1:])]
        for start in range(0, HEAP_MESSAGES, 16):
            self.expect(f"GET {path}/messages?from={start + 1}&limit=16", {"items": items[start : start + 16]})
        self.expect(f"GET {path}/files/{file['id']}", content)
        self.expect(f"POST {path}/redact", {"offsets": [HEAP_MESSAGES + 3]}, batch(ref=ids[20]))
        self.expect(f"GET {path}/messages?from=20&limit=3", {"items": [items[19], {"redacted": True}, items[21]]})

    def fill_filters(self, room: str) -> None:
        """Has every node store the room's filters. They lack a later message, and a later edit of a message that they cover."""
        path = f"/v1/rooms/{room}"
        ids = self.write_all(room, ["needle" if number == 70 else "hay" for number in range(SEARCHED_MESSAGES)], per_request=100)
        self.cluster.ask("POST", f"{path}/search", body={"q": "needle"})
        life = self.cluster.ask("GET", path)["life"]
        folders = [self.cluster.folder / f"node{node}/search/{life}" for node in self.cluster.running]
        wait_for("the filters", lambda: all((folder / "manifest").exists() and len(list(folder.iterdir())) > 1 for folder in folders))
        later = self.write(room, data="a later needle")
        self.write(room, "edit", ref=ids[140], data="thimble")

        def expect_hits(query: str, *found: str) -> None:
            self.expect(f"POST {path}/search", {"hits": [{"message": {"id": message}} for message in found]}, {"q": query})

        expect_hits("needle", later, ids[70])
        expect_hits("thimble", ids[140])
        self.expect(f"POST {path}/redact", {"offsets": [SEARCHED_MESSAGES + 3]}, batch(ref=ids[70]))
        expect_hits("needle", later)

    def sign_check(self, secret: str) -> None:
        check = {"rooms": ["checked"], "service": "moderate", "timeout_ms": 60_000, "secret": secret}
        self.cluster.ask_admin("PUT", "/v1/checks/safety", check)

    def leave_deletion(self, webhook: Json) -> Json:
        """Deletes a room while its webhook gets no answer. Returns the event that the backend has yet to receive."""
        self.cluster.ask_admin("PUT", "/v1/webhooks/removals", webhook | {"rooms": ["doomed"]})
        self.cluster.ask("PUT", "/v1/rooms/doomed")
        self.cluster.ask("DELETE", "/v1/rooms/doomed")
        return {"type": "room.items", "data": {"room": "doomed", "items": [{"kind": "deletion"}]}}

    def write_stream(self, room: str, parts: int) -> str:
        stream = self.write(room, stream="open", data="opened")
        self.write_all(room, ["part"] * parts, per_request=256, ref=stream, stream="part")
        self.write(room, data="kept")
        return stream

    def measure_redacted(self, parts: int) -> int:
        """Returns the bytes of a room with a redacted stream, which is short enough for one step."""
        room = f"redacted-{parts}"
        self.write(room, "redact", ref=self.write_stream(room, parts))
        return int(self.cluster.ask("GET", f"/v1/rooms/{room}")["bytes"])

    def interrupt_redaction(self) -> Json:
        """Redacts a long stream, and kills node 2 between the steps. Node 3 must have stopped, so that node 1 loses its quorum."""
        room = "redacting"
        path = f"/v1/rooms/{room}"

        def read_copy() -> Json:
            return self.cluster.ask("GET", f"{path}?replica=local")

        stream = self.write_stream(room, PARTS)
        self.expect(f"GET {path}/messages?from=2&limit=1", {"items": [{"redacted": True}]})
        self.expect(f"GET {path}/messages?from={PARTS + 1}&limit=2", {"items": [{"redacted": True}, {"data": "kept"}]})
        self.expect(f"POST {path}/search", {"hits": []}, {"q": "part"})
        one, two = (self.measure_redacted(parts) for parts in (1, 2))
        final_bytes = one + (PARTS - 1) * (two - one)
        if self.cluster.ask("GET", path)["bytes"] < final_bytes + PARTS:
            sys.exit("data.py: a room's bytes do not show how many parts still have content")

        applied = read_copy()["applied"]
        self.write(room, "redact", ref=stream)
        wait_for("node 1 to apply the redaction", lambda: read_copy()["next"] == PARTS + 4, pause_s=0)
        self.cluster.kill(2)
        entries = read_copy()["applied"] - applied
        # Node 1 may still apply the steps that were committed, and commit those in the log of node 2.
        if entries * PARTS_PER_STEP > PARTS // 2:
            sys.exit("data.py: the redaction was almost complete before node 2 was killed: try again")
        return {"room": room, "parts": PARTS, "entries": entries, "final_bytes": final_bytes}


def record_drill(cluster: Cluster) -> Json:
    """Restores a backup that has a service, so that the cluster pauses its outbound requests."""
    cluster.start(1)
    cluster.ask_admin("PUT", "/v1/services/bot", {"url": f"http://{cluster.address(0, 0)}/bot"})
    cluster.operate("backup", "create", "origin")
    cluster.restore("origin", "--drill")
    wait_for("the pause", lambda: cluster.ask_admin("GET", "/v1/outbound")["paused"])
    cluster.stop(1)
    unused = ("rooms", "reads", "published", "held", "dropped", "aged", "deleted", "totals", "proven", "tokens")
    return {"time_s": int(time.time()), "nodes": 1, "settings": ACCESS} | {name: [] for name in unused}
