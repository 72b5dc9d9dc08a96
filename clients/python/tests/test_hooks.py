"""The requests that nodes send to a backend: webhooks and checks."""

import base64
import hmac
import time
from typing import Any

import pytest
from roomkeeper import WebhookError, WebhookSecret, answer_check
from roomkeeper.types import CheckRequest

KEY = bytes(range(32))
SECRET = f"whsec_{base64.b64encode(KEY).decode()}"
BODY = b'{"type":"room.cleared"}'
CHECK: CheckRequest = {"room": "room", "from": "ann", "messages": [{"id": "a"}, {"id": "b"}]}


def sign(key: bytes = KEY, age_seconds: int = 0) -> dict[str, str]:
    timestamp = str(int(time.time()) - age_seconds)
    signature = base64.b64encode(hmac.digest(key, f"id.{timestamp}.".encode() + BODY, "sha256")).decode()
    return {"Webhook-Id": "id", "Webhook-Timestamp": timestamp, "Webhook-Signature": f"v1,former v1,{signature}"}


def test_one_matching_signature_is_enough() -> None:
    assert WebhookSecret(f"{SECRET}\n").verify(BODY, sign())["type"] == "room.cleared"


def test_forged_stale_or_malformed_request_is_refused() -> None:
    for body, headers, why in [
        (BODY + b" ", sign(), "does not match"),
        (BODY, sign(key=b"another"), "does not match"),
        (BODY, sign() | {"Webhook-Id": "another"}, "does not match"),
        (BODY, sign(age_seconds=3600), "five minutes"),
        (BODY, sign(age_seconds=-3600), "five minutes"),
        (BODY, {}, "expected the headers"),
        (BODY, sign() | {"Webhook-Timestamp": "nan"}, "expected the headers"),
        (BODY, sign() | {"Webhook-Signature": "v1,é"}, "expected the headers"),
    ]:
        with pytest.raises(WebhookError, match=why):
            WebhookSecret(SECRET).verify(body, headers)


@pytest.mark.parametrize("secret", ["", "whsec_", "whsec_c2hvcnQ=", SECRET[6:], f"{SECRET}!"])
def test_unusable_secret_is_refused(secret: str) -> None:
    with pytest.raises(ValueError, match="^expected the secret"):
        WebhookSecret(secret)


def test_secret_in_place_of_its_file_is_not_repeated() -> None:
    with pytest.raises(ValueError, match="^expected the name of a file, got its content$"):
        WebhookSecret.from_file(SECRET)


def test_check_has_one_result_for_each_message() -> None:
    assert answer_check(CHECK, [None, "No"]) == {"results": [{"ok": True}, {"refuse": "No"}]}


@pytest.mark.parametrize("reasons", [[None], [None, ""], [None, False], "No"])
def test_malformed_answer_raises(reasons: Any) -> None:
    with pytest.raises((TypeError, ValueError), match="^reasons:"):
        answer_check(CHECK, reasons)
