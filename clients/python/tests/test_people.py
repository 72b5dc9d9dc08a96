"""Blocks, groups, reports and erasure, against a real node. The Node.js package's tests have further cases of the same rules."""

import time
from collections.abc import Iterator
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from conftest import Node
from fake_node import FakeNodes, error, ok
from roomkeeper import Client, RefusedError, UnavailableError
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


def test_a_block_covers_every_conversation_of_the_pair_and_spares_a_moderators_grant(node: Node, site: Client) -> None:
    rooms = [site.direct("ida", "jo"), site.direct("jo", "ida", prefix="left:")]
    read_only = site.direct("ida", "jo", prefix="quiet:")
    site.grant(read_only, "jo", ["subscribe", "history"])
    site.leave(rooms[1], "jo")
    assert site.answer("ida", {"type": "block", "user": "jo"}) == {}
    assert site.blocked("ida") == ["jo"]
    site.direct("jo", "ida", prefix="left:")
    rooms.append(site.direct("jo", "ida", prefix="new:"))
    for room in rooms:
        with pytest.raises(RefusedError, match="^forbidden"):
            say(node, "jo", room)
    site.unblock("ida", "jo")
    for room in rooms:
        say(node, "jo", room)
    with pytest.raises(RefusedError, match="^forbidden"):
        say(node, "jo", read_only)


def test_a_blocked_sender_notifies_only_the_others_and_does_not_silence_a_friend(node: Node, site: Client) -> None:
    users = ["gus", "hal", "ivy"]
    room = create_group(site, "pal", [*users, "troll"])
    for user in ("gus", "ivy"):
        site.block(user, "troll")
    for user in ("pal", "troll"):
        say(node, user, room)
    friends, trolls = site.page(room)["items"]
    site.commit(room, "read", friends["offset"], user="ivy")
    recipients = [{"user": user, "offset": trolls["offset"]} for user in users]
    data = {"room": room, "life": site.summary(room)["life"], "messages": [trolls], "users": recipients}
    event: Any = {"type": "room.unread", "data": data}
    notifications = site.notifications_of(event, delay=3600)
    assert [(each["user"], each["message"]) for each in notifications] == [("gus", friends), ("hal", trolls)]


def test_requests_are_refused_unless_the_policy_the_grant_and_the_blocks_allow_them(site: Client) -> None:
    room = create_group(site, "ned", ["oda"])
    site.block("pia", "ned")
    assert site.answer("ned", {"type": "open", "user": "oda"})["error"]["code"] == "forbidden"
    for user, request, code in [
        ("oda", {"type": "invite", "room": room, "users": ["abe"]}, "forbidden"),
        ("ned", {"type": "invite", "room": room, "users": ["pia"]}, "forbidden"),
        ("ned", {"type": "leave", "room": "~ann:direct"}, "bad_request"),
        ("ned", {"type": "block", "user": "\ud800"}, "bad_request"),
        ("ned", None, "bad_request"),
        ("oda", {"type": "leave", "room": room, "from": "ned"}, "unauthorized"),
        ("oda", {"type": "invite", "room": room, "users": ["abe"], "from": "oda"}, "forbidden"),
    ]:
        assert site.answer(user, request, may_contact=lambda *_: True)["error"]["code"] == code


def test_a_report_has_only_a_message_that_the_reporter_can_read(node: Node, site: Client) -> None:
    room = create_group(site, "quin", ["rex"])
    request = {"type": "report", "room": room, "message": say(node, "rex", room), "reason": "Spam"}
    reports: list[Report] = []
    assert site.answer("stranger", request, on_report=reports.append)["error"]["code"] == "forbidden"
    assert site.answer("quin", request, on_report=reports.append) == {}
    assert [(report["reporter"], report["message"]["data"]) for report in reports] == [("quin", "hi")]


def test_leaving_and_erasing_hand_a_group_over(node: Node, site: Client) -> None:
    group = create_group(site, "ray", ["sam", "tia"])
    direct = site.direct("sam", "tia")
    site.leave(group, "ray")
    assert managers_of(site, group) == ["sam"]
    host, port = node.url.rsplit(":", 1)
    site.erase("sam", admin_urls=f"{host}:{int(port) + 2}")
    assert managers_of(site, group) == ["tia"]
    assert site.room(direct)["meta"] == {"direct": True, "erased": "sam"}
    # The erasure removes the manager, so that the group learns of it.
    while any(grant["user"] == "sam" for grant in site.grants(group)["grants"]):
        time.sleep(0.1)
    assert "erasure" in [item["kind"] for item in site.history(group)["items"]]


def test_erasing_begins_anew_after_an_earlier_erasure_whose_revocation_refuses_the_listing(fake: FakeNodes) -> None:
    states = [ok(finished=None), ok(finished=1)]
    fake.answers = [ok(format=7), *states, error("unauthorized"), ok(finished=1), ok()]
    with Client(fake.urls, user="site", sign=lambda *_, **__: "token") as site:
        site.erase("ann", admin_urls=fake.urls)
    assert (fake.received[-1].method, fake.received[-1].path) == ("POST", "/v1/erasures/~ann")


def test_erasing_changes_nothing_if_an_earlier_erasure_outlasts_the_timeout(fake: FakeNodes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("roomkeeper._erasures.time", Mock(monotonic=Mock(side_effect=[0, 30])))
    fake.answers = [ok(format=7), ok(finished=None)]
    with Client(fake.urls, user="site", sign=lambda *_, **__: "token") as site, pytest.raises(UnavailableError, match="earlier erasure"):
        site.erase("ann", admin_urls=fake.urls)


def test_a_member_whose_erasure_is_running_becomes_no_successor(node: Node, site: Client) -> None:
    pair = create_group(site, "eli", ["fay"])
    trio = create_group(site, "eli", ["fay", "gil"])
    host, port = node.url.rsplit(":", 1)
    for user in ["fay", "eli"]:
        site.erase(user, admin_urls=f"{host}:{int(port) + 2}")
    assert managers_of(site, trio) == ["gil"]
    with pytest.raises(RefusedError, match="not_found"):
        site.room(pair)


def test_only_a_room_that_has_lost_its_last_manager_gets_a_successor(node: Node, site: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    group = create_group(site, "uma", ["vic"])
    site.create("team:plain", members=["vic"])
    # An operator's erasure hands nothing over.
    monkeypatch.setattr("roomkeeper._people.People._hand_over", AsyncMock())
    host, port = node.url.rsplit(":", 1)
    site.erase("uma", admin_urls=f"{host}:{int(port) + 2}")
    while managers_of(site, group):
        time.sleep(0.1)
    assert site.answer("stranger", {"type": "appoint", "room": group})["error"]["code"] == "forbidden"
    for room, managers in [(group, ["vic"]), ("team:plain", [])]:
        assert site.answer("vic", {"type": "appoint", "room": room}) == {}
        assert managers_of(site, room) == managers
