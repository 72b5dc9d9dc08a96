"""The requests that nodes send to a backend: webhooks and checks."""

import base64
import hmac
import json
import time
from typing import Any

import pytest
from roomkeeper import WebhookError, WebhookSecret, answer_check
from roomkeeper.types import CheckRequest

KEY = bytes(range(32))
SECRET = f"whsec_{base64.b64encode(KEY).decode()}"
BODY = b'{"type":"room.cleared"}'
CHECK: CheckRequest = {"room": "room", "from": "ann", "messages": [{"id": "a"}, {"id": "b"}]}


def sign(key: bytes = KEY, age_seconds: int = 0, body: bytes = BODY) -> dict[str, str]:
    timestamp = str(int(time.time()) - age_seconds)
    signature = base64.b64encode(hmac.digest(key, f"id.{timestamp}.".encode() + body, "sha256")).decode()
    return {"Webhook-Id": "id", "Webhook-Timestamp": timestamp, "Webhook-Signature": f"v1,former v1,{signature}"}


def test_one_matching_signature_is_enough() -> None:
    assert WebhookSecret(f"{SECRET}\n").verify(BODY, sign())["type"] == "room.cleared"


def test_any_of_several_secrets_may_match() -> None:
    other = "whsec_" + "A" * 32
    for secrets in [[other, SECRET], f"{SECRET}\n{other}\n"]:
        assert WebhookSecret(secrets).verify(BODY, sign())["type"] == "room.cleared"


def test_check_is_verified_and_never_taken_for_an_event() -> None:
    secret = WebhookSecret(SECRET)
    body = json.dumps(CHECK).encode()
    assert secret.verify_check(body, sign(body=body)) == CHECK
    with pytest.raises(WebhookError, match="does not match"):
        secret.verify_check(body, sign())
    with pytest.raises(WebhookError, match="no check's request"):
        secret.verify_check(BODY, sign())
    with pytest.raises(WebhookError, match="no webhook's request"):
        secret.verify(body, sign(body=body))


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


@pytest.mark.parametrize("secret", ["", [], "whsec_", "whsec_c2hvcnQ=", SECRET[6:], f"{SECRET}!"])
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
