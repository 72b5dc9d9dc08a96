/** Serves page.tsx: rendered on the server, with React's development build, in a host that has its own rules for elements. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { renderToString } from "react-dom/server";
import { build } from "rolldown";

import { Host } from "./page.js";

const HOST_STYLE = "body { margin: 0; text-align: center } button, header, nav, p { padding: 3em; color: yellow } h2 { font-size: 4em }";

export async function serveSite() {
  const { output } = await build({
    input: `${import.meta.dirname}/page.tsx`,
    transform: { define: { "process.env.NODE_ENV": '"development"' } },
    checks: { moduleLevelDirective: false },
    write: false,
  });
  const style = readFileSync(`${import.meta.dirname}/../dist/style.css`);
  const server = createServer((request, response) => {
    if (request.url === "/page.js") return response.setHeader("content-type", "text/javascript").end(output[0].code);
    const options = JSON.parse(new URL(request.url, "http://127.0.0.1").searchParams.get("options"));
    response.setHeader("content-type", "text/html; charset=utf-8").end(`<!doctype html><html lang="en"><title>Host</title>
      <meta name="viewport" content="width=device-width"><link rel="icon" href="data:,"><style>${style}</style><style>${HOST_STYLE}</style>
      <main>${renderToString(<Host {...options} />)}</main><script type="module" src="/page.js"></script>`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    addressOf: (options, room) =>
      `http://127.0.0.1:${server.address().port}/?${new URLSearchParams({ options: JSON.stringify(options) })}#${room}`,
    close: () => server.close().closeAllConnections(),
  };
}
