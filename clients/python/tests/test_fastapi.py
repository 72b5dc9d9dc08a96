"""The marketplace of examples/fastapi. examples/test/guides.test.ts runs its guide and its page."""

import base64
import re
import secrets
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import httpx
import pytest
from conftest import Node
from fake_mail import FakeMail
from launcher import REPOSITORY, running
from roomkeeper import Client, RefusedError

ANN, BOB, MIA = ((user, f"{user}-secret") for user in ("ann", "bob", "mia"))
ANN_ID, BOB_ID = "u7f3a", "u92c1"
ROOM = f"dm:bike:{BOB_ID}:{ANN_ID}"


@pytest.fixture
def mail() -> Iterator[FakeMail]:
    with closing(FakeMail()) as server:
        yield server


@pytest.fixture
def market(node: Node, mail: FakeMail, tmp_path: Path) -> Iterator[httpx.Client]:
    secret = tmp_path / "hooks.secret"
    secret.write_text(f"whsec_{base64.b64encode(secrets.token_bytes()).decode()}\n")
    command = [sys.executable, "-m", "uvicorn", "--port", "0", "--app-dir", REPOSITORY / "examples/fastapi", "app:app"]
    variables = {
        "PYTHONPATH": str(REPOSITORY / "clients/python/src"),
        "ROOMKEEPER_URL": node.url,
        "ROOMKEEPER_CA": str(node.ca),
        "TOKEN_KEY": str(node.key_file),
        "CHECK_SECRET": str(secret),
        "WEBHOOK_SECRET": str(secret),
        "DATABASE": str(tmp_path / "market.db"),
        "SMTP_SERVER": mail.address,
    }
    with running(command, variables, "Uvicorn running") as output, ExitStack() as stack:
        url = re.findall(r"running on (\S+)", output)[0]
        for kind, flags in {
            "service": ["--to", f"{url}/hooks/check"],
            "check": ["--rooms", "dm:*", "--service", "market", "--secret-file", secret, "--timeout", "10s"],
            "webhook": ["--rooms", "dm:*", "--url", f"{url}/hooks/unread", "--secret-file", secret, "--notify", "--delay", "1s"],
        }.items():
            node.run(kind, "add", "market", *flags)
            stack.callback(node.run, kind, "remove", "market")
        yield stack.enter_context(httpx.Client(base_url=url, timeout=60))


def sign_in(node: Node, market: httpx.Client, login: tuple[str, str]) -> Client:
    session = market.post("/session", auth=login).json()
    return Client(session["nodes"], token=session["token"], ca=node.ca)


def refusal(client: Client, data: object) -> RefusedError:
    with pytest.raises(RefusedError) as refused:
        client.publish(ROOM, data)
    return refused.value


def test_marketplace(node: Node, admin: Client, market: httpx.Client, mail: FakeMail) -> None:
    with sign_in(node, market, ANN) as ann, sign_in(node, market, BOB) as bob, sign_in(node, market, MIA) as mia:
        guards_refuse_strangers(market)
        buyer_opens_one_conversation(market, ann, bob, mia)
        seller_gets_mail_and_buyer_sees_him_read(admin, mail, ann, bob)
        check_refuses_messages_and_edits(ann)
        block_stops_the_blocked_user(market, bob)
        report_outlives_its_message_and_leads_to_a_mute(market, ann, bob)


def guards_refuse_strangers(market: httpx.Client) -> None:
    assert market.get("/").headers["content-type"].startswith("text/html")
    assert market.get("/people").status_code == 401
    assert market.post("/session", auth=("ann", "wrong")).status_code == 401
    assert market.post("/hooks/check", json={}).status_code == 400
    assert market.post("/hooks/unread", json={"type": "room.unread"}).status_code == 400


def buyer_opens_one_conversation(market: httpx.Client, ann: Client, bob: Client, mia: Client) -> None:
    for _ in range(2):
        assert market.put("/listings/bike/conversation", auth=ANN).json() == {"room": ROOM}
    assert market.put("/listings/bike/conversation", auth=BOB).status_code == 409
    line = bob.summary(ROOM)
    assert (line["meta"], line["members"]) == ({"title": "Red bicycle"}, [ANN_ID, BOB_ID])
    assert refusal(mia, "Hello").code == "forbidden"
    with pytest.raises(RefusedError, match="forbidden"):
        ann.create("dm:desk:bob:mia")


def seller_gets_mail_and_buyer_sees_him_read(admin: Client, mail: FakeMail, ann: Client, bob: Client) -> None:
    admin.describe(ROOM, meta={"title": "Vélo\r\nBcc: eve@example.com =?utf-8?q?=0AX:_y?="})
    (offset,) = ann.publish(ROOM, {"type": "say", "text": "Is it <b>still</b> for sale?"})["offsets"]
    letter = mail.received.get()
    assert letter["To"] == "bob@example.com"
    assert letter["Subject"] == "New message about Vélo Bcc: eve@example.com =?utf-8?q?=0AX:_y?="
    assert letter.get_content_type() == "text/plain"
    assert "Is it <b>still</b> for sale?" in letter.get_content()
    assert ann.summary(ROOM, seen=True).get("seen", {}).get(BOB_ID, 0) < offset
    bob.mark_read(ROOM, offset)
    assert ann.summary(ROOM, seen=True)["seen"][BOB_ID] == offset


def check_refuses_messages_and_edits(ann: Client) -> None:
    assert refusal(ann, "Can I pay by Gift Card?").reason == "Please keep payments on the marketplace."
    assert refusal(ann, {"html": "<p>"}).code == "invalid"
    (id,) = ann.publish(ROOM, "Can I pay?")["ids"]
    ann.publish(ROOM, {"type": "react", "emoji": "👍", "isOn": True}, ref=id, unread=False)
    assert refusal(ann, {"type": "react", "emoji": "gift card", "isOn": True}).code == "invalid"
    with pytest.raises(RefusedError, match="invalid"):
        ann.edit(ROOM, id, "Can I pay by wire transfer?")
    assert ann.page(ROOM, last=1)["items"][0]["data"] == "Can I pay?"


def block_stops_the_blocked_user(market: httpx.Client, bob: Client) -> None:
    market.put(f"/blocks/{BOB_ID}", auth=ANN).raise_for_status()
    assert [market.get("/blocks", auth=login).json() for login in (ANN, BOB)] == [[BOB_ID], []]
    # Only the blocker can lift it.
    market.delete(f"/blocks/{ANN_ID}", auth=BOB).raise_for_status()
    assert refusal(bob, "Hello?").code == "forbidden"
    assert market.put("/listings/desk/conversation", auth=BOB).status_code == 403
    market.delete(f"/blocks/{BOB_ID}", auth=ANN).raise_for_status()
    bob.publish(ROOM, "Hello again")


def report_outlives_its_message_and_leads_to_a_mute(market: httpx.Client, ann: Client, bob: Client) -> None:
    (id,) = ann.publish(ROOM, {"type": "say", "text": "You crook"})["ids"]
    complaint = {"room": ROOM, "message": id, "reason": "An insult"}
    assert market.post("/reports", json=complaint, auth=MIA).status_code == 404
    for _ in range(2):
        market.post("/reports", json=complaint, auth=BOB).raise_for_status()

    mute = "/reports/1/mute"
    assert market.get("/reports", auth=BOB).status_code == market.put(mute, json={"minutes": 60}, auth=BOB).status_code == 403
    market.put(mute, json={"minutes": 60}, auth=MIA).raise_for_status()
    assert "restricted until" in str(refusal(ann, "Sorry"))
    assert ann.summary(ROOM)["restricted_until"] > time.time() * 1000
    bob.publish(ROOM, "I have reported that")

    ann.redact(ROOM, id)
    (report,) = market.get("/reports", auth=MIA).json()
    assert (report["author"], report["evidence"], report["reporter"]) == (ANN_ID, "You crook", BOB_ID)
    assert market.post("/reports", json=complaint, auth=BOB).status_code == 404
    market.put(mute, json={"minutes": 0}, auth=MIA).raise_for_status()
    ann.publish(ROOM, "Sorry")
