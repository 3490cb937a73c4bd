import { ByteWriter } from "../../protocol/cbor.ts";
import type { Clock, Connection, ConnectionHandler, Transport } from "../env/env.ts";
import type { Address } from "../lib/address.ts";
import { utf8 } from "../lib/bytes.ts";
import {
  ConnectionsDriver,
  type ConnectionsDriverDependencies,
  type DriverConnection,
} from "./connections-driver.ts";
import {
  type DriverDependencies,
  type DriverListener,
  RECONNECT_MS,
  REQUEST_TIMEOUT_MS,
  type RequestKind,
} from "./driver.ts";
import { KEY_BYTES, writeKey } from "./keys.ts";
import { RespParser, type RespReplies } from "./resp-parser.ts";

/**
 * Sends GET and SET over RESP. Replies arrive in the order of the requests, so each connection has a queue of
 * client numbers.
 */
export class RespDriver extends ConnectionsDriver {
  constructor(deps: ConnectionsDriverDependencies) {
    const { keyPrefix = new Uint8Array(), login, values } = deps;
    const key = Buffer.concat([keyPrefix, new Uint8Array(KEY_BYTES)]);
    const templates = {
      auth: login && encode("AUTH", utf8(login.user), login.password),
      get: template("GET", key),
      sets: values.map((value) => template("SET", key, value)),
    };
    super(deps, (address) => new RespConnection(deps, address, templates));
  }
}

interface Templates {
  readonly auth: Uint8Array | undefined;
  readonly get: Template;
  readonly sets: readonly Template[];
}

/** An encoded command, with the position of its key. */
interface Template {
  readonly bytes: Uint8Array;
  readonly keyAt: number;
}

const CRLF = utf8("\r\n");

function template(command: string, key: Uint8Array, ...rest: Uint8Array[]): Template {
  return {
    bytes: encode(command, key, ...rest),
    keyAt: encode(command, key).length - CRLF.length - KEY_BYTES,
  };
}

function encode(command: string, ...args: Uint8Array[]): Uint8Array {
  const words = [utf8(command), ...args].flatMap((word) => [utf8(`$${word.length}\r\n`), word, CRLF]);
  return Buffer.concat([utf8(`*${args.length + 1}\r\n`), ...words]);
}

class RespConnection implements DriverConnection, ConnectionHandler, RespReplies {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #address: Address;
  readonly #templates: Templates;
  readonly #timeoutMs: number;
  readonly #writer = new ByteWriter();
  #listener!: DriverListener;
  #parser = new RespParser();
  #connection: Connection | undefined;
  #isOpen = false;
  /** Why the driver closed the connection. */
  #reason: { error: string; message: string } | undefined;
  #firstOpen: PromiseWithResolvers<void> | undefined;
  #stopped = false;
  /**
   * The waiting clients, oldest first, in a ring as large as the number of clients, and their start times.
   */
  readonly #waiting: Int32Array;
  readonly #sinceMs: Float64Array;
  #head = 0;
  #count = 0;
  #nextValue = 0;
  #nowMs = 0;
  #flushing = false;

  constructor(deps: DriverDependencies, address: Address, templates: Templates) {
    this.#transport = deps.transport;
    this.#clock = deps.clock;
    this.#address = address;
    this.#templates = templates;
    this.#timeoutMs = deps.requestTimeoutMs ?? REQUEST_TIMEOUT_MS;
    this.#waiting = new Int32Array(deps.clients);
    this.#sinceMs = new Float64Array(deps.clients);
  }

  open(listener: DriverListener): Promise<void> {
    this.#listener = listener;
    this.#firstOpen = Promise.withResolvers();
    this.#connect();
    return this.#firstOpen.promise;
  }

  close(): void {
    this.#stopped = true;
    this.#connection?.destroy();
  }

  submit(client: number, kind: RequestKind, key: number, nowMs: number): void {
    const place = (this.#head + this.#count++) % this.#waiting.length;
    this.#waiting[place] = client;
    this.#sinceMs[place] = nowMs;
    const { bytes, keyAt } = kind === "put" ? this.#nextSet() : this.#templates.get;
    writeKey(bytes, keyAt, key);
    this.#writer.append(bytes);
    this.#flushSoon();
  }

  /**
   * Closes the connection if its oldest request has waited longer than `limitMs`. Replies have no ids, so a
   * late one could not be recognized.
   */
  failOlderThan(limitMs: number): void {
    if (this.#count === 0 || this.#sinceMs[this.#head]! > limitMs) return;
    this.#abandon("TIMEOUT", `no reply from ${this.#remote} in ${this.#timeoutMs} ms`);
  }

  opened(connection: Connection): void {
    this.#parser = new RespParser();
    if (this.#templates.auth === undefined) this.#ready();
    else connection.send(this.#templates.auth);
  }

  /** Receives the reply to AUTH. */
  readonly #login: RespReplies = {
    answered: () => this.#ready(),
    refused: (error) => this.#abandon("UNAUTHENTICATED", `${this.#remote}: ${error}`),
  };

  #ready(): void {
    this.#isOpen = true;
    this.#firstOpen?.resolve();
    this.#firstOpen = undefined;
    if (this.#writer.length > 0) this.#flush();
  }

  received(_connection: Connection, bytes: Uint8Array): void {
    this.#nowMs = this.#clock.nowMs();
    try {
      this.#parser.push(bytes, this.#isOpen ? this : this.#login);
    } catch (error) {
      this.#abandon("PROTOCOL", `${this.#remote}: ${(error as Error).message}`);
    }
  }

  closed(_connection: Connection, error: Error | undefined): void {
    const wasOpen = this.#isOpen;
    this.#isOpen = false;
    this.#connection = undefined;
    if (this.#stopped) return;
    if (this.#firstOpen !== undefined) {
      this.#firstOpen.reject(
        error ?? new Error(this.#reason?.message ?? `${this.#remote} closed the connection at once`),
      );
      return;
    }
    const why = this.#reason ?? {
      error: wasOpen ? "CONNECTION_LOST" : "UNREACHABLE",
      message: `${this.#remote}: ${error?.message ?? "closed by the other side"}`,
    };
    this.#reason = undefined;
    this.#clock.timer(RECONNECT_MS, this.#connect);
    this.#failAll(why.error, why.message, this.#clock.nowMs());
  }

  answered(found: boolean): void {
    this.#listener.succeeded(this.#take(), found, this.#nowMs);
  }

  refused(error: string): void {
    // Redis errors start with their name.
    const space = error.indexOf(" ");
    this.#listener.failed(this.#take(), space < 0 ? error : error.slice(0, space), error, this.#nowMs);
  }

  get #remote(): string {
    return `${this.#address.host}:${this.#address.port}`;
  }

  readonly #connect = (): void => {
    if (this.#stopped) return;
    this.#connection = this.#transport.connect(this.#address.host, this.#address.port, this);
  };

  /** Closes the connection. `closed` then reports the reason to the waiting clients. */
  #abandon(error: string, message: string): void {
    this.#reason = { error, message };
    this.#connection?.destroy();
  }

  #nextSet(): Template {
    const { sets } = this.#templates;
    if (++this.#nextValue >= sets.length) this.#nextValue = 0;
    return sets[this.#nextValue]!;
  }

  #take(): number {
    if (this.#count === 0) throw new Error("received a reply without a request");
    const client = this.#waiting[this.#head]!;
    this.#head = (this.#head + 1) % this.#waiting.length;
    this.#count--;
    return client;
  }

  #failAll(error: string, message: string, nowMs: number): void {
    this.#writer.reset();
    // A client that fails now may send a new request during the call, so only the earlier ones count.
    for (let left = this.#count; left > 0; left--) {
      this.#listener.failed(this.#take(), error, message, nowMs);
    }
  }

  #flushSoon(): void {
    if (this.#flushing || !this.#isOpen) return;
    this.#flushing = true;
    this.#clock.endOfTurn(this.#flush);
  }

  readonly #flush = (): void => {
    this.#flushing = false;
    if (!this.#isOpen || this.#writer.length === 0) return;
    this.#connection!.send(this.#writer.view());
    this.#writer.reset();
  };
}
