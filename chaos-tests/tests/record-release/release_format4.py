"""Fills a release's cluster with what format 4 added. chaos-tests/tests/record-release/data.py calls it.

Each step stores something, and lists follow-ups: requests that use it after the archive is opened, with the fields of their answers.
chaos-tests/tests/e2e/smoke/releases/follow_ups.rs sends them in order, and repeats those whose result is unknown.
"""

import json
import sys
import urllib.error
import urllib.request
import uuid
from typing import Any

from release_cluster import WAIT_S, Cluster, Json, encode_body, token_of

SESSION_APP = """
import { app, value } from "roomkeeper:app";

const total = value<number>("total");

export default app({
  session: { idle: "8h" },
  on: { add({ amount }) { total.set((total.get() ?? 0) + amount); return total.get(); } },
});
"""
ANN = {"Roomkeeper-User": "ann"}
BOB = {"Roomkeeper-User": "bob"}


def batch(**fields: Any) -> Json:
    """Returns the body that sends one new message or change."""
    return {"messages": [{"id": str(uuid.uuid4()), **fields}]}


def error(code: str) -> Json:
    return {"error": {"code": code}}


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


class Format4:
    """Like the rest of a recording, it runs once for each of two parts."""

    # The rooms whose exports have something that version 1 lacks.
    EXPORTED: tuple[str, ...] = ("threads-1", "streams-1", "imported-1", "trimmed-1")

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.follow_ups: list[Json] = []

    def expect(self, request: str, answer: Json | str, body: Json | str | None = None, headers: dict[str, str] = ANN) -> None:
        method, path = request.split()
        path += f"{'&' if '?' in path else '?'}route=proxy"
        headers = {"Content-Type": "application/json"} | headers
        self.follow_ups.append({"method": method, "path": path, "headers": headers, "body": encode_body(body), "answer": answer})

    def expect_same_page(self, room: str, query: str) -> None:
        path = f"/v1/rooms/{room}/messages?current=true&{query}"
        page = self.cluster.ask("GET", path)
        # A restore changes the life.
        del page["life"]
        self.expect(f"GET {path}", page)

    def write(self, room: str, how: str = "messages", user: str = "ann", **fields: Any) -> str:
        """Stores one message or change, and returns its id."""
        body = batch(**fields)
        self.cluster.ask("POST", f"/v1/rooms/{room}/{how}", user, body)
        return str(body["messages"][0]["id"])

    def fill(self, part: int) -> None:
        self.fill_threads(f"threads-{part}")
        self.fill_streams(f"streams-{part}")
        self.fill_import(f"imported-{part}")
        self.fill_tombstones(f"removed-{part}")
        self.fill_trimmed(f"trimmed-{part}")
        if part == 1:
            (self.cluster.folder / "visit.ts").write_text(SESSION_APP)
            self.cluster.operate("app", "deploy", "visit.ts")
        else:
            # The tickets and sessions of the first part then need the former key.
            self.cluster.ask_admin("POST", "/v1/session-key")
        self.fill_tickets(f"ticketed-{part}", revoked=f"max-{part}")
        self.fill_session()

    def fill_threads(self, room: str) -> None:
        path = f"/v1/rooms/{room}"
        root = self.write(room, data="question")
        self.write(room, user="bob", ref=root, data="reply")
        self.write(room, "redact", ref=self.write(room, ref=root, data="redacted reply"))
        reaction = self.write(room, ref=root, data="reaction", unread=False)
        self.write(room, "edit", ref=root, data="edited question")
        self.write(room, data="unread")
        self.cluster.ask("POST", f"{path}/cursors", "bob", {"consumer": "read", "offset": 1})
        for query in ("only=roots", f"ref={root}", f"ref={root}&only=reactions"):
            self.expect_same_page(room, query)
        summary = {"committed": 1, "unread": 1, "last": {"data": "unread"}}
        self.expect(f"GET {path}/views/~cluster:summary", {"value": summary}, headers=BOB)

        self.expect(f"POST {path}/messages", {"offsets": [8]}, batch(ref=root, data="later reply"))
        self.expect(f"POST {path}/redact", {"offsets": [9]}, batch(ref=reaction))
        self.expect(f"GET {path}/messages?current=true&limit=1", {"items": [{"data": "edited question", "replies": 2}]})
        self.expect(f"GET {path}/messages?current=true&ref={root}", {"items": [{"data": "reply"}, {"data": "later reply"}]})
        self.expect(f"GET {path}/messages?current=true&ref={root}&only=reactions", {"items": []})

    def fill_streams(self, room: str) -> None:
        path = f"/v1/rooms/{room}"
        ended = self.write(room, stream="open", data="ended")
        unfinished = self.write(room, stream="open", data="unfinished")
        for stream in (ended, unfinished):
            self.write(room, stream="part", ref=stream, data="Hel")
        self.write(room, stream="end", ref=ended, data="lo")
        self.expect_same_page(room, "from=beginning")

        self.expect(f"POST {path}/messages", error("gone"), batch(stream="part", ref=ended, data="too late"))
        self.expect(f"POST {path}/messages", error("not_found"), batch(stream="part", ref=unfinished, data="of bob"), BOB)
        self.expect(f"POST {path}/messages", {"offsets": [6]}, batch(stream="end", ref=unfinished, data="p"))
        self.expect(f"GET {path}/messages?current=true&last=1", {"items": [{"parts": ["Hel", "p"], "progress": "ended"}]})
        self.expect(f"POST {path}/redact", {"offsets": [7]}, batch(ref=ended))
        self.expect(f"GET {path}/messages?from=3&to=5", {"items": [{"redacted": True}, {"data": "Hel"}, {"redacted": True}]})

    def fill_import(self, room: str) -> None:
        kept = self.write(room, data="kept")
        export = self.cluster.export(room)
        self.write(room, data="lost")
        life = self.cluster.ask("GET", f"/v1/rooms/{room}")["life"]
        self.cluster.ask("POST", f"/v1/rooms/{room}/import?replace=true", body=export)
        self.expect_lineage(room, life, kept)

    def restore_cluster(self) -> None:
        kept = self.write("restored", data="kept")
        self.cluster.operate("backup", "create", "origin")
        self.write("restored", data="lost")
        life = self.cluster.ask("GET", "/v1/rooms/restored")["life"]
        self.cluster.restore("origin")
        self.expect_lineage("restored", life, kept)

    def expect_lineage(self, room: str, former_life: str, kept: str) -> None:
        """The former life had two messages. Its clients learn that only the first one remains."""
        path = f"/v1/rooms/{room}"
        self.write(room, data="in the new life")
        self.expect(f"GET {path}/events", {"offset": 2, "data": "in the new life"}, headers=ANN | {"Last-Event-ID": f"{former_life}:2"})
        self.expect(f"POST {path}/messages", {"offsets": [1], "duplicates": [True]}, batch(id=kept, data="kept") | {"life": former_life})
        self.expect(f"POST {path}/messages", error("recreated"), batch(data="new") | {"life": former_life})

    def fill_tombstones(self, room: str) -> None:
        """A deleted room is remembered as granted, and importing it does not undo a redaction or a revocation."""
        path = f"/v1/rooms/{room}"
        self.cluster.ask("PUT", path, body={"options": {"access": "granted"}})
        secret = self.write(room, data="secret")
        self.cluster.ask("POST", f"{path}/grant", body={"user": "bob"})
        export = self.cluster.export(room)
        self.write(room, "redact", ref=secret)
        self.cluster.ask("POST", f"{path}/revoke", body={"user": "bob"})
        self.cluster.ask("DELETE", path)

        self.expect(f"POST {path}/messages", error("not_found"), batch(data="of bob"), BOB)
        self.expect(f"POST {path}/import?replace=true", {"room": room}, export)
        self.expect(f"GET {path}/messages?limit=1", {"items": [{"id": secret, "redacted": True}]})
        self.expect(f"GET {path}/messages", error("forbidden"), headers=BOB)

    def fill_trimmed(self, room: str) -> None:
        """Redacting a trimmed message needs its stored sender."""
        self.cluster.ask("PUT", f"/v1/rooms/{room}", body={"options": {"retain_messages": 1}})
        trimmed = self.write(room, user="bob", data="trimmed")
        self.write(room, data="retained")
        self.expect(f"POST /v1/rooms/{room}/redact", {"offsets": [3]}, batch(ref=trimmed), BOB)

    def fill_tickets(self, room: str, revoked: str) -> None:
        self.write(room, data="for the ticket's holder")
        url = f"http://{self.cluster.address(1, 0)}/v1/rooms/{room}/tickets"
        for user, answer in (("ann", {"data": "for the ticket's holder"}), (revoked, error("unauthorized"))):
            ticket = json.loads(self.cluster.send("POST", url, bearer(token_of(user)), None))["ticket"]
            self.expect(f"GET /v1/rooms/{room}/events?from=1&ticket={ticket}", answer, headers={})
        self.cluster.operate("token", "revoke", "--user", revoked)

    def fill_session(self) -> None:
        token = self.cluster.ask("POST", "/v1/sessions/visit", body={"type": "add", "amount": 5})["token"]
        self.expect(f"POST /v1/session?id={uuid.uuid4()}", {"answer": 7}, {"type": "add", "amount": 2}, bearer(token))


def contains(answer: Any, fields: Any) -> bool:
    """Whether `answer` has everything in `fields`."""
    if isinstance(answer, dict) and isinstance(fields, dict):
        return all(name in answer and contains(answer[name], field) for name, field in fields.items())
    if isinstance(answer, list) and isinstance(fields, list):
        return len(answer) == len(fields) and all(map(contains, answer, fields))
    return bool(answer == fields)


def send_follow_up(cluster: Cluster, follow_up: Json) -> Any:
    """Returns the answer's JSON or text, or the first item of an event stream."""
    url = f"http://{cluster.address(1, 0)}{follow_up['path']}"
    request = urllib.request.Request(url, follow_up["body"].encode() or None, follow_up["headers"], method=follow_up["method"])
    try:
        with cluster.opener.open(request, timeout=WAIT_S) as response:
            if response.headers.get_content_type() == "application/json":
                return json.load(response)
            if response.headers.get_content_type() != "text/event-stream":
                return response.read().decode()
            events = (json.loads(line.removeprefix(b"data:")) for line in response if line.startswith(b"data:"))
            return next((event for event in events if "offset" in event), None)
    except urllib.error.HTTPError as refusal:
        return json.load(refusal)


def check_follow_ups(cluster: Cluster, stored: Json) -> None:
    """Opens a finished recording with the release, so that the test demands only what the release itself does."""
    try:
        if "exports" in stored:
            cluster.restore("backup")
            for room, export in stored["exports"].items():
                cluster.ask("POST", f"/v1/rooms/{room}/import?replace=true", body=export)
        else:
            cluster.start(*range(1, cluster.size + 1))
        faults = [
            f"{follow_up['method']} {follow_up['path']}: {answer} lacks {follow_up['answer']}"
            for follow_up in stored["follow_ups"]
            if not contains(answer := send_follow_up(cluster, follow_up), follow_up["answer"])
        ]
    finally:
        cluster.kill()
    if faults:
        sys.exit("\n".join(["data.py: the release gives other answers:", *faults]))
