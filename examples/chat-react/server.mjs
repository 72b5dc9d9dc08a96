import { createServer } from "node:http";
import { SigningKey } from "@roomkeeper/backend";

const key = SigningKey.fromFile(process.argv[2]);

/** @param {string} user */
const tokenFor = (user) => key.sign(user, { "group:*": ["create", "publish", "subscribe", "history", "presence"] });

createServer((request, response) => {
  // Replace this line with your own sign-in. Here the browser asks for a name and a password.
  const user = ["ann", "bob"].find((name) => request.headers.authorization === `Basic ${btoa(`${name}:${name}-secret`)}`);
  if (!user) return response.writeHead(401, { "WWW-Authenticate": "Basic" }).end();
  response.setHeader("Cache-Control", "no-store").end(JSON.stringify({ user, token: tokenFor(user) }));
}).listen(3001, "127.0.0.1", () => console.log("The backend is ready"));
