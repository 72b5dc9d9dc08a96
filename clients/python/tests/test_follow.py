import asyncio
import json
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from fake_node import CUT, SILENT, Answer, FakeNodes, error, ok
from roomkeeper import AsyncClient, Client, RefusedError, UnavailableError
from roomkeeper._events import EventStream
from roomkeeper._io import Response, run_blocking
from roomkeeper._wire import AttemptError


def ready(start: int, life: str = "a", created: int = 1, **ends: int) -> str:
    current = {"life": life, "created": created, "lineage": [{"life": name, "next": end} for name, end in ends.items()]}
    return f"event: ready\ndata: {json.dumps({'from': start, 'life': life, 'current': current})}\n\n"


def item(offset: int, data: Any = None) -> str:
    return f"data: {json.dumps({'offset': offset, 'data': data}, ensure_ascii=False)}\n\n"


def failure(code: str) -> str:
    return f"event: failure\nid: end\ndata: {error(code).body}\n\n"


def stream(*events: str, stays_open: bool = False) -> Answer:
    return Answer(200, "".join(events), "text/event-stream", stays_open)


def positions(fake: FakeNodes) -> list[tuple[str | None, str | None]]:
    return [(request.query.get("life"), request.query.get("from")) for request in fake.received]


def parse(text: str, size: int) -> object:
    body = text.encode()
    chunks = [body[at : at + size] for at in range(0, len(body), size)]
    return run_blocking(EventStream(Response(200, "", AsyncMock(side_effect=chunks), AsyncMock())).next())


@pytest.mark.parametrize("size", [1, 1000])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_only_line_feeds_end_lines(size: int, newline: str) -> None:
    data = "a\u2028\u2029data: b\u0085\n\n😀"
    text = ": comment\n\nretry: 5\n\nevent: signal\ndata: {}\n\nevent: future\ndata: ?\n\n" + item(1, data)
    assert parse(text.replace("\n", newline), size) == ("message", {"offset": 1, "data": data})


@pytest.mark.parametrize("text", ["x" * 200, "data: x\n" * 200], ids=["line", "lines"])
def test_event_is_bounded(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("roomkeeper._events.REPLY_BYTES_MAX", 100)
    with pytest.raises(AttemptError, match="exceeds"):
        parse(text, 8)


@pytest.mark.parametrize("ending", ["", item(6)[:-1], item(5), item(7), "data: {\n\n"], ids=["end", "cut", "repeat", "gap", "garbage"])
def test_broken_stream_resumes_on_another_node(fake: FakeNodes, client: Client, ending: str) -> None:
    fake.answers = [stream(ready(5)), stream(ready(5), item(5), ending), stream(ready(6), item(6))]
    with client.follow("room", last=3) as items:
        assert [next(items)["offset"], next(items)["offset"]] == [5, 6]
    assert positions(fake) == [(None, None), ("a", "5"), ("a", "6")]
    assert "last" not in fake.received[1].query
    assert fake.received[1].port != fake.received[2].port


@pytest.mark.slow
def test_silence_longer_than_the_timeout_is_survived(fake: FakeNodes) -> None:
    fake.answers = [SILENT, stream(ready(1), stays_open=True), CUT, SILENT, stream(ready(1), item(1))]
    with Client(fake.urls, timeout=1) as client, client.follow("room", life="a", silence=3) as items:
        assert next(items)["offset"] == 1


@pytest.mark.parametrize(("stable_seconds", "expected"), [(0, [1, 1, 1]), (3600, [1, 2, 3])])
def test_pause_in_a_quiet_room_grows_only_after_short_streams(
    fake: FakeNodes, client: Client, monkeypatch: pytest.MonkeyPatch, stable_seconds: int, expected: list[int]
) -> None:
    backoff = Mock(return_value=0)
    monkeypatch.setattr("roomkeeper._follower.backoff_seconds", backoff)
    monkeypatch.setattr("roomkeeper._follower.STABLE_SECONDS", stable_seconds)
    fake.answers = [stream(ready(1)), stream(ready(1)), stream(ready(1)), stream(ready(1), item(1))]
    with client.follow("room") as items:
        next(items)
    assert [call.args[0] for call in backoff.call_args_list] == expected


def test_expired_token_is_renewed(fake: FakeNodes, client: Client) -> None:
    fake.answers = [stream(ready(1), failure("unauthorized")), stream(ready(1), item(1))]
    with client.follow("room") as items:
        assert next(items)["offset"] == 1
    assert fake.received[1].authorization == "Bearer token1"


def test_stream_that_never_starts_is_an_error_and_cannot_create_twice(fake: FakeNodes, client: Client) -> None:
    fake.answers = [stream(), ok(life="a"), stream(), ok(life="a"), stream()]
    with pytest.raises(UnavailableError, match="proxy"):
        next(client.follow("room"))
    assert positions(fake)[2::2] == [("a", None), ("a", None)]


@pytest.mark.parametrize(
    ("ends", "position"),
    [({"a": 4}, "4"), ({"a": 9}, "6"), ({"origin": 8}, "3"), ({"other": 8}, "committed")],
    ids=["items lost", "reader behind", "same ancestor", "no shared life"],
)
def test_restore_rewinds_to_the_shared_history(fake: FakeNodes, client: Client, ends: dict[str, int], position: str) -> None:
    start = int(position) if position.isdigit() else 2
    fake.answers = [stream(ready(5, origin=3), item(5), item(6, "lost")), error("recreated")]
    fake.answers += [
        error("recreated"),
        ok(life="b"),
        stream(ready(20, "b", **ends)),
        stream(ready(start, "b", **ends), item(start, "new")),
    ]
    restores: list[int] = []
    with client.follow("room", consumer="billing", on_restore=restores.append) as items:
        next(items)
        assert not items.commit()
        assert next(items)["data"] == "new"
    assert restores == [start]
    assert (positions(fake)[1], positions(fake)[-1]) == (("a", None), ("b", position))


def test_stored_position_continues_in_a_life_that_does_not_know_its_own(fake: FakeNodes, client: Client) -> None:
    fake.answers = [stream(ready(30, origin=26), item(30))]
    fake.answers += [error("recreated"), ok(life="b"), stream(ready(40, "b", origin=28)), stream(ready(26, "b", origin=28), item(26))]
    with client.follow("room") as items:
        next(items)
    with client.follow("room", start=31, life=items.lineage) as items:
        assert next(items)["offset"] == 26
    assert (positions(fake)[1], positions(fake)[-1]) == (("a", "31"), ("b", "26"))
    with pytest.raises(ValueError, match="life: expected"):
        client.follow("room", life="a~1~origin")


def test_cancelled_read_resumes(fake: FakeNodes) -> None:
    fake.answers = [stream(ready(1), "data: {", stays_open=True), stream(ready(1), item(1))]

    async def read() -> None:
        async with AsyncClient(fake.urls) as client, client.follow("room") as items:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(items), 0.01)
            assert (await anext(items))["offset"] == 1

    asyncio.run(read())


@pytest.mark.parametrize("code", ["trimmed", "forbidden"])
def test_final_failure_is_raised(fake: FakeNodes, client: Client, code: str) -> None:
    fake.answers = [stream(ready(1), failure(code))]
    with pytest.raises(RefusedError, match=code):
        next(client.follow("room"))
