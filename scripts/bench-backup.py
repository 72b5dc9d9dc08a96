#!/usr/bin/env python3
"""Measures backup and restore on three local nodes; docs/benchmarks.md has the results.

The data grows to each size in turn. It is random text, which does not compress. It needs about six times the largest size on disk.
"""

import argparse
import json
import os
import shutil
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from local_nodes import MB, peak_bytes, publish, serving

ROOMS = 100
MESSAGE_BYTES = 1_000
BATCH = 20


@dataclass(frozen=True)
class Run:
    seconds: float
    peak_bytes: int


def folder_bytes(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


@dataclass(frozen=True)
class Bench:
    binary: str
    port: int
    folder: Path
    places: Path

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def serving(self, url: str, *args: str) -> AbstractContextManager[subprocess.Popen[bytes]]:
        return serving(url, self.folder / "log", self.binary, *args)

    def publish(self, size: int) -> None:
        """Spreads this many bytes over all rooms."""

        def send(batch: int) -> None:
            publish(self.url, f"room{batch % ROOMS}", BATCH, MESSAGE_BYTES)

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(send, range(size // MESSAGE_BYTES // BATCH)))

    def back_up(self, place: Path) -> Run:
        begun = time.monotonic()
        command = [self.binary, "backup", "create", str(place), "--url", self.url]
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode != 0:
            raise SystemExit("the backup failed")
        return Run(time.monotonic() - begun, usage.ru_maxrss * 1024)

    def back_up_all(self, place: Path) -> Run:
        shutil.rmtree(place, ignore_errors=True)
        return self.back_up(place)

    def restore(self, place: Path) -> Run:
        """From the start of one node until it is ready."""
        data, port = self.folder / "restored", self.port + 100
        ports = [f"--listen{name}=127.0.0.1:{port + n}" for n, name in enumerate(["", "-peer", "-admin"])]
        begun = time.monotonic()
        args = ["serve", "--bootstrap", f"--restore={place}", f"--data-dir={data}", *ports]
        with self.serving(f"http://127.0.0.1:{port}", *args) as node:
            run = Run(time.monotonic() - begun, peak_bytes(node.pid))
        shutil.rmtree(data)
        return run

    def p99(self) -> float:
        command = [self.binary, "bench", "latency", "--json", "--warmup=1s", "--duration=6s", "--url", self.url]
        return float(json.loads(subprocess.check_output(command, stderr=subprocess.DEVNULL))["latency_ms"]["p99"])

    def p99_during_backups(self) -> float:
        done = threading.Event()

        def keep_backing_up() -> None:
            with tempfile.TemporaryDirectory(dir=self.places) as places:
                while not done.is_set():
                    self.back_up(Path(tempfile.mkdtemp(dir=places)))

        with ThreadPoolExecutor(1) as pool:
            backups = pool.submit(keep_backing_up)
            try:
                return self.p99()
            finally:
                done.set()
                backups.result()


def report(name: str, size: int, runs: list[Run]) -> None:
    seconds, peak = median(run.seconds for run in runs), median(run.peak_bytes for run in runs)
    print(f"  {name}: {seconds:.1f} s, {size / MB / seconds:.0f} MB/s, peak memory {peak / MB:.0f} MB", flush=True)


def measure(bench: Bench, size: int, runs: int) -> None:
    place = bench.places / "backups"
    print(f"{size // MB} MB of messages", flush=True)
    report("backup", size, [bench.back_up_all(place) for _ in range(runs)])
    report("restore", size, [bench.restore(place) for _ in range(runs)])
    full = folder_bytes(place)
    bench.publish(size // 100)
    bench.back_up(place)
    print(f"  after 1 % more messages: {100 * (folder_bytes(place) - full) / full:.2f} % more stored", flush=True)
    shutil.rmtree(place)
    turns = [(bench.p99(), bench.p99_during_backups()) for _ in range(runs)]
    without, during = (median(column) for column in zip(*turns, strict=True))
    print(f"  publish p99: {without:.1f} ms, and {during:.1f} ms during backups: {during / without:.2f} times", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", default="target/release/roomkeeper")
    parser.add_argument("--megabytes", type=int, nargs="+", default=[200, 2_000], help="sizes of the data")
    parser.add_argument("--runs", type=int, default=5, help="of each measurement; the median counts")
    parser.add_argument("--port", type=int, default=27700)
    parser.add_argument("--place", help="folder for the backups; default: beside the nodes' data")
    args = parser.parse_args()
    # A restore otherwise first listens for nodes of a running cluster.
    os.environ["ROOMKEEPER_CLUSTER_BOOTSTRAP_WAIT"] = "0s"
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory(dir=args.place) as places:
        bench, stored = Bench(args.binary, args.port, Path(folder), Path(places)), 0
        with bench.serving(bench.url, "dev", f"--port={bench.port}", f"--data={folder}/nodes"):
            for size in sorted(megabytes * MB for megabytes in args.megabytes):
                bench.publish(size - stored)
                measure(bench, size, args.runs)
                stored = size + size // 100


if __name__ == "__main__":
    main()
