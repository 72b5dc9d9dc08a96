"""Answers the requests of `roomkeeper check add`."""

from collections.abc import Iterable

from .types import Acceptance, CheckReply, CheckRequest, Refusal


def answer_check(check: CheckRequest, reasons: Iterable[str | None]) -> CheckReply:
    """Returns the body of the reply. Pass one reason for each message: the text that its sender will see, or `None` to accept it.

    It raises rather than return a malformed reply, so that the mistake appears in your own log.
    """
    if isinstance(reasons, str):
        raise TypeError("reasons: expected one for each message, not a single string")
    results = [_encode_result(reason) for reason in reasons]
    if len(results) != len(check["messages"]):
        raise ValueError(f"reasons: expected one for each of the {len(check['messages'])} messages, got {len(results)}")
    return {"results": results}


def _encode_result(reason: str | None) -> Acceptance | Refusal:
    if reason is None:
        return {"ok": True}
    if not isinstance(reason, str):
        raise TypeError(f"reasons: expected a string or None, got {type(reason).__name__}")
    if not reason:
        raise ValueError("reasons: a refusal needs a text; pass None to accept a message")
    return {"refuse": reason}
