"""Calls every operation of the OpenAPI document, on rooms with enough in them that optional fields appear."""

import base64
import json
import re
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from contract import TIMEOUT_S

ROOM = "team:lunch"
SECRET = "whsec_" + base64.b64encode(bytes(32)).decode()
DAY_MS = 86_400_000
TUS = {"Tus-Resumable": "1.0.0"}
APP = """import { app, table } from "roomkeeper:app";
const rows = table<number>("rows");
export default app({
  session: { idle: "20m", lifetime: "1h" },
  on: { add() { console.log("added"); rows.set("key", 1); return 1; } },
  views: { all: () => rows.list() },
});"""


def new_id():
    return str(uuid.uuid4())


def wait_for(what, find):
    deadline = time.monotonic() + TIMEOUT_S
    while not (found := find()):
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.05)
    return found


class Receiver(ThreadingHTTPServer):
    """The backend that gets the webhooks' events and the checks."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.received = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def wait_for(self, kind):
        wait_for(kind, lambda: any(found == kind for found, _, _ in self.received))


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.received.append((body.get("type", "check"), self.headers, body))
        results = [{"refuse": "no"} if message.get("data") == "rude" else {"ok": True} for message in body.get("messages", [])]
        reply = json.dumps({"results": results}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        """Prints nothing."""


def publish(api, room, data, user="ann", **fields):
    message = {"id": new_id(), "data": data, **fields}
    api.call("publish", {"messages": [message]}, room=room, user=user)
    return message["id"]


def add_receivers(api, receiver):
    webhook = {"rooms": ["team:*"], "url": receiver.url, "secret": SECRET}
    api.call("putWebhook", webhook | {"batch": {"items": 10}}, name="items")
    api.call("saveWebhook", webhook | {"notify": {"delay_ms": 1000}}, name="unread")
    api.call("saveService", {"url": receiver.url, "headers": {"X-Key": "key"}, "apps": None}, name="judge")
    api.call("putService", {"apps": ["counter"]}, name="judge")
    api.call("saveCheck", {"rooms": ["team:*"], "service": "judge", "secret": SECRET, "timeout_ms": 5000}, name="manners")
    api.call("putCheck", {"on_failure": "accept"}, name="manners")


def upload(api):
    def create():
        response = api.call("createUpload", room=ROOM, user="ann", headers=TUS | {"Upload-Length": "4"})
        return re.search(r"uploads/([\w-]+)", response.headers["Location"])[1]

    api.call("deleteUpload", room=ROOM, id=create(), user="ann", headers=TUS)
    file = create()
    api.call("upload", room=ROOM, id=file, user="ann", headers=TUS)
    headers = TUS | {"Upload-Offset": "0", "Content-Type": "application/offset+octet-stream"}
    api.call("appendUpload", b"soup", room=ROOM, id=file, user="ann", headers=headers)
    return file


def write_conversation(api):
    ann = {"room": ROOM, "user": "ann"}
    options = {"presence": True, "retain_ms": DAY_MS, "proofs": True, "max_members": 9}
    api.call("create", {"members": [{"user": "bob"}], "meta": {"title": "Lunch"}, "receipts": True, "options": options}, **ann)
    api.call("create", {"if_missing": True}, **ann)
    api.call("setOptions", {"options": {"retain_messages": 1000, "retain_bytes": None}}, **ann)
    api.call("describe", {"meta": {"title": "Soup"}}, **ann)
    api.call("grant", {"user": "cat", "since": "now"}, **ann)
    api.call("restrict", {"user": "cat", "until": int(time.time() * 1000) + DAY_MS}, **ann)
    api.call("notify", {"level": "all", "muted_until": int(time.time() * 1000) + DAY_MS}, **ann)
    file = upload(api)
    files = [{"id": file, "name": "menu.txt", "type": "text/plain", "size": 4}]
    first = publish(api, ROOM, {"text": "soup?"}, mentions={"users": ["bob"]}, files=files, sent=int(time.time() * 1000))
    publish(api, ROOM, "👍", "bob", ref=first, unread=False)
    api.call("edit", {"messages": [{"id": new_id(), "ref": first, "data": {"text": "soup today?"}}]}, **ann)
    publish(api, ROOM, {"text": "with bread"}, ref=first, thread=True)
    api.call("redact", {"messages": [{"id": new_id(), "ref": publish(api, ROOM, "oops")}]}, **ann)
    stream = publish(api, ROOM, {"text": ""}, stream="open")
    publish(api, ROOM, "so", ref=stream, stream="part", part_index=0)
    publish(api, ROOM, "up", ref=stream, stream="end")
    api.call("publish", {"messages": [{"id": new_id(), "data_b64": "AAE="}]}, **ann)
    api.call("publish", {"messages": [{"id": new_id(), "data": "rude"}]}, **ann, expect=422)
    api.call("publish", {"messages": [{"id": new_id(), "data": 1}], "expect": 1}, **ann, expect=409)
    api.call("publish", {"messages": [{"id": new_id(), "data": 1}]}, room=ROOM, user="cat", expect=403)
    api.call("signal", {"data": "typing"}, **ann)
    for operation in ("confirm", "rollback"):
        held = new_id()
        api.call("publish", {"messages": [{"id": held, "data": 1}], "hold_ms": DAY_MS}, room="holds", user="ann")
        api.call(operation, {"ids": [held]}, room="holds", user="ann")
    return file


def read_conversation(api, file):
    bob = {"room": ROOM, "user": "bob"}
    api.call("history", **bob, **{"from": "beginning"})
    page = api.call("history", **bob, current="true", threads="true")
    api.call("history", **bob, current="true", last=1)
    api.call("rooms", user="bob", last="true", page=5, consumer="read", limit=1, prefix="team:")
    for operation in ("room", "presence", "checkpoint", "proofs"):
        api.call(operation, **bob)
    api.call("consistency", **bob, **{"from": 1})
    api.call("grants", room=ROOM, user="ann", limit=2, after="ann")
    api.call("deletions", room=ROOM, user="ann", retain_messages=1)
    api.call("view", **bob, view="~cluster:summary")
    api.call("search", {"q": "soup", "limit": 1}, user="bob")
    api.call("searchRoom", {"has": "file"}, **bob)
    api.call("unread", {}, user="bob")
    api.call("notifications", {"offset": next(item for item in page["items"] if "files" in item)["offset"]}, **bob)
    api.call("links", {"files": [file]}, **bob)
    api.call("download", **bob, id=file)
    api.call("file", **bob, id=file)
    api.call("cursor", **bob, consumer="read")
    return page


def use_streams(api):
    api.call("ticket", room=ROOM, user="bob")
    api.call("followRoom", room=ROOM, user="bob", last=1).close()
    opened = api.call("openConnection", {"id": 1, "hello": {"user": "bob", "device": "phone"}}, poll="true")
    headers = {"Roomkeeper-Connection": re.search(r"rkc_\S+", opened.text)[0]}
    api.call("sendFrames", json.dumps({"id": 2, "join": {"room": ROOM}}).encode(), seq=1, headers=headers)
    api.call("pollFrames", after=1, headers=headers).close()
    wait_for("a member", lambda: api.call("presence", room=ROOM, user="ann")["members"])
    api.call("closeConnection", headers=headers)


def manage_people(api):
    api.call("direct", {"user": "ann", "other": "dan"})
    api.call("block", user="ann", other="dan", headers={"Roomkeeper-User": "ann"})
    api.call("showUser", user="ann", headers={"Roomkeeper-User": "ann"})
    api.call("unblock", user="ann", other="dan", headers={"Roomkeeper-User": "ann"})
    api.call("revoke", {"user": "cat"}, room=ROOM, user="ann")
    api.call("leaveRoom", user="bob", room=ROOM, headers={"Roomkeeper-User": "bob"})
    api.call("revokeTokens", {"subject": {"user": "eve"}})
    api.call("revocations")
    api.call("unrevokeTokens", {"user": "eve"})
    api.call("exportUser", user="dan").close()
    api.call("previewErasures", {"users": ["dan"]}).close()
    api.call("scheduleErasure", {"delay_ms": DAY_MS, "revoke_for_ms": DAY_MS}, user="dan")
    api.call("scheduledErasures")
    api.call("cancelErasure", user="dan")
    api.call("erase", {"revoke_for_ms": DAY_MS, "delete_empty_groups": True}, user="dan")
    api.call("erasure", user="dan")
    api.call("erasures")


def manage_rooms(api):
    exported = api.call("export", room="holds").content
    api.call("import", exported, room="copy", headers={"Content-Type": "application/x-ndjson"})
    api.call("keepDeletedRooms", {"keeping": True})
    for room in ("copy", "holds"):
        api.call("delete", room=room)
    copy, holds = api.call("deletedRooms")["rooms"]
    wait_for("the undelete", lambda: api.call("undeleteRoom", life=copy["life"]))
    api.call("purgeRoom", life=holds["life"])
    publish(api, "~ann:notes", 1)
    api.call("setOwnRoomOptions", {"options": {"retain_messages": 5}}, room="~ann:notes")
    api.call("deleteOwnRoom", room="~ann:notes")
    api.call("setLimit", {"bytes": 1 << 40, "messages_per_second": None}, subject="prefix:team:")
    api.call("limits")
    api.call("removeLimit", subject="prefix:team:")
    api.call("place", room=ROOM)


def use_apps(api):
    api.call("reserveApp", app="counter")
    for source in (APP, APP + "\n"):
        api.call("deployApp", {"entry": "counter.ts", "files": {"counter.ts": source}}, app="counter")
    api.call("rollBackApp", app="counter")
    session = api.call("beginSession", {"type": "add"}, kind="counter")
    headers = {"Authorization": f"Bearer {session['token']}"}
    api.call("useSession", {"type": "add"}, headers=headers)
    api.call("rows", room=session["room"])
    api.call("appLogs")
    api.call("endSession", headers=headers)
    api.call("rotateSessionKey")
    api.call("apps")
    api.call("removeApp", app="counter")


def operate_cluster(api):
    api.call("beginVerification")
    backup = {key: value for key, value in api.call("cutBackup").items() if key in ("cluster", "time")}
    api.call("readBackup", b"\0").close()
    api.call("reportBackup", backup)
    reads = """cluster healthz readyz routez signIn proofKeys metrics config doctor clusterEvents nodeEvents largestRooms fileUsage outbound
        readOnly lostShards tokenKeys upgrade verifications fileChecks webhooks services checks"""
    for operation in reads.split():
        api.call(operation)
    api.call("activity", during_ms=1)
    api.call("withdrawBackup", backup)
    for operation in ("rotateProofKey", "finishUpgrade", "resumeOutbound", "beginReadOnly", "endReadOnly"):
        api.call(operation)
    former = new_id()
    api.call("adoptFiles", cluster=former)
    api.call("disownFiles", cluster=former)
    api.call("undrainNode", node=1)
    api.call("drainNode", node=1, expect=409)
    api.call("removeNode", node=1, expect=409)
    api.call("recoverShards", [999])
    api.call("addTokenKey", id="main-2", expect=409)
    api.call("retireTokenKey", id="main", expect=409)
    api.call("beginDevice", provider="none", expect=404)
    for operation in ("signInByBrowser", "signInDevice"):
        api.call(operation, {"grant_type": "refresh_token", "refresh_token": "none"}, provider="none", expect=404)


def remove_receivers(api):
    api.call("skipWebhookItem", {"room": ROOM, "offset": 1}, name="items", expect=409)
    api.call("rotateWebhookSecret", {"secret": SECRET, "overlap_ms": 0}, name="items")
    api.call("removeWebhook", name="items")
    api.call("removeCheck", name="manners")
    api.call("removeService", name="judge")


def check_received(api, receiver):
    by_kind = {webhook.path: webhook for webhook in api.webhooks.values()}
    for kind in by_kind:
        receiver.wait_for(kind)
    for kind, headers, body in receiver.received:
        api.check_body(kind, by_kind[kind], body)
        missing = [parameter["name"] for parameter in by_kind[kind].parameters if parameter["name"] not in headers]
        assert not missing, f"{kind} lacks the headers {missing}"


def run(api):
    receiver = Receiver()
    api.call("enableProofs")
    add_receivers(api, receiver)
    page = read_conversation(api, write_conversation(api))
    receiver.wait_for("room.unread")
    for consumer in ("read", "~start"):
        api.call("commit", {"consumer": consumer, "offset": page["head"] - 1}, room=ROOM, user="bob")
    receiver.wait_for("room.cleared")
    use_streams(api)
    manage_people(api)
    manage_rooms(api)
    use_apps(api)
    operate_cluster(api)
    remove_receivers(api)
    check_received(api, receiver)
