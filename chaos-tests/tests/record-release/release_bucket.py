"""A stand-in for S3 that keeps its objects in a folder, so that they fit into a release's archive. It checks no signatures.

    python3 chaos-tests/tests/record-release/release_bucket.py FOLDER

Prints its URL, and serves on loopback until its input closes.
"""

import sys
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Bucket(ThreadingHTTPServer):
    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), lambda *args: ObjectRequest(*args, directory=str(folder)))
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class ObjectRequest(SimpleHTTPRequestHandler):
    """Reads and writes whole objects."""

    def do_PUT(self) -> None:
        file = Path(self.translate_path(self.path))
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()

    def end_headers(self) -> None:
        # Clients require the header. Objects never change, so one value is enough.
        self.send_header("ETag", '"1"')
        super().end_headers()

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Only errors are logged."""


if __name__ == "__main__":
    print(Bucket(Path(sys.argv[1])).url, flush=True)
    sys.stdin.read()
