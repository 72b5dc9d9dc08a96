"""The erasures of the admin API."""

import time
from typing import Literal

from ._call import Call
from ._errors import RefusedError, UnavailableError
from ._nodes import Nodes
from ._wire import Request, encode_fields

# The default of `roomkeeper user erase`.
REVOKE_FOR_MS = 365 * 86_400_000
POLL_SECONDS = 0.5


class Erasures:
    def __init__(self, admin: Nodes, token: str) -> None:
        self._admin = admin
        self._token = token

    async def begin(self, user: str) -> None:
        body = encode_fields(revoke_for_ms=REVOKE_FOR_MS)
        headers = {"roomkeeper-admin": "1"}
        request = Request("POST", ["erasures", f"~{user}"], body=body, is_idempotent=True, token=self._token, headers=headers)
        await Call(self._admin, request).run()

    async def wait_for(self, user: str) -> None:
        """A running erasure does not return to the shards that it has passed, so it would miss what the user has written since."""
        deadline = time.monotonic() + self._admin.timeout
        while await self.state_of(user) == "running":
            if time.monotonic() >= deadline:
                raise UnavailableError("an earlier erasure of this user is still running; try again later")
            await self._admin.io.sleep(POLL_SECONDS)

    async def state_of(self, user: str) -> Literal["none", "running", "finished"]:
        """The state of the user's latest erasure."""
        try:
            erasure = await Call(self._admin, Request("GET", ["erasures", f"~{user}"], token=self._token)).run()
        except RefusedError as error:
            if error.code != "http_404":
                raise
            return "none"
        return "running" if erasure["finished"] is None else "finished"
