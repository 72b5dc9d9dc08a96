"""Clients of each transport on plain sockets, so that one process can run thousands."""

import socket
import struct
from dataclasses import dataclass

UPGRADE = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
# For the nodes. These clients answer no pings.
SETTINGS = {"ROOMKEEPER_CENTRIFUGE_ENABLED": "true", "ROOMKEEPER_GATEWAY_PING_INTERVAL": "60s"}


@dataclass(frozen=True)
class Transport:
    path: str
    # WebSocket frames that subscribe to a room.
    frames: tuple[str, ...]
    # Occurs once in the answer to the subscription.
    ready: bytes


# They subscribe to the room `a`.
TRANSPORTS = {
    "native": Transport("/v1/ws", ('{"id":1,"hello":{}}', '{"id":2,"join":{"room":"a"}}'), b'"first"'),
    "events": Transport("/v1/rooms/a/events", (), b'"first"'),
    "centrifuge": Transport("/connection/websocket", ('{"id":1,"connect":{}}', '{"id":2,"subscribe":{"channel":"a"}}'), b'"epoch"'),
}


def text_frame(text: str) -> bytes:
    """A frame of less than 64 KiB, with a mask of zeros."""
    data = text.encode()
    length = struct.pack("!B", 0x80 | len(data)) if len(data) < 126 else struct.pack("!BH", 0xFE, len(data))
    return b"\x81" + length + bytes(4) + data


def read_until(connection: socket.socket, marker: bytes) -> None:
    received = b""
    while marker not in received:
        more = connection.recv(4096)
        if not more:
            raise SystemExit(f"the node closed a connection after {received!r}")
        received += more


def subscribe(transport: Transport, port: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), timeout=30)
    headers = UPGRADE if transport.frames else ""
    connection.sendall(f"GET {transport.path} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n".encode())
    if transport.frames:
        read_until(connection, b"\r\n\r\n")
        connection.sendall(b"".join(map(text_frame, transport.frames)))
    read_until(connection, transport.ready)
    return connection
