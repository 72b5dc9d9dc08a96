#!/usr/bin/env python3
"""Runs a typical load on an instrumented binary, for tools/pgo.sh. The compiler optimises code that no load reaches for size."""

import argparse
import base64
import json
import os
import random
import socket
import subprocess
import sys
import time
import urllib.request
import uuid
from contextlib import ExitStack
from pathlib import Path

from launcher import HTTP, Process, variables_of
from raw_clients import SETTINGS, TRANSPORTS, Transport, read_until, subscribe, text_frame

BENCHMARKS = {
    "pipelined": "publish --connections=4 --window=128 --size=300",
    "connections": "publish --connections=200 --window=1 --codec=json",
    "fanout": "fanout --subscribers=40 --window=32",
    "latency": "latency",
    "pages": "pages --small=1000 --large=5000",
}
LOADS = ("chat", "broadcast", *BENCHMARKS)


def children(pid: int) -> list[int]:
    return [int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]


def message_id() -> str:
    """A UUIDv7, as the SDKs make them."""
    return str(uuid.UUID(int=time.time_ns() // 1_000_000 << 80 | 7 << 76 | 2 << 62 | random.getrandbits(62)))


def publish(url: str, room: str, count: int, size: int, user: str = "bench") -> None:
    """Stores `count` messages of random text, which does not compress, with one request."""
    texts = (base64.b64encode(random.randbytes(size * 3 // 4)).decode() for _ in range(count))
    body = json.dumps({"messages": [{"id": message_id(), "data": text} for text in texts]})
    headers = {"content-type": "application/json", "roomkeeper-user": user}
    HTTP.open(urllib.request.Request(f"{url}/v1/rooms/{room}/messages?route=proxy", body.encode(), headers)).close()


def chat(ports: list[int]) -> None:
    """Members of small rooms write through any node, as with the TypeScript SDK."""
    with ExitStack() as stack:
        members = []
        for number in range(300):
            room = f"chat-{number // 5}"
            frames = (json.dumps({"id": 1, "hello": {"user": f"user-{number}"}}), json.dumps({"id": 2, "join": {"room": room}}))
            connection = subscribe(Transport("/v1/ws", frames, b'"first"'), ports[number % len(ports)])
            members.append((room, stack.enter_context(connection)))
        for command in range(3, 200):
            for room, connection in members:
                messages = [{"id": message_id(), "data": {"text": "word " * (command % 30)}}]
                connection.sendall(text_frame(json.dumps({"id": command, "publish": {"room": room, "messages": messages}})))
            for _, connection in members:
                read_until(connection, b'"offsets"')


def broadcast(url: str, ports: list[int]) -> None:
    """A backend publishes over HTTP, to subscribers of every transport."""
    with ExitStack() as stack:
        readers = [stack.enter_context(subscribe(transport, port)) for transport in TRANSPORTS.values() for port in ports * 20]
        for _ in range(1_000):
            publish(url, "a", 1, 200, "backend")
            for reader in readers:
                read_until(reader, b"backend")


def main() -> None:
    if sys.argv[1:] == ["--list"]:
        print(*LOADS)
        return
    parser = argparse.ArgumentParser(description=__doc__, epilog="--list alone prints the names of the loads.")
    parser.add_argument("load", choices=LOADS)
    parser.add_argument("binary")
    parser.add_argument("profiles", type=Path, help="folder for the nodes' raw profiles, data and logs")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of every node; repeatable")
    parser.add_argument("--port", type=int, default=7940)
    args = parser.parse_args()
    ports = [args.port + 10 * node for node in range(3)]
    url = f"http://127.0.0.1:{args.port}"
    os.environ.update(SETTINGS, LLVM_PROFILE_FILE=str(args.profiles / "%p.profraw"))
    os.environ.update(variables_of(dict(setting.split("=", 1) for setting in args.set)))
    # Fails if another cluster runs there, which would otherwise get the load.
    for port in ports:
        socket.create_server(("127.0.0.1", port)).close()
    data = args.profiles / "nodes"
    command = (args.binary, "dev", f"--nodes={len(ports)}", f"--port={args.port}", f"--data={data}")
    cluster = Process(command, os.environ, args.profiles / "log")
    try:
        for port in ports:
            cluster.wait_until_ready(f"http://127.0.0.1:{port}")
        nodes = children(cluster.pid)
        if args.load == "chat":
            chat(ports)
        elif args.load == "broadcast":
            broadcast(url, ports)
        else:
            flags = (f"--url={url}", "--warmup=1s", "--duration=4s")
            subprocess.run((args.binary, "bench", *BENCHMARKS[args.load].split(), *flags), check=True, stdout=subprocess.DEVNULL)
    finally:
        cluster.stop(timeout_seconds=None)
    if not all((args.profiles / f"{pid}.profraw").stat().st_size for pid in nodes):
        raise SystemExit("a node ended without writing its profile")


if __name__ == "__main__":
    main()
