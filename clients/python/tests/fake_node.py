"""Two HTTP servers that give scripted answers in order, whichever is asked."""

import json
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit


@dataclass
class Answer:
    status: int | None
    body: str = ""
    content_type: str = "application/json"
    stays_open: bool = False
    headers: dict[str, object] = field(default_factory=dict)
    after: threading.Event | None = None


@dataclass
class Received:
    port: int
    query: dict[str, str]
    authorization: str | None
    body: bytes
    method: str
    path: str
    headers: dict[str, str]


CUT = Answer(None)
SILENT = Answer(None, stays_open=True)


def ok(**fields: Any) -> Answer:
    return Answer(200, json.dumps(fields))


def error(code: str, retry: bool = False, **fields: Any) -> Answer:
    return Answer(503 if retry else 400, json.dumps({"error": {"code": code, "message": "scripted", "retry": retry, **fields}}))


class FakeNodes:
    def __init__(self) -> None:
        self.answers: list[Answer] = []
        self.received: list[Received] = []
        # Answers `/healthz`, outside the script.
        self.probe = ok
        fake = self

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                body = self.rfile.read(int(self.headers.get("content-length", 0)))
                query = dict(parse_qsl(urlsplit(self.path).query))
                headers = {name.lower(): value for name, value in self.headers.items()}
                path = urlsplit(self.path).path
                if path == "/healthz":
                    answer = fake.probe(**query)
                else:
                    fake.received.append(
                        Received(self.server.server_port, query, self.headers["authorization"], body, self.command, path, headers)
                    )
                    answer = fake.answers.pop(0) if fake.answers else error("script_ended")
                if answer.after:
                    answer.after.wait()
                if answer.status:
                    head = "".join(
                        f"{name}: {value}\r\n" for name, value in {"content-type": answer.content_type, **answer.headers}.items()
                    )
                    self.wfile.write(f"HTTP/1.0 {answer.status} X\r\n{head}\r\n{answer.body}".encode())
                if answer.stays_open:
                    self.rfile.read()

            do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = answer

        self._servers = [ThreadingHTTPServer(("127.0.0.1", 0), Handler) for _ in range(2)]
        self.urls = [f"http://127.0.0.1:{server.server_port}" for server in self._servers]
        for server in self._servers:
            threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()

    def close(self) -> None:
        for server in self._servers:
            server.shutdown()
            server.server_close()
