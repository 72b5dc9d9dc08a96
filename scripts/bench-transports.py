#!/usr/bin/env python3
"""Measures a subscriber of each transport on one local node, in turns; docs/benchmarks.md has the results."""

import argparse
import os
import re
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from local_nodes import children, cpu_seconds, publish, serving
from raw_clients import SETTINGS, TRANSPORTS, Transport, read_until, subscribe

WARM_UP = 200
SUBSCRIBERS = 2_000
MESSAGES = 50
SENDER = "publisher"


@dataclass(frozen=True)
class Cost:
    idle_kib: float
    delivery_us: float


def memory_kib(pid: int) -> int:
    return int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


def measure(transport: Transport, binary: str, port: int) -> Cost:
    url = f"http://127.0.0.1:{port}"
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        command = (binary, "dev", "--nodes=1", f"--port={port}", f"--data={folder}/nodes")
        [node] = children(stack.enter_context(serving(url, Path(folder, "log"), *command)).pid)
        readers = [stack.enter_context(subscribe(transport, port)) for _ in range(WARM_UP)]
        memory = memory_kib(node)
        readers += [stack.enter_context(subscribe(transport, port)) for _ in range(SUBSCRIBERS)]
        time.sleep(1)
        idle_kib = (memory_kib(node) - memory) / SUBSCRIBERS
        cpu = cpu_seconds(node)
        for _ in range(MESSAGES):
            publish(url, "a", 1, 128, SENDER)
            for reader in readers:
                read_until(reader, SENDER.encode())
        return Cost(idle_kib, (cpu_seconds(node) - cpu) * 1e6 / MESSAGES / len(readers))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", default="target/release/roomkeeper")
    parser.add_argument("--port", type=int, default=7900)
    parser.add_argument("--turns", type=int, default=3)
    args = parser.parse_args()
    os.environ.update(SETTINGS)
    costs: dict[str, list[Cost]] = {name: [] for name in TRANSPORTS}
    for _ in range(args.turns):
        for name, transport in TRANSPORTS.items():
            costs[name].append(measure(transport, args.binary, args.port))
    idle = {name: median(cost.idle_kib for cost in runs) for name, runs in costs.items()}
    delivery = {name: median(cost.delivery_us for cost in runs) for name, runs in costs.items()}
    for name in TRANSPORTS:
        print(
            f"{name}: idle {idle[name]:.1f} KiB ({idle[name] / idle['native']:.2f} times), "
            f"a delivery {delivery[name]:.1f} µs ({delivery[name] / delivery['native']:.2f} times)"
        )


if __name__ == "__main__":
    main()
