import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from launcher import REPOSITORY, dev_cluster
from roomkeeper import Client


@pytest.mark.slow
def test_installed_wheel_loses_and_doubles_nothing_across_a_killed_owner(tmp_path: Path) -> None:
    python = tmp_path / "venv/bin/python"
    subprocess.run([REPOSITORY / "tools/dist/wheel.sh", tmp_path], check=True)
    (wheel,) = tmp_path.glob("*.whl")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv"], check=True)
    subprocess.run([sys.executable, "-m", "pip", "--python", python, "install", "--quiet", "--no-compile", wheel], check=True)
    assert list(tmp_path.glob("venv/lib/*/site-packages/roomkeeper/py.typed"))
    subprocess.run([python, "-I", "-c", "import roomkeeper, sys; assert 'sniffio' in sys.modules"], check=True)
    program = shutil.copy(Path(__file__).with_name("failover.py"), tmp_path)

    with dev_cluster(3, {}) as cluster, Client(cluster.urls, timeout=120) as client:
        client.rooms()
        created = client.create("orders")
        owner = created["owner"]
        subprocess.run([python, "-I", program, str(cluster.pids[owner]), cluster.urls[owner - 1], *cluster.urls], cwd=tmp_path, check=True)
        room = client.room("orders")
        assert room["owner"] != owner
        assert room["messages"] == client.cursor("orders", "billing")["committed"] == 200
