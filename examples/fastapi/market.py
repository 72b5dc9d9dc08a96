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
    password: str
    email: str
    is_moderator: bool = False


@dataclass(frozen=True)
class Listing:
    seller: str
    title: str


# These ids become parts of room names, so they have only letters and digits.
ACCOUNTS = {
    "ann": Account("Ann", "ann-secret", "ann@example.com"),
    "bob": Account("Bob", "bob-secret", "bob@example.com"),
    "mia": Account("Mia", "mia-secret", "mia@example.com", is_moderator=True),
}
LISTINGS = {"bike": Listing("bob", "Red bicycle"), "desk": Listing("ann", "Oak desk")}

NODES = os.environ.get("ROOMKEEPER_URL", "http://127.0.0.1:7700").split(",")
key = SigningKey.from_file(os.environ.get("TOKEN_KEY", "token.key"))
rooms = AsyncClient(
    NODES,
    token=lambda: key.sign("market", {"dm:*": ["create", "manage", "history"]}),
    ca=os.environ.get("ROOMKEEPER_CA"),
)


def name_room(listing: str, buyer: str) -> str:
    return f"dm:{listing}:{LISTINGS[listing].seller}:{buyer}"


def parse_parties(room: str) -> list[str]:
    """Returns the seller and the buyer. Only this backend can create rooms, so their names are trustworthy."""
    return room.split(":")[2:]


def read_text(data: object) -> str | None:
    """Returns the text of a message. The page sends `{"type": "say", "text": …}`, and also shows plain strings."""
    match data:
        case str():
            return data
        case {"type": "say", "text": str(text), **others} if not others:
            return text
    return None


def authenticate(login: Annotated[HTTPBasicCredentials, Depends(HTTPBasic())]) -> str:
    account = ACCOUNTS.get(login.username)
    if account is None or not secrets.compare_digest(login.password.encode(), account.password.encode()):
        raise HTTPException(401, "The name or the password is wrong.")
    return login.username


User = Annotated[str, Depends(authenticate)]


def require_moderator(user: User) -> None:
    if not ACCOUNTS[user].is_moderator:
        raise HTTPException(403, "Only moderators may do this.")
