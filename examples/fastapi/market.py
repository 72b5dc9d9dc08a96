"""The marketplace's users and listings, and its client of the cluster. Replace the first two with your own."""

import os
import secrets
from dataclasses import dataclass
from typing import Annotated

from fastapi import Depends, HTTPException
from fastapi.security import HTTPBasic, HTTPBasicCredentials
from roomkeeper import AsyncClient, SigningKey


@dataclass(frozen=True)
class Account:
    name: str
    login: str
    password: str
    email: str
    is_moderator: bool = False


@dataclass(frozen=True)
class Listing:
    seller: str
    title: str


# The cluster and other members see these ids, so they reveal nothing. As parts of room names, they have only letters and digits.
ACCOUNTS = {
    "u7f3a": Account("Ann", "ann", "ann-secret", "ann@example.com"),
    "u92c1": Account("Bob", "bob", "bob-secret", "bob@example.com"),
    "ud4e8": Account("Mia", "mia", "mia-secret", "mia@example.com", is_moderator=True),
}
LISTINGS = {"bike": Listing("u92c1", "Red bicycle"), "desk": Listing("u7f3a", "Oak desk")}

NODES = os.environ.get("ROOMKEEPER_URL", "http://127.0.0.1:7700").split(",")
key = SigningKey.from_file(os.environ.get("TOKEN_KEY", "token.key"))
rooms = AsyncClient(
    NODES,
    token=lambda: key.sign("market", {"dm:*": ["create", "manage", "history"]}),
    ca=os.environ.get("ROOMKEEPER_CA"),
    sign=key.sign,
)


def name_room(listing: str, buyer: str) -> str:
    return f"dm:{listing}:{LISTINGS[listing].seller}:{buyer}"


def read_text(data: object) -> str | None:
    """Returns the text of a message. The page sends `{"type": "say", "text": …}`, and also shows plain strings."""
    match data:
        case str():
            return data
        case {"type": "say", "text": str(text), **others} if not others:
            return text
    return None


def authenticate(login: Annotated[HTTPBasicCredentials, Depends(HTTPBasic())]) -> str:
    for id, account in ACCOUNTS.items():
        if account.login == login.username and secrets.compare_digest(login.password.encode(), account.password.encode()):
            return id
    raise HTTPException(401, "The name or the password is wrong.")


User = Annotated[str, Depends(authenticate)]


def require_moderator(user: User) -> None:
    if not ACCOUNTS[user].is_moderator:
        raise HTTPException(403, "Only moderators may do this.")
