// Serves the page beside it, and tokens to people who are signed in.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { SigningKey } from "@roomkeeper/backend";

const file = (name) => readFileSync(new URL(name, import.meta.url));
const key = SigningKey.fromFile(new URL("token.key", import.meta.url));

/** A token for this user, valid for an hour: a JWT. */
function tokenFor(user) {
  return key.sign(user, { hello: ["create", "publish", "subscribe", "history"] });
}

/** Who is signed in. Your application knows that already; here the browser asks for a name and a password. */
function userOf(request) {
  const passwords = { ann: "ann-secret", bob: "bob-secret" };
  const [, credentials = ""] = (request.headers.authorization ?? "").split("Basic ");
  const [user, password] = Buffer.from(credentials, "base64").toString().split(":");
  return Object.hasOwn(passwords, user) && passwords[user] === password ? user : undefined;
}

createServer((request, response) => {
  const user = userOf(request);
  if (!user) return response.writeHead(401, { "WWW-Authenticate": "Basic" }).end();
  if (request.url !== "/session") return response.setHeader("Content-Type", "text/html").end(file("index.html"));
  response.setHeader("Cache-Control", "no-store").end(JSON.stringify({ user, token: tokenFor(user) }));
}).listen(3000, "localhost", () => console.log("Open http://localhost:3000 as ann (ann-secret) or bob (bob-secret)"));
