#!/usr/bin/env python3
"""Measures grants, webhooks and erasure on three local nodes; docs/benchmarks.md has the results."""

import argparse
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from statistics import median

from local_nodes import MB, children, cpu_seconds, peak_bytes, publish, serving

RATE = 10_000
# For erasure: ten users take turns in each room, with this many messages at a time.
ROOMS, USERS, BATCH = 100, 10, 100
# An erasure first waits for `gateway.hold` and one second.
ERASURE_DELAY = 6


@dataclass(frozen=True)
class Cluster:
    binary: str
    url: str
    nodes: list[int]

    def run(self, *args: str, url_flag: str = "--url") -> str:
        done = subprocess.run([self.binary, *args, url_flag, self.url], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise SystemExit(done.stderr)
        return done.stdout

    def cpu_seconds(self) -> float:
        return sum(map(cpu_seconds, self.nodes))


@contextmanager
def new_cluster(binary: str, port: int) -> Iterator[Cluster]:
    url = f"http://127.0.0.1:{port}"
    with (
        tempfile.TemporaryDirectory() as folder,
        serving(url, Path(folder, "log"), binary, "dev", f"--port={port}", f"--data={folder}/nodes") as dev,
    ):
        yield Cluster(binary, url, children(dev.pid))


@contextmanager
def receiver(status: int) -> Iterator[tuple[str, list[int]]]:
    """Yields the URL, and the number of items in each request so far."""
    counts: list[int] = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            counts.append(self.rfile.read(int(self.headers["content-length"])).count(b'"offset"'))
            self.send_response_only(status)
            self.send_header("content-length", "0")
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/", counts
        finally:
            server.shutdown()


def load_webhook(cluster: Cluster, status: int | None, seconds: int) -> tuple[float, float, int]:
    """Returns the CPU seconds per message, the largest node's peak memory, and the items that were posted when the load ended."""
    with receiver(status or 200) as (url, counts):
        if status:
            cluster.run("webhook", "add", "bench", "--rooms=bench*", f"--url={url}", url_flag="--cluster")
        before = cluster.cpu_seconds()
        cluster.run("bench", "latency", f"--rate={RATE}", "--warmup=0s", f"--duration={seconds}s", "--keep")
        return (cluster.cpu_seconds() - before) / (RATE * seconds), max(map(peak_bytes, cluster.nodes)), sum(counts)


def webhooks(args: argparse.Namespace) -> None:
    cases = {"no webhook": None, "receiver accepts": 200, "receiver fails": 503}
    runs: dict[str, list[tuple[float, float, int]]] = {name: [] for name in cases}
    for _ in range(args.runs):
        for name, status in cases.items():
            with new_cluster(args.binary, args.port) as cluster:
                runs[name].append(load_webhook(cluster, status, args.seconds))
    print(f"webhooks: {RATE * args.seconds} messages in {args.seconds} s")
    for name, status in cases.items():
        cpu, memory, posted = (median(column) for column in zip(*runs[name], strict=True))
        delivered = f", {posted:.0f} delivered when the load ended" if status == 200 else ""
        print(f"  {name}: {cpu * 1e6:.0f} µs per message, peak memory {memory / MB:.0f} MB{delivered}", flush=True)


def fill(cluster: Cluster, messages: int) -> None:
    def send(batch: int) -> None:
        publish(cluster.url, f"room{batch % ROOMS}", BATCH, 128, f"user{batch // ROOMS % USERS}")

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(send, range(messages // BATCH)))


def erase(cluster: Cluster, user: str) -> tuple[float, float]:
    begun, before = time.monotonic(), cluster.cpu_seconds()
    cluster.run("user", "erase", user, "--yes")
    return time.monotonic() - begun - ERASURE_DELAY, cluster.cpu_seconds() - before


def erasure(args: argparse.Namespace) -> None:
    print("erasure of a user with a tenth of the messages")
    for messages in args.messages:
        with new_cluster(args.binary, args.port) as cluster:
            fill(cluster, messages)
            runs = [erase(cluster, f"user{n}") for n in range(min(args.runs, USERS))]
        seconds, cpu = (median(column) for column in zip(*runs, strict=True))
        print(f"  {messages} messages: {seconds:.1f} s after the initial wait, {cpu:.1f} s of CPU time in all", flush=True)


def grants(args: argparse.Namespace) -> None:
    with new_cluster(args.binary, args.port) as cluster:
        print(cluster.run("bench", "grants", f"--rounds={3 * args.runs}", "--warmup=200ms", "--duration=2s"), end="", flush=True)


def main() -> None:
    benchmarks = {benchmark.__name__: benchmark for benchmark in (grants, webhooks, erasure)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=benchmarks, nargs="+", default=list(benchmarks))
    parser.add_argument("--binary", default="target/release/roomkeeper")
    parser.add_argument("--runs", type=int, default=3, help="of each measurement; the median counts")
    parser.add_argument("--seconds", type=int, default=12, help="of each load on a webhook")
    parser.add_argument("--messages", type=int, nargs="+", default=[100_000, 1_000_000], help="stored before an erasure")
    parser.add_argument("--port", type=int, default=27700)
    args = parser.parse_args()
    for name in args.only:
        benchmarks[name](args)


if __name__ == "__main__":
    main()
