/**
 * One node of ejabberd with what the chat needs: WebSocket over TLS, tokens, group chats and their archive in SQLite.
 * It listens on one port of loopback. It has no node name, so Erlang starts neither its distribution nor epmd.
 */
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";
import { freePorts } from "../../../../launcher.js";
import { runCommand } from "../cluster.js";
import type { Options } from "../options.js";
import { ServerProcess } from "../process.js";
import { waitFor } from "../util.js";

export const DOMAIN = "localhost";
export const HOST = "127.0.0.1";
/** Erlang's schedulers would spin while they wait, which would count as the messages' CPU time. */
const NO_SPINNING = ["+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"];
const TOKEN_SECONDS = 86_400;

export class Ejabberd extends ServerProcess {
  readonly port: number;
  /** Trusts its certificate. */
  readonly secureContext: SecureContext;
  readonly #folder: string;
  readonly #secret = randomBytes(32);

  private constructor(folder: string, port: number) {
    super("ejabberd", join(folder, "output"));
    this.port = port;
    this.secureContext = createSecureContext({ ca: readFileSync(join(folder, "ca.crt")) });
    this.#folder = folder;
  }

  /** Makes the same kind of certificate as Roomkeeper's nodes have. */
  static async prepare(options: Options, folder: string): Promise<Ejabberd> {
    await runCommand(options, folder, ["cert", "init", "--dir", folder]);
    await runCommand(options, folder, ["cert", "issue", HOST, "--dir", folder]);
    return new Ejabberd(folder, await freePorts(1));
  }

  /** `program` is the launcher from tools/peer.sh, which takes the flags of `erl`. */
  async start(program: string): Promise<void> {
    const folder = this.#folder;
    const env = {
      HOME: folder,
      PATH: process.env["PATH"],
      EJABBERD_CONFIG_PATH: this.#writeConfig(),
      EJABBERD_LOG_PATH: join(folder, "log"),
      ERL_CRASH_DUMP_BYTES: "0",
    };
    const args = ["-noinput", ...NO_SPINNING, "-mnesia", "dir", JSON.stringify(join(folder, "mnesia")), "-s", "ejabberd"];
    this.launch({ binary: program, args, env, cwd: folder, endsWithParent: true });
    await waitFor("ejabberd to listen", () => {
      this.checkRunning();
      return this.#isListening();
    });
  }

  token(user: string): string {
    const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString("base64url");
    const exp = Math.floor(Date.now() / 1_000) + TOKEN_SECONDS;
    const signed = `${encode({ alg: "HS256", typ: "JWT" })}.${encode({ jid: `${user}@${DOMAIN}`, exp })}`;
    return `${signed}.${createHmac("sha256", this.#secret).update(signed).digest("base64url")}`;
  }

  async #isListening(): Promise<boolean> {
    const socket = connect({ host: HOST, port: this.port });
    try {
      await once(socket, "connect");
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ECONNREFUSED") return false;
      throw error;
    } finally {
      socket.destroy();
    }
  }

  /** Returns the file's path. JSON is valid YAML. */
  #writeConfig(): string {
    const read = (name: string): string => readFileSync(join(this.#folder, name), "utf8");
    const write = (name: string, content: string): string => {
      writeFileSync(join(this.#folder, name), content);
      return join(this.#folder, name);
    };
    const listener = {
      ip: HOST,
      port: this.port,
      module: "ejabberd_http",
      request_handlers: { "/ws": "ejabberd_http_ws" },
      tls: true,
      certfile: write("server.pem", read(`${HOST}.crt`) + read(`${HOST}.key`)),
      backlog: 512,
    };
    const config = {
      hosts: [DOMAIN],
      loglevel: "warning",
      acme: { auto: false },
      s2s_access: "none",
      auth_method: ["jwt"],
      jwt_key: write("token.jwk", JSON.stringify({ kty: "oct", k: this.#secret.toString("base64url") })),
      sql_type: "sqlite",
      sql_database: join(this.#folder, "archive.db"),
      listen: [listener],
      modules: {
        mod_mam: { db_type: "sql", default: "never" },
        mod_muc: { history_size: 0, max_user_conferences: 1_000, default_room_options: { mam: true, persistent: true, anonymous: false } },
      },
    };
    return write("ejabberd.yml", JSON.stringify(config, null, 1));
  }
}
