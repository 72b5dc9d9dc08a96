"""The protocol's objects, as dictionaries with its field names. Times are milliseconds since the Unix epoch."""

from typing import Any, Literal, NotRequired, Required, TypedDict

Action = Literal["publish", "subscribe", "history", "create", "delete", "presence", "manage"]
StreamRole = Literal["open", "part", "end"]

_Sender = TypedDict("_Sender", {"from": str})


class Item(_Sender, total=False):
    """An entry of a room's log. It has no `data` if it has a `kind`, or is binary, redacted or private."""

    offset: Required[int]
    epoch: Required[int]
    id: Required[str]
    time: Required[int]
    data: Any
    data_b64: str
    sent: int
    via: str
    ref: str
    unread: bool
    stream: StreamRole
    redacted: bool
    kind: str
    content: Any
    content_b64: str
    user: str
    actions: list[Action]


class PageItem(Item, total=False):
    """A message in its latest state."""

    edited: int
    replies: int
    reactions: int
    latest_reactions: list[Item]
    parts: list[Any]
    progress: Literal["streaming", "ended", "abandoned"]


class History(TypedDict):
    items: list[Item]
    next: int


class Page(TypedDict):
    items: list[PageItem]
    previous: NotRequired[int]
    next: int
    head: int
    life: str


class Published(TypedDict):
    """The server's reply, and the `ids` that the client sent."""

    ids: list[str]
    epoch: int
    offsets: list[int]
    duplicates: list[bool]
    life: NotRequired[str]
    held: NotRequired[bool]
    expires: NotRequired[int]
    answers: NotRequired[list[Any]]


class Limits(TypedDict, total=False):
    """The options that can change. `None` removes a limit."""

    retain_ms: int | None
    retain_messages: int | None
    retain_bytes: int | None
    max_members: int | None


class Options(Limits, total=False):
    presence: bool
    proofs: bool
    access: Literal["token", "granted"]


class Created(TypedDict):
    owner: int
    epoch: int
    life: str


class _Room(TypedDict):
    room: str
    life: str
    owner: int
    first: int
    next: int
    messages: int
    members: NotRequired[int]


class Room(_Room):
    epoch: int
    shard: int
    placed: NotRequired[bool]
    bytes: int
    options: Options
    replicas: list[dict[str, Any]]


class ListedRoom(_Room, total=False):
    items: list[Item]
    actions: list[Action]
    unread: int
    retain_ms: int
    last: Item


class Rooms(TypedDict):
    rooms: list[ListedRoom]
    next: NotRequired[str]
    incomplete: NotRequired[bool]


class Grant(TypedDict):
    user: str
    actions: list[Action]
    since: int


class Grants(TypedDict):
    grants: list[Grant]
    next: NotRequired[str]


class Member(TypedDict):
    user: str
    device: NotRequired[str]
    since: int


class Presence(TypedDict):
    members: list[Member]
    next: NotRequired[str]


class Cursor(TypedDict):
    committed: int
    unread: int


class Ticket(TypedDict):
    ticket: str
    expires: int


class Proof(TypedDict):
    offset: int
    message: NotRequired[str]
    proof: list[str]


class Row(TypedDict):
    table: str
    key: str
    value: Any


class Rows(TypedDict):
    rows: list[Row]
    next: NotRequired[str]
    timers: NotRequired[list[dict[str, Any]]]
    more_timers: NotRequired[bool]


class SessionReply(TypedDict, total=False):
    """The app's answer. The other fields are present if a session began."""

    answer: Required[Any]
    room: str
    token: str
    expires: int


class Imported(TypedDict):
    room: str
    life: str
    messages: int
