"""Names direct conversations. Stored rooms and the Node.js package depend on every detail: see clients/backend/README.md."""

import hmac
import secrets

from ._call import Call
from ._errors import RefusedError
from ._nodes import Nodes
from ._wire import Request, encode_fields


def own_room(user: str, name: str) -> str:
    """The name of a room that only this user can open."""
    return "~" + user.replace("%", "%25").replace(":", "%3A") + ":" + name


def hash_pair(secret: str, user: str, other: str) -> str:
    pair = b"\n".join(sorted([user.encode(), other.encode()]))
    return hmac.digest(secret.encode(), pair, "sha256")[:16].hex()


async def fetch_secret(nodes: Nodes) -> str:
    """Reads the secret from the backend's own room, which the first call creates. A cached one could be wrong after a restore."""
    name = own_room(await nodes.own_user(), "direct")
    read = Request("GET", ["rooms", name])
    try:
        room = await Call(nodes, read).run()
    except RefusedError as error:
        if error.code != "not_found":
            raise
        body = encode_fields(meta={"secret": secrets.token_hex(32)}, if_missing=True)
        await Call(nodes, Request("PUT", read.path, body=body, is_idempotent=True, feature="conversations")).run()
        # Another process may have been first.
        room = await Call(nodes, read).run()
    secret = room.get("meta", {}).get("secret")
    if not isinstance(secret, str):
        raise RefusedError({"code": "conflict", "message": f"the room {name} lacks the secret that names direct conversations"})
    return secret
