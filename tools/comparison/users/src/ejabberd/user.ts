/** A user of ejabberd: XMPP over WebSocket (RFC 7395), with group chats (XEP-0045), chat states (XEP-0085) and markers (XEP-0333). */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { WebSocket } from "ws";
import { chatLine } from "../backend.js";
import { POLLING } from "../util.js";
import { DOMAIN, type Ejabberd, HOST } from "./server.js";

const CLIENT = "xmlns='jabber:client'";
const STATES = "xmlns='http://jabber.org/protocol/chatstates'";
const MARKERS = "xmlns='urn:xmpp:chat-markers:0'";
const OPEN = `<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='${DOMAIN}' version='1.0'/>`;
const REFUSAL = /^<(failure|stream:error)|^<[^>]* type='error'/;

export class XmppUser {
  /** In both directions. */
  frames = 0;
  /** When the last frame arrived. */
  activeAt = 0;
  /** When each message of another user arrived, by id. */
  readonly arrivals = new Map<string, number>();
  readonly #name: string;
  readonly #server: Ejabberd;
  readonly #tcp: Socket;
  readonly #socket: WebSocket;
  /** The rooms on the screen. */
  readonly #reading = new Set<string>();

  constructor(server: Ejabberd, name: string) {
    const { port, secureContext } = server;
    this.#name = name;
    this.#server = server;
    this.#tcp = connect({ host: HOST, port, noDelay: true });
    const createConnection = (): Socket => connectTls({ socket: this.#tcp, host: HOST, secureContext });
    this.#socket = new WebSocket(`wss://${HOST}:${port}/ws`, ["xmpp"], { createConnection, perMessageDeflate: false });
    this.#socket.on("message", (data) => this.#receive(String(data)));
  }

  /** The payload of TCP in both directions, so with TLS. */
  get bytes(): number {
    return this.#tcp.bytesRead + this.#tcp.bytesWritten;
  }

  async signIn(): Promise<void> {
    const credentials = Buffer.from(`\0${this.#name}\0${this.#server.token(this.#name)}`).toString("base64");
    await once(this.#socket, "open");
    await this.#ask(OPEN, "<stream:features");
    await this.#ask(`<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>${credentials}</auth>`, "<success");
    await this.#ask(OPEN, "<stream:features");
    await this.#ask(`<iq ${CLIENT} type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>`, "id='bind'");
  }

  /** The first to join creates the room. A reader marks the others' messages as read. */
  async join(room: string, isReader: boolean): Promise<void> {
    if (isReader) this.#reading.add(room);
    // The status 110 marks the user's own presence, which follows that of the others.
    await this.#ask(`<presence ${CLIENT} to='${room}/${this.#name}'><x xmlns='http://jabber.org/protocol/muc'/></presence>`, "code='110'");
  }

  signalTyping(room: string): void {
    this.#tell(room, `<composing ${STATES}/>`);
  }

  /** Returns the message's id. */
  send(room: string): string {
    const text = chatLine().text.replace(/[<>&]/g, " ");
    return this.#tell(room, `<body>${text}</body><active ${STATES}/><markable ${MARKERS}/>`);
  }

  close(): void {
    this.#socket.terminate();
  }

  #tell(room: string, content: string): string {
    const id = randomUUID();
    this.#write(`<message ${CLIENT} type='groupchat' to='${room}' id='${id}'>${content}</message>`);
    return id;
  }

  /** Waits for a stanza that contains `answer`. */
  #ask(stanza: string, answer: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`ejabberd has not answered ${stanza}`)), POLLING.timeoutMs).unref();
      const check = (data: Buffer): void => {
        if (!data.includes(answer)) return;
        clearTimeout(timer);
        this.#socket.off("message", check);
        resolve();
      };
      this.#socket.on("message", check);
      this.#write(stanza);
    });
  }

  #write(stanza: string): void {
    this.frames++;
    this.#socket.send(stanza);
  }

  #receive(stanza: string): void {
    this.frames++;
    this.activeAt = performance.now();
    if (REFUSAL.test(stanza)) throw new Error(`ejabberd refused ${this.#name}: ${stanza}`);
    if (!stanza.includes("<body>")) return;
    const [room, sender] = attribute(stanza, "message", "from").split("/") as [string, string];
    if (sender === this.#name) return;
    this.arrivals.set(attribute(stanza, "message", "id"), this.activeAt);
    if (!this.#reading.has(room)) return;
    // Only an archived message has this id. The hint archives the marker too, as Roomkeeper stores a read mark.
    const archived = attribute(stanza, "stanza-id", "id");
    this.#tell(room, `<displayed ${MARKERS} id='${archived}'/><store xmlns='urn:xmpp:hints'/>`);
  }
}

function attribute(stanza: string, element: string, name: string): string {
  const value = new RegExp(`<${element}[^>]* ${name}='([^']*)'`).exec(stanza)?.[1];
  if (value === undefined) throw new Error(`a stanza of ejabberd has no <${element} ${name}>: ${stanza}`);
  return value;
}
