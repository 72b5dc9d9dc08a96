/**
 * Serves page.tsx: rendered on the server, with React's development build, in a host that has its own rules for elements.
 * The option `standalone` gives an empty page instead, with a strict content security policy, beside the files of `dist`.
 */
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { extname } from "node:path";
import { renderToString } from "react-dom/server";
import { build } from "rolldown";

import { REACT_18 } from "../../../tools/react18/aliases.js";
import { Host } from "./page.js";

const HOST_STYLE = "body { margin: 0; text-align: center } button, header, nav, p { padding: 3em; color: yellow } h2 { font-size: 4em }";
const POLICY =
  "default-src 'self'; connect-src http://127.0.0.1:* ws://127.0.0.1:*; img-src blob: data:; require-trusted-types-for 'script'";
const TYPES = { ".js": "text/javascript", ".css": "text/css" };
const HEAD = `<!doctype html><html lang="en"><title>Host</title><meta name="viewport" content="width=device-width">
  <link rel="icon" href="data:,"><link rel="stylesheet" href="/style.css">`;

async function bundle(react: number): Promise<[string, string][]> {
  const { output } = await build({
    input: `${import.meta.dirname}/page.tsx`,
    resolve: { alias: react === 18 ? REACT_18 : {} },
    transform: { define: { "process.env.NODE_ENV": '"development"' } },
    checks: { moduleLevelDirective: false },
    write: false,
  });
  return output.map(({ fileName, code }) => [`/${react}/${fileName}`, code]);
}

export async function serveSite() {
  const scripts = new Map([...(await bundle(18)), ...(await bundle(19))]);
  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url, "http://127.0.0.1");
    const type = TYPES[extname(pathname)];
    const file = `${import.meta.dirname}/../dist${pathname}`;
    if (type && !scripts.has(pathname) && !existsSync(file)) return response.writeHead(404).end();
    if (type) return response.setHeader("content-type", type).end(scripts.get(pathname) ?? readFileSync(file));
    const options = JSON.parse(searchParams.get("options"));
    response.setHeader("content-type", "text/html; charset=utf-8");
    if (options.standalone) return response.setHeader("content-security-policy", POLICY).end(`${HEAD}<main></main>`);
    response.end(`${HEAD}<style>${HOST_STYLE}</style>
      <main>${renderToString(<Host {...options} />)}</main><script type="module" src="/${options.react ?? 19}/page.js"></script>`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    addressOf: (options, room) =>
      `http://127.0.0.1:${server.address().port}/?${new URLSearchParams({ options: JSON.stringify(options) })}#${room}`,
    close: () => server.close().closeAllConnections(),
  };
}
