"""Runs centrifuge-python's own client tests, unchanged, against three nodes: `make centrifuge`.

tools/python.sh installs the SDK. Its tests are only in the source archive, which this script downloads into that environment.
"""

import importlib.metadata
import os
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, cast
from unittest.mock import patch

from launcher import dev_cluster

VERSION = "0.7.0"
SHA256 = "11252b45c3f6b6104cfb07fb0fcfc9d2d62832d2af14715dd16fdc5e9c6e5964"
TEST_COUNT = 62
TEST_SECONDS = 90
SETTINGS = {f"centrifuge.{name}": "true" for name in ("enabled", "join_leave", "personal_channel")}
# This test needs rooms that keep two messages, so it gets a second cluster.
TRIMMING_TEST = "test_get_state_called_again_on_unrecoverable_position"


class DeadlineResult(unittest.TextTestResult):
    """Limits each test's time, because many wait without a deadline."""

    def startTest(self, test: unittest.TestCase) -> None:
        def abort(*_: object) -> None:
            self.printErrors()
            # asyncio or unittest would catch any other exception.
            raise KeyboardInterrupt(f"{test.id()} had no result within {TEST_SECONDS} s")

        signal.signal(signal.SIGALRM, abort)
        signal.alarm(TEST_SECONDS)
        super().startTest(test)

    def stopTest(self, test: unittest.TestCase) -> None:
        signal.alarm(0)
        super().stopTest(test)


def unpack_tests(folder: Path) -> None:
    name = f"centrifuge_python-{VERSION}"
    archive = Path(sys.prefix, f"{name}.tar.gz")
    if not archive.exists():
        requirements = folder / "requirements.txt"
        requirements.write_text(f"centrifuge-python=={VERSION} --hash=sha256:{SHA256}\n")
        flags = ["--quiet", "--disable-pip-version-check", "--no-deps", "--no-binary=centrifuge-python"]
        subprocess.run([sys.executable, "-m", "pip", "download", *flags, "--dest", sys.prefix, "-r", requirements], check=True)
    subprocess.run(["tar", "-xf", archive, "-C", folder, "--strip-components=1", f"{name}/tests"], check=True)


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def all_pass(tests: list[unittest.TestCase], settings: Mapping[str, str]) -> bool:
    getaddrinfo = socket.getaddrinfo
    with dev_cluster(3, settings) as cluster:

        def resolve(host: str, port: int, *args: Any, **kwargs: Any) -> object:
            """The tests name localhost:8000, which may belong to another program."""
            if (host, port) == ("localhost", 8000):
                host, port = "127.0.0.1", cluster.port
            return getaddrinfo(host, port, *args, **kwargs)

        with patch("socket.getaddrinfo", resolve):
            result = unittest.TextTestRunner(resultclass=cast(Any, DeadlineResult), buffer=True).run(unittest.TestSuite(tests))
    return result.wasSuccessful() and result.testsRun == len(tests) and not result.skipped and not result.expectedFailures


def main() -> None:
    if importlib.metadata.version("centrifuge-python") != VERSION:
        sys.exit(f"tools/python.sh must install centrifuge-python {VERSION}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory() as folder:
        unpack_tests(Path(folder))
        os.environ["no_proxy"] = "*"
        sys.path.insert(0, folder)
        tests = list(flatten(unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module("tests.test_client"))))
        if len(tests) != TEST_COUNT:
            sys.exit(f"expected {TEST_COUNT} tests, found {len(tests)}")
        trimming = [test for test in tests if test.id().endswith(TRIMMING_TEST)]
        results = [
            all_pass([test for test in tests if test not in trimming], SETTINGS),
            all_pass(trimming, SETTINGS | {"gateway.room_defaults.retain_messages": "2"}),
        ]
    if not all(results):
        sys.exit("centrifuge-python: tests failed or were skipped")
    print(f"centrifuge-python {VERSION}: all {TEST_COUNT} tests pass")


if __name__ == "__main__":
    main()
