import io
import json
import pickle
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from fake_node import CUT, SILENT, Answer, FakeNodes, error, ok
from roomkeeper import AsyncClient, Client, RefusedError, UnavailableError, UnknownOutcomeError


@pytest.mark.parametrize(
    "lost", [CUT, error("timeout", True), error("new_code", True), Answer(502, "<html>", "text/html"), Answer(200, '{"off')]
)
def test_unknown_publish_is_repeated_elsewhere_in_the_present_life(fake: FakeNodes, client: Client, lost: Answer) -> None:
    fake.answers = [lost, ok(life="a"), ok(offsets=[7])]
    assert client.publish("room", 1)["offsets"] == [7]
    first, _, second = fake.received
    assert (second.body, second.query["life"]) == (first.body, "a")
    assert second.port != first.port


@pytest.mark.parametrize("code", ["forbidden", "recreated", "conflict", "rate_limited"])
def test_refusal_is_definite_only_without_an_earlier_unknown(fake: FakeNodes, client: Client, code: str) -> None:
    fake.answers = [error(code), CUT, error(code)]
    with pytest.raises(RefusedError) as refused:
        client.publish("room", 1, life="a")
    with pytest.raises(UnknownOutcomeError) as unknown:
        client.publish("room", 1, life="a")
    assert pickle.loads(pickle.dumps(refused.value)).code == code
    assert pickle.loads(pickle.dumps(unknown.value)).ids == [json.loads(fake.received[1].body)["messages"][0]["id"]]


def test_failing_token_callback_leaves_the_outcome_unknown(fake: FakeNodes) -> None:
    fake.answers = [CUT, error("unauthorized")]
    with (
        Client(fake.urls, token=Mock(side_effect=["token", OSError("no key")])) as client,
        pytest.raises(UnknownOutcomeError, match="no key"),
    ):
        client.publish("room", 1, life="a")


@pytest.mark.parametrize(
    "write",
    [
        lambda client: client.create("room"),
        lambda client: client.delete("room"),
        lambda client: client.grant("room", "bob"),
        lambda client: client.revoke("room"),
        lambda client: client.signal("room", 1),
        lambda client: client.set_options("room", {}),
        lambda client: client.commit("room", "billing", 1, reset=True),
        lambda client: client.start_session("shop", {}),
        lambda client: client.send_to_session("token", {}, else_new=True),
        lambda client: client.import_room("room", io.BytesIO()),
    ],
)
def test_other_writes_are_never_repeated(fake: FakeNodes, client: Client, write: Callable[[Client], object]) -> None:
    fake.answers = [CUT]
    with pytest.raises(UnknownOutcomeError):
        write(client)
    assert len(fake.received) == 1


def test_write_that_was_never_sent_moves_on_or_fails_definitely(fake: FakeNodes, dead_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("random.choice", lambda urls: urls[0])
    fake.answers = [ok(life="a")]
    with Client([dead_url, *fake.urls]) as client:
        assert client.create("room") == {"life": "a"}
    with Client(dead_url, timeout=0.05) as client, pytest.raises(UnavailableError, match=dead_url):
        client.publish("room", 1)


@pytest.mark.slow
def test_silent_node_leaves_time_for_another(fake: FakeNodes) -> None:
    fake.answers = [SILENT, ok(offsets=[1])]
    with Client(fake.urls, timeout=10) as client:
        assert client.publish("room", 1, life="a")["offsets"] == [1]


def test_rate_limit_is_awaited_only_within_the_timeout(fake: FakeNodes, client: Client) -> None:
    fake.answers = [error("rate_limited", True, retry_after_ms=wait) for wait in (1, 60_000)]
    with pytest.raises(RefusedError) as refused:
        client.signal("room", 1)
    assert refused.value.details["retry_after_ms"] == 60_000


def test_token_is_kept_until_refused_and_renewed_once(fake: FakeNodes, client: Client) -> None:
    fake.answers = [ok(), error("unauthorized"), error("unauthorized")]
    client.rooms()
    with pytest.raises(RefusedError, match="unauthorized"):
        client.rooms()
    assert [request.authorization for request in fake.received] == ["Bearer token0", "Bearer token0", "Bearer token1"]


def test_reply_is_bounded(fake: FakeNodes, client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("roomkeeper._wire.REPLY_BYTES_MAX", 10)
    fake.answers = [Answer(200, " " * 11, stays_open=True)]
    with pytest.raises(UnknownOutcomeError, match="exceeds"):
        client.create("room")


def test_bad_input_is_not_sent(fake: FakeNodes, client: Client) -> None:
    for room, data in [("..", 1), ("", 1), ("room", float("nan")), ("room", "\ud800")]:
        with pytest.raises(ValueError):
            client.publish(room, data)
    assert not fake.received


@pytest.mark.parametrize(("name", "value"), [("urls", "node1:7700"), ("urls", []), ("token", "Bearer x"), ("timeout", 0), ("ca", __file__)])
def test_bad_option_is_named(dead_url: str, name: str, value: Any) -> None:
    with pytest.raises(ValueError, match=f"^{name}:"):
        Client(**{"urls": dead_url, name: value})


def test_both_clients_have_the_same_methods() -> None:
    assert [name for name in dir(Client) if name[0] != "_"] == [name for name in dir(AsyncClient) if name[0] != "_"]


def test_unexpected_failure_after_sending_is_an_unknown_outcome(fake: FakeNodes, client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("roomkeeper._wire.decode_object", Mock(side_effect=RuntimeError("surprise")))
    fake.answers = [ok(offsets=[1])]
    with pytest.raises(UnknownOutcomeError, match="surprise") as unknown:
        client.publish("room", 1)
    assert unknown.value.ids == [json.loads(fake.received[0].body)["messages"][0]["id"]]


def test_reply_without_its_result_is_an_unknown_outcome(fake: FakeNodes, client: Client) -> None:
    fake.answers = [ok()]
    with pytest.raises(UnknownOutcomeError, match="offset"):
        client.grant("room", "bob")


def test_closed_client_refuses_before_sending(fake: FakeNodes, client: Client) -> None:
    client.close()
    with pytest.raises(RuntimeError, match="closed"):
        client.publish("room", 1)
    assert not fake.received
