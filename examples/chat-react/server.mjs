import { sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

const key = readFileSync(process.argv[2]);

/** @param {string} user */
function tokenFor(user) {
  const header = { alg: "EdDSA", kid: "main" };
  const claims = {
    sub: user,
    exp: Math.floor(Date.now() / 1000) + 3600,
    scopes: [{ rooms: "group:*", actions: ["create", "publish", "subscribe", "history", "presence"] }],
  };
  const content = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${content}.${sign(null, Buffer.from(content), key).toString("base64url")}`;
}

createServer((request, response) => {
  // Replace this line with your own sign-in. Here the browser asks for a name and a password.
  const user = ["ann", "bob"].find((name) => request.headers.authorization === `Basic ${btoa(`${name}:${name}-secret`)}`);
  if (!user) return response.writeHead(401, { "WWW-Authenticate": "Basic" }).end();
  response.setHeader("Cache-Control", "no-store").end(JSON.stringify({ user, token: tokenFor(user) }));
}).listen(3001, "127.0.0.1", () => console.log("The backend is ready"));
