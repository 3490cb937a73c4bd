/**
 * A connection to a Redis server in RESP2. The reader sets the pace, and a large string goes to a temporary
 * file instead of memory.
 */
import { ByteWriter } from "../../../../protocol/cbor.ts";
import type { Connection, FileHandle, Transport } from "../../../env/env.ts";
import { type Address, formatAddress } from "../../../lib/address.ts";
import { concatBytes, fromUtf8, nameOfBytes, utf8 } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { type Job, JobError } from "../../job.ts";
import { openTemporaryFile, writeTemporary } from "./temporary-file.ts";

export type RedisReply =
  | string
  | number
  | Uint8Array
  | null
  | ErrorReply
  | SpooledReply
  | readonly RedisReply[];
export type RedisCommand = readonly (string | Uint8Array)[];

export class ErrorReply {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** A string in the link's temporary file. The next such reply overwrites it. */
export class SpooledReply {
  readonly file: FileHandle;
  readonly length: number;
  constructor(file: FileHandle, length: number) {
    this.file = file;
    this.length = length;
  }
}

const SILENCE_MS_MAX = 120_000;
const CONNECT_MS_MAX = 10_000;
const QUEUED_BYTES_MAX = 4 * 1024 * 1024;
const STRING_BYTES_MAX = 16 * 1024 * 1024;
const LINE_BYTES_MAX = 64 * 1024;
/** COMMAND DOCS has the deepest replies. */
const DEPTH_MAX = 32;
const LF = 0x0a;

export class RedisLink {
  readonly name: string;
  /** How long a reply may take, once the server has sent one. */
  silenceMsMax = SILENCE_MS_MAX;
  readonly #job: Job;
  readonly #temporaryDirectory: string;
  readonly #connection: Connection;
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #chunk: Uint8Array = new Uint8Array(0);
  #offset = 0;
  #isOpen = false;
  #hasReplied = false;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;
  #spool: FileHandle | undefined;

  /** Await `opened` before the first command. */
  constructor(address: Address, transport: Pick<Transport, "connect">, job: Job, temporaryDirectory: string) {
    this.name = formatAddress(address);
    this.#job = job;
    this.#temporaryDirectory = temporaryDirectory;
    this.#connection = transport.connect(address.host, address.port, {
      opened: () => {
        this.#isOpen = true;
        this.#wake?.();
      },
      received: (connection, bytes) => {
        this.#queue.push(bytes);
        this.#queuedBytes += bytes.length;
        if (this.#queuedBytes > QUEUED_BYTES_MAX) connection.pause();
        this.#wake?.();
      },
      ended: (connection) => connection.destroy(),
      closed: (_, error) => {
        const advice = this.#hasReplied
          ? "run the command again to finish"
          : "if it requires TLS, use rediss://, and pass a client certificate if it needs one";
        const lost = `${this.name} closed the connection; ${advice}`;
        this.#failure ??= new JobError(
          "UNAVAILABLE",
          this.#isOpen || error === undefined ? lost : error.message,
        );
        this.#wake?.();
      },
    });
  }

  async opened(): Promise<void> {
    while (!this.#isOpen) await this.#event(CONNECT_MS_MAX);
  }

  send(commands: readonly RedisCommand[]): void {
    const writer = new ByteWriter(1024);
    for (const words of commands) {
      writer.ascii(`*${words.length}\r\n`);
      for (const word of words) {
        const bytes = typeof word === "string" ? utf8(word) : word;
        writer.ascii(`$${bytes.length}\r\n`);
        writer.append(bytes);
        writer.ascii("\r\n");
      }
    }
    if (this.#failure === undefined) this.#connection.send(writer.view());
    writer.reset();
  }

  call(...words: RedisCommand): Promise<RedisReply> {
    this.send([words]);
    return this.receive();
  }

  async receive(depth = 0): Promise<RedisReply> {
    const line = this.#bufferedLine() ?? (await this.#line());
    this.#hasReplied = true;
    const rest = line.slice(1, -2);
    // The server sends these before it reads a command, and then closes the connection.
    if (/^-(ERR max number of clients|DENIED )/.test(line))
      throw new JobError("UNAVAILABLE", `${this.name} refused the connection: ${shorten(rest)}`);
    if (line[0] === "+") return rest;
    if (line[0] === "-") return new ErrorReply(fromUtf8(Buffer.from(rest, "latin1")));
    const number = Number(rest);
    if (!Number.isInteger(number) || !":$*".includes(line[0]!) || depth > DEPTH_MAX) throw this.unexpected();
    if (line[0] === ":") return number;
    if (number < 0) return null;
    if (line[0] === "$") return this.#bufferedString(number) ?? (await this.#string(number));
    const items: RedisReply[] = [];
    while (items.length < number) items.push(await this.receive(depth + 1));
    return items;
  }

  /** The next line without its end, for the parts of the replication protocol that are not replies. */
  async line(): Promise<string> {
    return (this.#bufferedLine() ?? (await this.#line())).replace(/\r?\n$/, "");
  }

  /** At least one of the next bytes. */
  async bytes(bytesMax: number): Promise<Uint8Array> {
    while (this.#offset === this.#chunk.length) await this.#nextChunk();
    return this.#take(bytesMax);
  }

  unexpected(): JobError {
    return new JobError("BAD_INPUT", `${this.name} does not reply like a Redis server`);
  }

  [Symbol.dispose](): void {
    this.#connection.destroy();
    this.#spool?.close();
  }

  #bufferedLine(): string | undefined {
    const end = this.#chunk.indexOf(LF, this.#offset) + 1;
    return end === 0 ? undefined : nameOfBytes(this.#take(end - this.#offset));
  }

  async #line(): Promise<string> {
    for (let start = ""; start.length <= LINE_BYTES_MAX; ) {
      start += nameOfBytes(this.#take(Number.POSITIVE_INFINITY));
      await this.#nextChunk();
      const rest = this.#bufferedLine();
      if (rest !== undefined) return start + rest;
    }
    throw this.unexpected();
  }

  #bufferedString(length: number): Uint8Array | undefined {
    if (this.#offset + length + 2 > this.#chunk.length) return undefined;
    this.#offset += length + 2;
    return this.#chunk.subarray(this.#offset - length - 2, this.#offset - 2);
  }

  async #string(length: number): Promise<Uint8Array | SpooledReply> {
    const spool = length > STRING_BYTES_MAX ? this.#openSpool() : undefined;
    const parts: Uint8Array[] = [];
    for (let at = 0; at < length + 2; ) {
      if (this.#offset === this.#chunk.length) await this.#nextChunk();
      const part = this.#take(length + 2 - at);
      if (spool === undefined) parts.push(part);
      else writeTemporary(spool, part, at);
      at += part.length;
    }
    return spool === undefined ? concatBytes(parts).subarray(0, length) : new SpooledReply(spool, length);
  }

  #openSpool(): FileHandle {
    this.#spool ??= openTemporaryFile(this.#job, this.#temporaryDirectory);
    return this.#spool;
  }

  #take(bytesMax: number): Uint8Array {
    const part = this.#chunk.subarray(this.#offset, this.#offset + bytesMax);
    this.#offset += part.length;
    return part;
  }

  async #nextChunk(): Promise<void> {
    while (this.#queue.length === 0) {
      if (this.#failure === undefined) this.#connection.resume();
      await this.#event(this.#hasReplied ? this.silenceMsMax : CONNECT_MS_MAX);
    }
    this.#chunk = this.#queue.shift()!;
    this.#queuedBytes -= this.#chunk.length;
    this.#offset = 0;
  }

  /** Waits for the next event of the connection. Throws if there will be none. */
  async #event(timeoutMs: number): Promise<void> {
    const { env, signal } = this.#job;
    signal.throwIfAborted();
    if (this.#failure !== undefined) throw this.#failure;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const timer = env.clock.timer(timeoutMs, () => {
      this.#failure ??= new JobError(
        "TIMEOUT",
        `${this.name} did not answer within ${timeoutMs / 1000} seconds`,
      );
      wake();
    });
    this.#wake = wake;
    signal.addEventListener("abort", wake);
    await promise;
    signal.removeEventListener("abort", wake);
    timer.cancel();
  }
}

/** Whether another connection may succeed. */
export function isUnreachable(error: unknown): error is JobError {
  return error instanceof JobError && ["UNAVAILABLE", "TIMEOUT"].includes(error.code);
}
