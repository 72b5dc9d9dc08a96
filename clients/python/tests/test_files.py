"""Files, against a real node."""

import asyncio
import io
import random
import ssl
from dataclasses import replace
from pathlib import Path

import httpx
import pytest
from conftest import Node
from roomkeeper import AsyncClient, Client, File, Message, RefusedError
from roomkeeper._io import BlockingIo, Response

# More than one request of an upload.
CONTENT = random.Random(1).randbytes((4 << 20) + 1000)


def test_file_lives_as_long_as_its_message(node: Node, admin: Client, tmp_path: Path) -> None:
    room = "files:life"
    (tmp_path / "holiday.png").write_bytes(CONTENT)
    picture = File(tmp_path / "holiday.png", width=3, height=2, thumbnail=b"small")
    (message,) = admin.publish(room, {"text": "Look"}, files=[picture, File(b"", "../empty\n")])["ids"]
    admin.publish(room, "No files on holiday")
    file, empty = admin.history(room)["items"][0]["files"]
    assert (file["name"], file["type"], file["size"], file["width"]) == ("holiday.png", "image/png", len(CONTENT), 3)
    assert (empty["name"], admin.download(room, empty["id"], io.BytesIO())) == ("empty_", 0)
    admin.download(room, file["id"], tmp_path / "copy")
    assert (tmp_path / "copy").read_bytes() == CONTENT
    assert b"".join(admin.iter_file(room, file["id"], start=len(CONTENT) - 5)) == CONTENT[-5:]
    for query in ["", "holiday"]:
        assert [hit["message"]["id"] for hit in admin.search(query, room=room, has="file")] == [message]
    link = f"{node.url}/{admin.links(room, [file['thumbnail']])['links'][file['thumbnail']]}"
    trust = ssl.create_default_context(cafile=node.ca)
    assert httpx.get(link, verify=trust).content == b"small"

    admin.redact(room, message)
    with pytest.raises(RefusedError, match="not_found"):
        admin.download(room, file["id"], io.BytesIO())
    assert httpx.get(link, verify=trust).status_code == 404
    assert admin.links(room, [file["id"]])["links"] == {}
    assert "files" not in admin.history(room)["items"][0]


def test_upload_belongs_to_one_message(admin: Client) -> None:
    room = "files:once"
    uploaded = admin.upload(room, File(b"tea", "menu.txt"))
    with pytest.raises(RefusedError, match="not_found"):
        next(admin.iter_file(room, uploaded["id"]))
    message = Message({}, files=[uploaded, File(b"cake", "more.txt")])
    assert [admin.publish_batch(room, [message])["duplicates"] for _ in range(2)] == [[False], [True]]
    with pytest.raises(RefusedError, match="conflict"):
        admin.publish(room, {}, files=[uploaded])
    files = admin.page(room, last=1)["items"][0]["files"]
    assert files[0] == uploaded
    assert [b"".join(admin.iter_file(room, file["id"])) for file in files] == [b"tea", b"cake"]


def test_transfers_resume_after_a_lost_reply_and_a_broken_body(admin: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    send = BlockingIo.send
    seen: list[str] = []

    async def send_unreliably(self: BlockingIo, request: httpx.Request) -> Response:
        response = await send(self, request)
        step = "range" if "range" in request.headers else "download" if "/files/" in request.url.path else request.method
        seen.append(step)
        if step == "PATCH" and seen.count(step) == 1:
            await response.close()
            raise httpx.ReadError("lost")
        if step != "download":
            return response
        chunks = [await response.read()]

        async def read_one_chunk() -> bytes:
            if not chunks:
                raise httpx.ReadError("broken")
            return chunks.pop()

        return replace(response, read=read_one_chunk)

    monkeypatch.setattr(BlockingIo, "send", send_unreliably)
    admin.publish("files:resumed", {}, files=[io.BytesIO(CONTENT)])
    (file,) = admin.page("files:resumed", last=1)["items"][0]["files"]
    assert b"".join(admin.iter_file("files:resumed", file["id"])) == CONTENT
    assert [step for step in seen if step not in ("GET", "POST")] == ["PATCH", "HEAD", "PATCH", "download", "range"]


def test_async_client(node: Node) -> None:
    async def transfer() -> bytes:
        async with AsyncClient(node.url, token=node.admin_token, ca=node.ca) as client:
            uploaded = await client.upload("files:async", File(b"tea", "menu.txt"))
            await client.publish("files:async", {}, files=[uploaded])
            return b"".join([chunk async for chunk in client.iter_file("files:async", uploaded["id"])])

    assert asyncio.run(transfer()) == b"tea"
