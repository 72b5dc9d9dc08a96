"""The erasures of the admin API."""

from typing import Literal

from ._call import Call
from ._errors import RefusedError
from ._nodes import Nodes
from ._wire import Request, encode_fields

# The default of `roomkeeper user erase`.
REVOKE_FOR_MS = 365 * 86_400_000


class Erasures:
    def __init__(self, admin: Nodes, token: str) -> None:
        self._admin = admin
        self._token = token

    async def begin(self, user: str) -> None:
        body = encode_fields(revoke_for_ms=REVOKE_FOR_MS)
        headers = {"roomkeeper-admin": "1"}
        request = Request("POST", ["erasures", f"~{user}"], body=body, is_idempotent=True, token=self._token, headers=headers)
        await Call(self._admin, request).run()

    async def state_of(self, user: str) -> Literal["none", "running", "finished"]:
        """The state of the user's latest erasure."""
        try:
            erasure = await Call(self._admin, Request("GET", ["erasures", f"~{user}"], token=self._token)).run()
        except RefusedError as error:
            if error.code != "http_404":
                raise
            return "none"
        return "running" if erasure["finished"] is None else "finished"
