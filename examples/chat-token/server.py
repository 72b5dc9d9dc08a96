"""Serves the page beside it, and tokens to people who are signed in. Needs the packages `pyjwt` 2.16 and `cryptography`."""
import base64, json, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import jwt

FOLDER = Path(__file__).parent
KEY = jwt.Key.load((FOLDER / "token.key").read_text(), "EdDSA")


def token_for(user):
    """A token for this user, valid for an hour."""
    scopes = [{"rooms": "hello", "actions": ["create", "publish", "subscribe", "history"]}]
    claims = {"sub": user, "exp": int(time.time()) + 3600, "scopes": scopes}
    return jwt.encode(claims, KEY, headers={"kid": "main"})


def user_of(headers):
    """Who is signed in. Your application knows that already; here the browser asks for a name and a password."""
    for user, password in {"ann": "ann-secret", "bob": "bob-secret"}.items():
        if headers["Authorization"] == "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode():
            return user


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        user = user_of(self.headers)
        if not user:
            return self.answer(401, {"WWW-Authenticate": "Basic"}, b"")
        if self.path != "/session":
            return self.answer(200, {"Content-Type": "text/html"}, (FOLDER / "index.html").read_bytes())
        session = json.dumps({"user": user, "token": token_for(user)})
        self.answer(200, {"Cache-Control": "no-store"}, session.encode())

    def answer(self, status, headers, body):
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)


server = ThreadingHTTPServer(("localhost", 3000), Handler)
print("Open http://localhost:3000 as ann (ann-secret) or bob (bob-secret)", flush=True)
server.serve_forever()
