"""The previous release's program (docs/testing.md), against today's node."""

import os
import subprocess
import sys

import pytest
from conftest import Node
from launcher import REPOSITORY

RELEASE = REPOSITORY / "chaos-tests/tests/releases/d685c47/python"


@pytest.mark.parametrize("package", ["released", "current"])
def test_program_runs(node: Node, package: str) -> None:
    source = RELEASE / "roomkeeper.zip" if package == "released" else REPOSITORY / "clients/python/src"
    command = [sys.executable, RELEASE / "program.py", node.url, node.key_file, node.ca]
    done = subprocess.run(command, env=os.environ | {"PYTHONPATH": str(source)}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
