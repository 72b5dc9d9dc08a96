import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from launcher import REPOSITORY, dev_cluster, running


@pytest.mark.slow
@pytest.mark.parametrize("view", ["blocking", "bridged"])
def test_preloaded_workers_store_each_message_once_and_read_their_own_room(view: str) -> None:
    command = [sys.executable, "-m", "gunicorn", "--preload", "--workers", "4", "--threads", "2", "--timeout", "0", "--bind", "127.0.0.1:0"]
    paths = os.pathsep.join([str(REPOSITORY / "clients/python/src"), str(Path(__file__).parent), *sys.path])
    rooms = [f"customer-{number}" for number in range(80)]
    with (
        # Without TLS, which would turn another process's reply into an error and a retry.
        dev_cluster(1, {}) as cluster,
        running([*command, "django_site"], {"PYTHONPATH": paths, "NODE_URL": cluster.urls[0]}, "Booting worker") as output,
        httpx.Client(timeout=180, headers={"connection": "close"}) as browser,
        ThreadPoolExecutor(8) as threads,
    ):
        site = re.findall(r"Listening at: (\S+)", output)[0]

        def visit(room: str) -> list[str]:
            reply = browser.get(f"{site}/{view}/{room}").raise_for_status()
            return [item["data"] for item in reply.json()["items"]]

        assert list(threads.map(visit, rooms)) == [[room] for room in rooms]
