"""Sends a file, finds it by its name, and prints that name and the contents: python file.py URL"""

import sys
from pathlib import Path

from roomkeeper import Client

sent = Path("minutes.txt")
received = Path("received.txt")
sent.write_text("sent by Python")
with Client(sys.argv[1], user="ann") as client:
    client.publish("python", "attached", files=[sent])
    [hit] = client.search("minutes", room="python")
    [file] = hit["message"]["files"]
    client.download("python", file["id"], received)
    print(f"{file['name']}: {received.read_text()}")
