import re
import sys
from uuid import uuid4

import httpx
from conftest import Node
from dev_cluster import REPOSITORY, running
from roomkeeper import Client


def test_example_confirms_each_order_once(node: Node) -> None:
    command = [sys.executable, "-m", "uvicorn", "--port", "0", "--app-dir", REPOSITORY / "examples/fastapi", "app:app"]
    variables = {
        "PYTHONPATH": str(REPOSITORY / "clients/python/src"),
        "TOKEN_KEY": str(node.key_file),
        "ROOMKEEPER_URL": node.url,
        "ROOMKEEPER_CA": str(node.ca),
    }
    with (
        running(command, variables, "Uvicorn running") as output,
        httpx.Client(base_url=re.findall(r"running on (\S+)", output)[0], auth=("ann", "ann-secret"), timeout=60) as shop,
        Client(node.url, token=shop.post("/token").json(), ca=node.ca) as ann,
        ann.follow("shop.customer.ann") as items,
    ):
        assert shop.post("/token", auth=("ann", "wrong")).status_code == 401
        order = f"/orders/{uuid4()}"
        for _ in range(2):
            assert shop.put(order, json={"product": "tea"}).json() == {"number": 1}
        assert shop.put(order, json={"product": "cake"}).status_code == 409
        assert shop.put(f"/orders/{uuid4()}", json={"product": "cake"}).json() == {"number": 2}
        assert [next(items)["data"] for _ in range(2)] == [{"confirmed": "tea"}, {"confirmed": "cake"}]
