"""Fills a release's cluster with what format 7 added. chaos-tests/tests/e2e/smoke/releases/format_7.rs checks it."""

import json
import subprocess
from pathlib import Path

from release_cluster import ACCESS, OPEN_MS, PASSED_MS, TOKEN_KEY, Cluster, Json, token_of, wait_for
from release_format4 import batch, error
from release_format6 import Format6

# The backend's own user.
SITE = "site"


class Format7(Format6):
    def __init__(self, cluster: Cluster, is_backup: bool, source: Path) -> None:
        """`source` has the release's built packages, and messenger.ts beside them."""
        super().__init__(cluster, is_backup)
        self.source = source
        self.trashed: list[Json] = []
        self.scheduled: list[Json] = []
        self.people: list[Json] = []

    def prepare(self) -> None:
        """The first person's own rooms inherit a default retention, which the nodes then no longer have."""
        self.cluster.ask_admin("PUT", "/v1/deleted-rooms", {"keeping": True})
        self.restart_nodes(ACCESS | {"ROOMKEEPER_GATEWAY_ROOM_DEFAULTS_RETAIN": "7d"})
        self.fill_messenger("retained")
        self.restart_nodes(ACCESS)

    def restart_nodes(self, settings: dict[str, str]) -> None:
        for node in list(self.cluster.running):
            self.cluster.stop(node)
            self.cluster.start(node, settings=settings)

    def fill(self, part: int) -> None:
        super().fill(part)
        self.fill_trash(f"trashed-{part}")
        self.schedule_erasure(f"soon-{part}", PASSED_MS)
        self.schedule_erasure(f"later-{part}", OPEN_MS)
        self.fill_messenger(str(part))
        # The logs keep the fences of the read-only mode.
        for method in ("PUT", "DELETE"):
            self.cluster.ask_admin(method, "/v1/read-only")
        if part == 1:
            self.verify_replicas()

    def fill_trash(self, room: str) -> None:
        self.cluster.ask("PUT", f"/v1/rooms/{room}", body={"members": [{"user": "bob"}]})
        file = self.upload(room, "kept for a day")
        self.write(room, data="deleted with its room", files=[file])
        items = self.cluster.ask("GET", f"/v1/rooms/{room}/messages")["items"]
        self.cluster.ask("DELETE", f"/v1/rooms/{room}")
        self.trashed.append({"room": room, "items": items, "file": file["id"], "content": "kept for a day"})

    def schedule_erasure(self, user: str, delay_ms: int) -> None:
        self.write(f"of-{user}", user=user, data="to be erased")
        self.cluster.ask_admin("POST", f"/v1/scheduled-erasures/~{user}", {"delay_ms": delay_ms, "revoke_for_ms": OPEN_MS})
        self.scheduled.append({"user": user, "room": f"of-{user}", "is_due": delay_ms == PASSED_MS})

    def verify_replicas(self) -> None:
        self.cluster.ask_admin("POST", "/v1/verification")
        wait_for("the verification", lambda: all(shard["last"] for shard in self.cluster.ask_admin("GET", "/v1/verification")))

    def fill_messenger(self, key: str) -> None:
        url = f"http://{self.cluster.address(1, 0)}"
        person = json.loads(subprocess.check_output(["node", self.source / "messenger.ts", url, SITE, TOKEN_KEY, key]))
        user = person["user"]
        person["reads"] = [self.read(user, f"~{user}:{name}/messages", "items") for name in ("blocks", "inbox", "devices")]
        person["inherited_ms"] = self.cluster.ask("GET", f"/v1/rooms/~{user}:blocks", user)["options"].get("retain_ms")
        self.people.append(person)
        self.expect(f"POST /v1/rooms/{person['blocked_pair']}/messages", error("forbidden"), batch(data="blocked"), as_user(person["foe"]))

    def read(self, user: str, room_path: str, field: str) -> Json:
        path = f"/v1/rooms/{room_path}"
        return {"path": path, "user": user, "answer": {field: self.cluster.ask("GET", path, user)[field]}}

    def exported(self) -> list[str]:
        """An imported conversation has the grant that marks a block."""
        return [self.people[-1]["blocked_pair"]]

    def stored(self) -> Json:
        reads = [self.read(SITE, f"~{SITE}:{name}", "meta") for name in ("direct", "push-keys")]
        reads.append(self.read(SITE, f"~{SITE}:push-claims/messages", "items"))
        token = token_of(SITE, actions=("create", "manage", "history"))
        return {"trashed": self.trashed, "scheduled": self.scheduled, "people": self.people, "backend_token": token, "reads": reads}


def as_user(user: str) -> dict[str, str]:
    return {"Roomkeeper-User": user}
