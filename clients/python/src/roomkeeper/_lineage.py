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


def _ends(life: Life) -> dict[str, int]:
    return {entry["life"]: entry["next"] for entry in life.get("lineage", [])} | {life["life"]: NO_END}
