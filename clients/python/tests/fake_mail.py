"""An SMTP server that keeps the mail it receives."""

import email
import email.policy
from email.message import Message
from queue import SimpleQueue
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Thread


class FakeMail(ThreadingTCPServer):
    daemon_threads = True

    def __init__(self) -> None:
        self.received: SimpleQueue[Message] = SimpleQueue()
        received = self.received

        class Handler(StreamRequestHandler):
            def handle(self) -> None:
                self.wfile.write(b"220 ready\r\n")
                for command in self.rfile:
                    if command.upper().startswith(b"DATA"):
                        self.wfile.write(b"354 go on\r\n")
                        content = b"".join(iter(self.rfile.readline, b".\r\n"))
                        received.put(email.message_from_bytes(content, policy=email.policy.default))
                    self.wfile.write(b"221 bye\r\n" if command.upper().startswith(b"QUIT") else b"250 ok\r\n")

        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        Thread(target=self.serve_forever, args=[0.005], daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
