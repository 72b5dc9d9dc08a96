"""The programs of releases (docs/testing.md), against today's node."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import Node
from launcher import REPOSITORY

RELEASES = sorted(folder.parent for folder in REPOSITORY.glob("chaos-tests/tests/releases/*/python"))


def test_releases_are_found() -> None:
    assert {"c704809", "ef52f7c", "32edbe5"} <= {release.name for release in RELEASES}


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
@pytest.mark.parametrize("package", ["released", "current"])
def test_program_runs(node: Node, release: Path, package: str) -> None:
    node.run("app", "deploy", release / "apps/shop.ts")
    node.run("audit", "enable-proofs")
    source = release / "python/roomkeeper.zip" if package == "released" else REPOSITORY / "clients/python/src"
    command = [sys.executable, release / "python/program.py", node.url, node.key_file, node.ca]
    done = subprocess.run(command, env=os.environ | {"PYTHONPATH": str(source)}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
