import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { freePorts } from "../../../../tools/launcher.js";

/** Starts a round-robin nginx for one test, and returns its address. `locations` may pass requests to `http://nodes`. */
export async function startNginx(nodes: readonly string[], locations: string): Promise<string> {
  const script = join(import.meta.dirname, "../../../../tools/balancer.sh");
  const program = execFileSync(script, ["nginx"], { encoding: "utf8" }).trim();
  const folder = mkdtempSync(join(tmpdir(), "roomkeeper-nginx-"));
  const address = `127.0.0.1:${await freePorts()}`;
  const config = `daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {}
    http {
      access_log off;
      ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`).join(" ")}
      upstream nodes { ${nodes.map((url) => `server ${new URL(url).host} max_fails=0;`).join(" ")} }
      server {
        listen ${address};
        proxy_http_version 1.1;
        proxy_set_header Host $http_host;
        location = /blank { default_type text/html; return 200 "<!doctype html>"; }
        ${locations}
      }
    }`;
  writeFileSync(join(folder, "nginx.conf"), config);
  const nginx = spawn(program, ["-p", folder, "-e", "stderr", "-c", "nginx.conf"], { stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(nginx, "exit");
  onTestFinished(async () => {
    nginx.kill("SIGKILL");
    await exited;
    rmSync(folder, { recursive: true });
  });
  await expect.poll(async () => (await fetch(`http://${address}/blank`)).status).toBe(200);
  return `http://${address}`;
}
