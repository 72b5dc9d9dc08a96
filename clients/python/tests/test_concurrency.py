"""One client in several processes, threads and event loops."""

import asyncio
import gc
import json
import multiprocessing
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import roomkeeper
from conftest import Node
from fake_node import Answer, FakeNodes
from roomkeeper import AsyncClient, Client

pytestmark = pytest.mark.filterwarnings("ignore:.*multi-threaded.*fork:DeprecationWarning")


class Echo(ThreadingHTTPServer):
    """Keeps connections open, and answers with the request's path and the number of its connection."""

    request_queue_size = 128

    def __init__(self) -> None:
        self.connections: list[threading.Event] = []
        connections = self.connections

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle(self) -> None:
                self.ended = threading.Event()
                connections.append(self.ended)
                try:
                    super().handle()
                finally:
                    self.ended.set()

            def answer(self) -> None:
                self.rfile.read(int(self.headers.get("content-length", 0)))
                body = json.dumps({"path": self.path.partition("?")[0], "connection": connections.index(self.ended)})
                self.wfile.write(f"HTTP/1.1 200 OK\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())

            do_GET = do_PUT = answer

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"

    def wait_until_all_are_closed(self) -> None:
        for ended in self.connections:
            ended.wait()


@pytest.fixture
def echo() -> Iterator[Echo]:
    with Echo() as server:
        threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        yield server
        server.shutdown()


def in_child(work: Callable[[], Any]) -> Any:
    fork = multiprocessing.get_context("fork")
    results = fork.SimpleQueue()
    child = fork.Process(target=lambda: results.put(work()))
    child.start()
    child.join()
    assert child.exitcode == 0
    return results.get()


def test_forked_process_neither_uses_nor_closes_its_parents_connection(echo: Echo) -> None:
    def work() -> list[int]:
        with client:
            return [client.room("room")["connection"] for _ in range(2)]

    with Client(echo.url) as client:
        assert client.room("room")["connection"] == 0
        assert in_child(work) == [1, 1]
        assert client.room("room")["path"] == "/v1/rooms/room"


def test_forked_process_has_its_own_async_connection(echo: Echo) -> None:
    client = AsyncClient(echo.url)
    with asyncio.Runner() as runner:
        assert runner.run(client.room("room"))["connection"] == 0
        assert in_child(lambda: asyncio.run(client.room("room")))["connection"] == 1
        assert runner.run(client.room("room"))["path"] == "/v1/rooms/room"


FIRST_CALLS = """
import asyncio, sys
from roomkeeper import AsyncClient, Client, SigningKey

url, ca, key_file = sys.argv[1:]
known = set(sys.modules)
key = SigningKey.from_file(key_file)
Client(url, token=lambda: key.sign("ann"), ca=ca).rooms()
asyncio.run(AsyncClient(url, token=lambda: key.sign("ann"), ca=ca).rooms())
Client(url).close()
print(*sorted(sys.modules.keys() - known))
"""


def test_first_calls_import_nothing_whose_lock_a_fork_could_inherit(node: Node) -> None:
    command = [sys.executable, "-c", FIRST_CALLS, node.url, node.ca, node.key_file]
    late = subprocess.check_output(command, cwd=Path(roomkeeper.__file__).parent.parent, text=True)
    assert late.split() == []


def test_inherited_follower_takes_no_items_from_its_parent(admin: Client) -> None:
    with admin.follow("forked") as items:
        admin.publish("forked", "first")
        assert in_child(lambda: next(items)["data"]) == "first"
        assert next(items)["data"] == "first"


def test_threads_lose_no_write_to_each_other(echo: Echo) -> None:
    names = [f"room-{number}" for number in range(600)]
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        # `create` is never repeated, so each broken connection shows.
        with Client(echo.url, timeout=120) as client, ThreadPoolExecutor(40) as threads:
            assert [reply["path"] for reply in threads.map(client.create, names)] == [f"/v1/rooms/{name}" for name in names]
    finally:
        sys.setswitchinterval(interval)
    echo.wait_until_all_are_closed()


def test_each_event_loop_has_connections_that_end_with_it(echo: Echo) -> None:
    client = AsyncClient(echo.url)

    async def work(name: str) -> None:
        first, second = await client.create(name), await client.create(name)
        assert first["path"] == second["path"] == f"/v1/rooms/{name}"

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(lambda name: asyncio.run(work(name)), "abcdef"))
    assert len(echo.connections) >= 6
    echo.wait_until_all_are_closed()


@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_connections_of_loops_that_were_closed_abruptly_do_not_pile_up(echo: Echo) -> None:
    client = AsyncClient(echo.url)
    for _ in range(3):
        loop = asyncio.new_event_loop()
        loop.run_until_complete(client.create("room"))
        loop.close()
    asyncio.run(client.create("room"))
    assert len(client._nodes.io._pools) == 0
    gc.collect()


def test_close_reaches_the_connections_of_another_loop(echo: Echo) -> None:
    client = AsyncClient(echo.url)
    with asyncio.Runner() as runner:
        runner.run(client.create("room"))
        asyncio.run(client.close())
        runner.run(asyncio.to_thread(echo.wait_until_all_are_closed))
        with pytest.raises(RuntimeError, match="closed"):
            runner.run(client.create("room"))


def test_follower_continues_in_another_loop(node: Node, admin: Client, caplog: pytest.LogCaptureFixture) -> None:
    for number in range(3):
        admin.publish("loops", number)
    items = AsyncClient(node.url, token=node.admin_token, ca=node.ca).follow("loops", start="beginning")
    assert [asyncio.run(anext(items))["data"] for _ in range(3)] == [0, 1, 2]
    asyncio.run(items.close())
    assert not caplog.records


@pytest.mark.parametrize("closes_client", [True, False])
def test_close_wakes_a_follower_that_waits_in_another_thread(fake: FakeNodes, client: Client, closes_client: bool) -> None:
    fake.answers = [Answer(200, 'event: ready\ndata: {"life": "1-1-1", "from": 1}\n\n', "text/event-stream", stays_open=True)]
    ends: list[object] = []

    def wait() -> None:
        try:
            ends.append(list(items))
        except RuntimeError as error:
            ends.append(str(error))

    with client.follow("room", silence=3600) as items:
        thread = threading.Thread(target=wait, daemon=True)
        thread.start()
        while not sys._current_frames()[thread.ident].f_code.co_filename.endswith("_backends/sync.py"):
            time.sleep(0.001)
        (client if closes_client else items).close()
        thread.join()
    assert ends == ["the client is closed: create a new one" if closes_client else []]
