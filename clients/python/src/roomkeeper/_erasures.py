"""The erasures of the admin API."""

import time

from ._call import Call
from ._errors import RefusedError, UnavailableError
from ._nodes import Nodes
from ._wire import Request, encode_fields

# The default of `roomkeeper user erase`.
REVOKE_FOR_MS = 365 * 86_400_000
POLL_SECONDS = 0.5


async def begin_erasure(admin: Nodes, user: str, token: str | None) -> None:
    """Waits for an earlier erasure first. That one does not return to the shards that it has passed, so it would miss newer messages."""
    path = ["erasures", f"~{user}"]
    deadline = time.monotonic() + admin.timeout
    while await _is_running(admin, Request("GET", path, token=token)):
        if time.monotonic() >= deadline:
            raise UnavailableError("an earlier erasure of this user is still running; try again later")
        await admin.io.sleep(POLL_SECONDS)
    body = encode_fields(revoke_for_ms=REVOKE_FOR_MS, delete_empty_groups=True)
    await Call(admin, Request("POST", path, body=body, is_idempotent=True, token=token, headers={"roomkeeper-admin": "1"})).run()


async def _is_running(admin: Nodes, read: Request) -> bool:
    try:
        erasure = await Call(admin, read).run()
    except RefusedError as error:
        if error.code != "http_404":
            raise
        return False
    return erasure["finished"] is None
