"""The calls about people, and the messenger's requests, against a real node. The server's tests cover its rules."""

import json
import time
from collections.abc import Iterator
from typing import Any
from unittest.mock import Mock

import pytest
from conftest import Node
from fake_node import FakeNodes, ok
from roomkeeper import Client, UnavailableError
from roomkeeper.types import Report


@pytest.fixture
def site(node: Node) -> Iterator[Client]:
    with Client(node.url, token=node.admin_token, ca=node.ca, sign=node.key.sign, timeout=180) as client:
        yield client


def say(node: Node, user: str, room: str) -> str:
    with Client(node.url, token=node.key.sign(user, {"*": ["publish"]}), ca=node.ca) as client:
        return client.publish(room, "hi")["ids"][0]


def create_group(site: Client, user: str, users: list[str]) -> str:
    return site.answer(user, {"type": "create", "title": "Chess", "users": users}, may_contact=lambda *_: True)["room"]


def managers_of(site: Client, room: str) -> list[str]:
    return [grant["user"] for grant in site.grants(room)["grants"] if "manage" in grant["actions"]]


def test_blocks_need_a_token_that_manages_all_rooms_or_the_key(node: Node, admin: Client) -> None:
    with Client(node.url, token=node.key.sign("shop", {"dm:*": ["manage"]}), ca=node.ca, sign=node.key.sign) as narrow:
        for site in (admin, narrow):
            site.block("auth0:7%", "a/b?c")
            assert site.blocked("auth0:7%") == ["a/b?c"]
            site.unblock("auth0:7%", "a/b?c")
            assert site.blocked("auth0:7%") == []


def test_each_recipient_is_paired_with_their_message(client: Client) -> None:
    messages = [{"offset": 1}, {"offset": 2}]
    event: Any = {"type": "room.unread", "data": {"messages": messages, "users": [{"user": "gus", "offset": 2}]}}
    assert client.notifications_of(event) == [{"user": "gus", "offset": 2, "message": messages[1]}]
    assert client.notifications_of(event | {"type": "room.cleared"}) == []


def test_a_repeated_request_makes_one_group_with_the_same_name_as_in_node_js(site: Client) -> None:
    request = {"type": "create", "id": "0193c1f0-7b1a-7c3e-8a55-0123456789ab", "title": "Chess", "users": ["bob"]}
    answers = [site.answer(user, request, may_contact=lambda *_: True, prefix="acme.") for user in ("zoë", "zoë", "eve")]
    assert answers[0] == answers[1] == {"room": "acme.group:da13b565-c29b-5c02-8d95-36bda5a888cc"} != answers[2]
    assert site.answer("zoë", {"type": "open", "user": "bob"}, may_contact=lambda *_: True, prefix="acme.")["room"].startswith("acme.dm:")


def test_a_request_needs_the_policys_consent_a_managers_grant_and_valid_fields(node: Node, site: Client) -> None:
    room = create_group(site, "ned", ["oda"])
    node.run("token", "revoke", "--user", "rob")
    assert site.answer("ned", {"type": "open", "user": "oda"})["error"]["code"] == "forbidden"
    for user, request, code in [
        ("oda", {"type": "invite", "room": room, "users": ["abe"]}, "forbidden"),
        ("rob", {"type": "open", "user": "oda"}, "forbidden"),
        ("rob", {"type": "create", "title": "", "users": ["oda"]}, "forbidden"),
        ("ned", {"type": "create", "id": "7", "title": "", "users": ["oda"]}, "bad_request"),
        ("ned", {"type": "leave", "room": "~ann:direct"}, "bad_request"),
        ("ned", {"type": "block", "user": "\ud800"}, "bad_request"),
        ("ned", {"type": "unblock", "user": ".."}, "bad_request"),
        ("ned", None, "bad_request"),
        ("oda", {"type": "leave", "room": room, "from": "ned"}, "unauthorized"),
        ("oda", {"type": "invite", "room": room, "users": ["abe"], "from": "oda"}, "forbidden"),
    ]:
        assert site.answer(user, request, may_contact=lambda *_: True)["error"]["code"] == code


def test_a_block_refuses_an_invitation_exactly_as_the_policy_does(site: Client) -> None:
    request = {"type": "invite", "room": create_group(site, "ned", ["oda"]), "users": ["abe", "pia"]}
    site.block("pia", "ned")
    refusal = {"error": {"code": "forbidden", "message": "you may not contact pia", "user": "pia"}}
    for may_contact in (lambda *_: True, lambda _, other: other != "pia"):
        assert site.answer("ned", request, may_contact=may_contact) == refusal
    assert [grant["user"] for grant in site.grants(request["room"])["grants"]] == ["ned", "oda"]


def test_a_report_has_only_a_message_that_the_reporter_can_read(node: Node, site: Client) -> None:
    room = create_group(site, "quin", ["rex"])
    request = {"type": "report", "room": room, "message": say(node, "rex", room), "reason": "Spam"}
    reports: list[Report] = []
    assert site.answer("stranger", request, on_report=reports.append)["error"]["code"] == "forbidden"
    assert site.answer("quin", request, on_report=reports.append) == {}
    assert [(report["reporter"], report["message"]["data"]) for report in reports] == [("quin", "hi")]


def test_leaving_and_erasing_hand_a_group_over(node: Node, site: Client) -> None:
    group = create_group(site, "ray", ["sam", "tia"])
    site.leave(group, "ray")
    assert managers_of(site, group) == ["sam"]
    host, port = node.url.rsplit(":", 1)
    site.erase("sam", admin_urls=f"{host}:{int(port) + 2}")
    while managers_of(site, group) != ["tia"]:
        time.sleep(0.1)


def test_erasing_begins_anew_after_an_earlier_erasure(fake: FakeNodes, client: Client) -> None:
    fake.answers = [ok(finished=None), ok(finished=1), ok()]
    client.erase("ann", admin_urls=fake.urls)
    begun = fake.received[-1]
    assert (begun.method, begun.path, json.loads(begun.body)["delete_empty_groups"]) == ("POST", "/v1/erasures/~ann", True)


def test_erasing_changes_nothing_if_an_earlier_erasure_outlasts_the_timeout(fake: FakeNodes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("roomkeeper._erasures.time", Mock(monotonic=Mock(side_effect=[0, 30])))
    fake.answers = [ok(finished=None)]
    with Client(fake.urls, user="site", sign=lambda *_, **__: "token") as site, pytest.raises(UnavailableError, match="earlier erasure"):
        site.erase("ann", admin_urls=fake.urls)
