"""Compares two lives of a room, as "Restored rooms" in docs/protocol.md describes."""

from collections.abc import Mapping
from typing import Any

from ._errors import RefusedError

Life = Mapping[str, Any]
NO_END = 2**53


def find_divergence(former: Life, current: Life) -> int | None:
    """Returns the first offset that the lives do not share, or `None` if it is unknown. Raises `recreated` for an unrelated room."""
    former_ends, current_ends = _ends(former), _ends(current)
    if shared := former_ends.keys() & current_ends.keys():
        return max(min(former_ends[life], current_ends[life]) for life in shared)
    if current.get("lineage") and current["created"] == former.get("created"):
        return None
    raise RefusedError({"code": "recreated", "message": "the room was deleted, and another room has its name", "retry": False})


def format_lineage(life: Life) -> str:
    """Returns a life with its ancestors, as the ids of events have it."""
    ancestors = [f"{entry['life']}.{entry['next']:x}" for entry in life.get("lineage", [])]
    return "~".join([life["life"], f"{life['created']:x}", *ancestors]) if ancestors else str(life["life"])


def parse_lineage(text: str) -> Life:
    """Reads a life's id, or the result of `format_lineage`."""
    life, *history = text.split("~")
    if not history:
        return {"life": life}
    try:
        ancestors = [{"life": name, "next": int(end, 16)} for name, end in (entry.split(".") for entry in history[1:])]
        return {"life": life, "created": int(history[0], 16), "lineage": ancestors}
    except ValueError as error:
        raise ValueError(f"life: expected the `life` or `lineage` of a follower, got {text!r}") from error


def _ends(life: Life) -> dict[str, int]:
    return {entry["life"]: entry["next"] for entry in life.get("lineage", [])} | {life["life"]: NO_END}
