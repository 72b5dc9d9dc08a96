"""Fills a release's cluster with what format 5 added, and lists follow-ups as release_format4.py does."""

import base64
import uuid

from release_cluster import Cluster, Json, token_of
from release_format4 import ANN, BOB, Format4, batch, bearer, error, send_follow_up

CAT = {"Roomkeeper-User": "cat"}
TUS = ANN | {"Tus-Resumable": "1.0.0", "Content-Type": "application/offset+octet-stream"}
YEAR_2100 = 4_102_444_800_000
# The answer of the check's service to every message, in the recording and in the test.
VERDICT = {"results": [{"refuse": "not here"}]}


class Format5(Format4):
    EXPORTED = (*Format4.EXPORTED, "pair-1", "files-1", "files-2")

    def __init__(self, cluster: Cluster, is_backup: bool) -> None:
        super().__init__(cluster)
        self.is_backup = is_backup

    def fill(self, part: int) -> None:
        super().fill(part)
        self.fill_conversation(f"pair-{part}")
        self.fill_files(f"files-{part}")
        self.fill_uploads(f"uploads-{part}")
        self.fill_limits(f"customer-{part}")
        self.retire_key(f"old-{part}")
        # A cluster with a place refuses an id that is unknown there.
        if not self.cluster.file_settings:
            self.cluster.ask_admin("PUT", f"/v1/files/adopted/{uuid.uuid4()}")

    def fill_conversation(self, room: str) -> None:
        path = f"/v1/rooms/{room}"
        creation = {"meta": {"title": "Lunch"}, "members": [{"user": "bob"}, {"user": "cat"}], "if_missing": True}
        setting = {"level": "mentions", "muted_until": YEAR_2100}
        self.cluster.ask("PUT", path, body=creation)
        self.cluster.ask("POST", f"{path}/describe", body={"meta": {"title": "Soup"}, "receipts": True})
        root = self.write(room, data="soup today", mentions={"all": True})
        self.write(room, ref=root, thread=True, data="read reply")
        self.write(room, ref=root, thread=True, data="unread reply")
        self.write(room, data="for bob", mentions={"users": ["bob"]})
        reaction = self.write(room, user="bob", ref=root, data="+1", unread=False)
        self.write(room, user="cat", ref=root, data="+1", unread=False)
        self.cluster.ask("POST", f"{path}/cursors", "bob", {"consumer": "read", "offset": 3, "lazy": True})
        self.cluster.ask("POST", f"{path}/cursors", "bob", {"consumer": f"thread:{root}", "offset": 4})
        self.cluster.ask("POST", f"{path}/notify", "cat", setting)
        self.cluster.ask("POST", f"{path}/restrict", body={"user": "cat", "until": YEAR_2100})

        summary = f"GET {path}/views/~cluster:summary?args=%7B%22seen%22:true%7D"
        first = f"GET {path}/messages?current=true&threads=true&limit=1"
        self.expect_same_page(room, "from=beginning")
        self.expect(f"PUT {path}", {"existed": True}, creation)
        self.expect(summary, {"value": {"meta": {"title": "Soup"}, "members": ["ann", "bob", "cat"], "seen": {"bob": 3}}})
        self.expect(summary, {"value": {"unread": 1, "mentions": 1}}, headers=BOB)
        self.expect(summary, {"value": {"mentions": 1, "notify": setting, "restricted_until": YEAR_2100}}, headers=CAT)
        self.expect(f"POST {path}/messages", error("forbidden"), batch(data="restricted"), CAT)
        self.expect(f"POST {path}/search", {"hits": [{"message": {"id": root}}]}, {"q": "soup"})
        self.expect(first, {"items": [{"unread_replies": 1, "reaction_totals": [{"users": 2, "own": [reaction]}]}]}, headers=BOB)
        self.expect(f"POST {path}/redact", {"offsets": [9]}, batch(ref=reaction), BOB)
        self.expect(first, {"items": [{"reaction_totals": [{"data": "+1", "users": 1}]}]})

    def upload(self, room: str, *pieces: str, missing: int = 0) -> Json:
        """Sends each piece in one request, and returns the file's description. `missing` more bytes would complete the upload."""
        file = str(uuid.uuid4())
        size = len("".join(pieces)) + missing
        url = f"http://{self.cluster.address(1, 0)}/v1/rooms/{room}/uploads"
        metadata = f"id {base64.b64encode(file.encode()).decode()}"
        self.cluster.send("POST", url, TUS | {"Upload-Length": str(size), "Upload-Metadata": metadata}, None)
        offset = 0
        for piece in pieces:
            self.cluster.send("PATCH", f"{url}/{file}", TUS | {"Upload-Offset": str(offset)}, piece)
            offset += len(piece)
        return {"id": file, "name": "plan.txt", "type": "text/plain", "size": size}

    def fill_files(self, room: str) -> None:
        path = f"/v1/rooms/{room}"
        self.cluster.ask("PUT", path)
        thumbnail = self.upload(room, "thumbnail")["id"]
        file = self.upload(room, "first piece, ", "second piece") | {"width": 8, "height": 6, "thumbnail": thumbnail}
        message = self.write(room, data="with files", files=[file, self.upload(room)])
        removed = self.upload(room, "removed")
        self.write(room, "redact", ref=self.write(room, data="redacted", files=[removed]))

        download = f"GET {path}/files/{file['id']}"
        self.expect_same_page(room, "from=beginning")
        self.expect(download, "first piece, second piece")
        self.expect(download, "piece, second", headers=BOB | {"Range": "bytes=6-18"})
        self.expect(f"GET {path}/files/{thumbnail}", "thumbnail")
        self.expect(f"GET {path}/files/{removed['id']}", error("not_found"))
        self.expect(f"POST {path}/search", {"hits": [{"message": {"id": message}}]}, {"q": "plan", "has": "file"})
        self.expect(f"POST {path}/redact", {"offsets": [4]}, batch(ref=message))
        self.expect(download, error("not_found"))

    def fill_uploads(self, room: str) -> None:
        """Leaves a link, an unfinished upload, and a complete one without a message."""
        path = f"/v1/rooms/{room}"
        self.cluster.ask("PUT", path)
        linked = self.upload(room, "linked")
        self.write(room, data="linked", files=[linked])
        link = self.cluster.ask("POST", f"{path}/links", body={"files": [linked["id"]]})["links"][linked["id"]]
        unfinished = self.upload(room, "begun then, ", missing=len("ended now"))
        unattached = self.upload(room, "unattached")

        # A restore ends all links.
        if not self.is_backup:
            self.expect(f"GET /{link}", "linked", headers={})
        self.expect(f"GET {path}/files/{unattached['id']}", error("not_found"))
        self.expect(f"PATCH {path}/uploads/{unfinished['id']}", "", "ended now", TUS | {"Upload-Offset": str(len("begun then, "))})
        self.expect(f"POST {path}/messages", {"offsets": [2]}, batch(data="attached", files=[unfinished, unattached]))
        self.expect(f"GET {path}/files/{unfinished['id']}", "begun then, ended now")
        self.expect(f"GET {path}/files/{unattached['id']}", "unattached")

    def fill_limits(self, customer: str) -> None:
        """A second message exceeds a limit only if the first one is still counted."""
        self.cluster.ask_admin("PUT", "/v1/limits/own-rooms", {"messages_per_second": 1000, "bytes": 10**9})
        for subject, room in ((f"prefix:{customer}.", f"{customer}.orders"), (f"user:{customer}", f"~{customer}:notes")):
            self.write(room, user=customer, data="a" * 600)
            self.cluster.ask_admin("PUT", f"/v1/limits/{subject}", {"messages_per_second": 500, "bytes": 1000})
            self.expect(f"POST /v1/rooms/{room}/messages", error("too_large"), batch(data="b" * 600), {"Roomkeeper-User": customer})

    def retire_key(self, key: str) -> None:
        """The nodes' settings still list the key."""
        path = "/v1/rooms/chat/messages"
        headers = bearer(token_of("ann", key))
        # Fails unless the token was valid before.
        self.cluster.send("GET", f"http://{self.cluster.address(1, 0)}{path}?route=proxy", headers, None)
        self.cluster.ask_admin("DELETE", f"/v1/token-keys/{key}")
        self.expect(f"GET {path}", error("unauthorized"), headers=headers)

    def add_check(self, url: str) -> None:
        self.cluster.ask("PUT", "/v1/rooms/checked")
        self.cluster.ask_admin("PUT", "/v1/services/moderate", {"url": url})
        self.cluster.ask_admin("PUT", "/v1/checks/safety", {"rooms": ["checked"], "service": "moderate", "timeout_ms": 60_000})
        refusal = {"error": {"code": "invalid", "items": [{"reason": "not here"}]}}
        for data in ("refused later", "refused now"):
            self.expect("POST /v1/rooms/checked/messages", refusal, batch(data=data))
        # The room stores this refusal.
        send_follow_up(self.cluster, self.follow_ups.pop())

    def add_notifier(self, webhook: Json) -> None:
        """Adds a notifying webhook for a room that Cat has silenced."""
        self.cluster.ask_admin("PUT", "/v1/webhooks/push", webhook | {"rooms": ["notified"], "notify": {"delay_ms": 1000}})
        self.cluster.ask("PUT", "/v1/rooms/notified", body={"meta": {"title": "News"}, "members": [{"user": "bob"}, {"user": "cat"}]})
        self.cluster.ask("POST", "/v1/rooms/notified/notify", "cat", {"level": "none"})
        self.write("notified", data="delivered", mentions={"all": True})

    def leave_notification(self) -> Json:
        """Returns the event that the backend has yet to receive. Without the stored cursor, it would be about the earlier mention."""
        if self.is_backup:
            # After a restore, only new messages notify.
            self.expect("POST /v1/rooms/notified/messages", {"offsets": [4]}, batch(data="pending"))
        else:
            self.write("notified", data="pending")
        users = [{"user": "bob", "reason": "message", "offset": 4}]
        return {"type": "room.unread", "data": {"meta": {"title": "News"}, "messages": [{"data": "pending"}], "users": users}}

    def admin_reads(self) -> list[Json]:
        """Returns the lists of the admin port, without the fields that change by themselves."""
        limits = self.cluster.ask_admin("GET", "/v1/limits")["limits"]
        for limit in limits:
            if limit["usage"]:
                limit["usage"] = {"bytes": limit["usage"]["bytes"]}
        answers = {
            "/v1/checks": self.cluster.ask_admin("GET", "/v1/checks"),
            "/v1/token-keys": self.cluster.ask_admin("GET", "/v1/token-keys"),
            "/v1/limits": {"limits": limits},
        }
        # A restored cluster may be a drill, so it need not inherit adoptions.
        if not self.is_backup:
            answers["/v1/files"] = {"adopted": self.cluster.ask_admin("GET", "/v1/files")["adopted"]}
        return [{"path": path, "answer": answer} for path, answer in answers.items()]
