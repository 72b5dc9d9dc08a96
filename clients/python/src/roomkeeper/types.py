"""The protocol's objects, as dictionaries with its field names. Times are milliseconds since the Unix epoch."""

from typing import Any, Literal, NotRequired, Required, TypedDict

Action = Literal["publish", "subscribe", "history", "create", "delete", "presence", "manage"]
# `member` allows `publish`, `subscribe`, `history` and `presence`, but only in rooms where the user has a grant.
TokenAction = Literal[Action, "member"]
StreamRole = Literal["open", "part", "end"]
NotifyLevel = Literal["default", "all", "mentions", "none"]

_Sender = TypedDict("_Sender", {"from": str})


class Mentions(TypedDict, total=False):
    """Up to 50 users, or all members."""

    users: list[str]
    all: bool


class Attachment(TypedDict):
    """A message's file. The sender chose all but `size`. `thumbnail` is the id of a small picture, which downloads like a file."""

    id: str
    name: str
    type: str
    size: int
    width: NotRequired[int]
    height: NotRequired[int]
    thumbnail: NotRequired[str]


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
    mentions: Mentions
    files: list[Attachment]
    thread: bool
    stream: StreamRole
    redacted: bool
    kind: str
    content: Any
    content_b64: str
    user: str
    actions: list[Action]


class ReactionTotal(TypedDict):
    """The number of distinct users who reacted with `data`, and the ids of the caller's own such reactions."""

    data: Any
    users: int
    own: NotRequired[list[str]]


class PageItem(Item, total=False):
    """A message in its latest state."""

    edited: int
    replies: int
    unread_replies: int
    reactions: int
    reaction_totals: list[ReactionTotal]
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


class NewMember(TypedDict):
    user: str
    actions: NotRequired[list[Action]]


class Created(TypedDict):
    owner: int
    epoch: int
    life: str
    existed: NotRequired[bool]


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
    meta: NotRequired[dict[str, Any]]
    receipts: NotRequired[bool]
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
    restricted_until: NotRequired[int]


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


class Links(TypedDict):
    """For each file's id, a path relative to the cluster's base URL. It needs no credentials until `expires`."""

    links: dict[str, str]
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


# Conversations and search


class NotifySetting(TypedDict):
    level: NotifyLevel
    muted_until: NotRequired[int]


class UnreadThread(TypedDict):
    root: str
    unread: int
    mentions: int
    last: int


class Summary(TypedDict, total=False):
    """One line of a user's inbox. `members` has the first five by name, and `restricted_until` may lie in the past."""

    life: Required[str]
    first: Required[int]
    head: Required[int]
    committed: Required[int]
    unread: Required[int]
    read: int
    mentions: int
    replies: int
    thread_unread: int
    thread_mentions: int
    threads: list[UnreadThread]
    last: PageItem
    actions: list[Action]
    granted_at: int
    retain_ms: int
    meta: dict[str, Any]
    members: list[str]
    member_count: int
    receipts: bool
    seen: dict[str, int]
    default_level: Literal["mentions"]
    notify: NotifySetting
    restricted_until: int


class Badge(TypedDict):
    rooms: int
    messages: int
    mentions: int


class Unread(TypedDict):
    users: dict[str, Badge]
    incomplete: NotRequired[bool]


class Hit(TypedDict):
    """In `snippet`, the strings at odd indexes are the matches. All are plain text."""

    room: str
    life: str
    message: PageItem
    snippet: list[str]


# Webhooks


class Missed(TypedDict):
    first: int
    last: int


class RoomItems(TypedDict):
    room: str
    life: str
    items: list[Item]
    missed: NotRequired[Missed]


class Recipient(TypedDict):
    """A user to notify. Show them only the message at `offset`: their grant may hide the event's others.

    With `valid_from`, push only to devices that registered at or after that time.
    """

    user: str
    reason: Literal["mention", "reply", "message"]
    offset: int
    unread: int
    mentions: NotRequired[int]
    replaces: NotRequired[int]
    valid_from: NotRequired[int]


class RoomUnread(TypedDict):
    room: str
    life: str
    tag: str
    meta: NotRequired[dict[str, Any]]
    messages: list[PageItem]
    users: list[Recipient]


class ClearedUser(TypedDict):
    user: str
    offset: int


class RoomCleared(TypedDict):
    room: str
    life: str
    tag: str
    users: list[ClearedUser]


class ItemsEvent(TypedDict):
    type: Literal["room.items"]
    timestamp: str
    data: RoomItems


class UnreadEvent(TypedDict):
    """These users have not read within the webhook's delay."""

    type: Literal["room.unread"]
    timestamp: str
    data: RoomUnread


class ClearedEvent(TypedDict):
    """The notifications of these users are out of date."""

    type: Literal["room.cleared"]
    timestamp: str
    data: RoomCleared


WebhookEvent = ItemsEvent | UnreadEvent | ClearedEvent


class Notification(Recipient):
    """What to tell one user. The event has the room."""

    message: PageItem


# People


class Report(TypedDict):
    """A user's complaint. `message` is what the cluster showed to the reporter. Keep a copy: its author can still change it."""

    reporter: str
    room: str
    message: PageItem
    reason: str


class Answer(TypedDict, total=False):
    """Send it to the page as JSON, with the status 200."""

    room: str
    error: dict[str, str]


# Checks


class CheckedMessage(TypedDict, total=False):
    """A message that is not stored yet. With `kind`, it is an edit of `ref`, and `data` is the new content."""

    id: Required[str]
    kind: Literal["edit"]
    ref: str
    data: Any
    data_b64: str
    mentions: Mentions
    files: list[Attachment]
    thread: bool
    unread: bool
    stream: StreamRole


class CheckRequest(_Sender):
    room: str
    messages: list[CheckedMessage]


class Acceptance(TypedDict):
    ok: Literal[True]


class Refusal(TypedDict):
    refuse: str


class CheckReply(TypedDict):
    results: list[Acceptance | Refusal]
