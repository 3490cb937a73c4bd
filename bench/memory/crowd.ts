/** Many clients that send prepared bytes, and count what they receive without keeping it. */
import { ByteWriter } from "../../protocol/cbor.ts";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import { RESPONSE_TYPES } from "../../protocol/client/response-codec.ts";
import { ASK_TOPOLOGY, type ClientRequest, NO_SESSION } from "../../protocol/messages.ts";
import { encodePreamble } from "../../protocol/preamble.ts";
import { concatBytes, fromUtf8, utf8 } from "../../src/lib/bytes.ts";

export type Outcome = "answered" | "refused" | "closed";

export interface Protocol {
  readonly isHttp?: true;
  /** What a client sends first, and the length of the node's response to that. */
  readonly greeting?: { readonly bytes: Uint8Array; readonly replyBytes: number };
  get(key: string): Uint8Array;
  put(key: string, value: Uint8Array): Uint8Array;
  /** Whether the reply that begins with `start` is an error. */
  isError(start: Uint8Array): boolean;
}

/** The offset of the type in a frame. */
const TYPE_AT = 4;

export const PROTOCOLS = {
  Redis: {
    get: (key) => command("GET", key),
    put: (key, value) => command("SET", key, value),
    isError: (start) => start[0] === "-".charCodeAt(0),
  },
  binary: {
    greeting: {
      bytes: concatBytes([encodePreamble("client"), frame({ ...ASK_TOPOLOGY, forward: true })]),
      replyBytes: 9,
    },
    get: (key) => frame({ kind: "get", key: utf8(key), consistency: "linearizable" }),
    put: (key, value) =>
      frame({ kind: "put", stamp: NO_SESSION, key: utf8(key), value, condition: "always" }),
    isError: (start) => start[TYPE_AT] === RESPONSE_TYPES.error,
  },
  HTTP: {
    isHttp: true,
    get: (key) => utf8(`GET /v1/keys/${key} HTTP/1.1\r\nhost: localhost\r\n\r\n`),
    put: (key, value) =>
      concatBytes([
        utf8(`PUT /v1/keys/${key} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${value.length}\r\n\r\n`),
        value,
      ]),
    isError: (start) => !fromUtf8(start.subarray(0, 10)).endsWith(" 2"),
  },
} as const satisfies Record<string, Protocol>;

export function command(...words: readonly (string | Uint8Array)[]): Uint8Array {
  return commandOf(words);
}

export function commandOf(words: readonly (string | Uint8Array)[]): Uint8Array {
  const parts = words.map((word) => (typeof word === "string" ? utf8(word) : word));
  const bulks = parts.flatMap((part) => [utf8(`$${part.length}\r\n`), part, utf8("\r\n")]);
  return concatBytes([utf8(`*${parts.length}\r\n`), ...bulks]);
}

function frame(request: ClientRequest): Uint8Array {
  const writer = new ByteWriter();
  encodeRequest(writer, request, 1);
  return writer.copy();
}

export class CountingClient {
  readonly #protocol: Protocol;
  #socket!: Bun.Socket<undefined>;
  #unsent: Uint8Array = new Uint8Array(0);
  #receivedBytes = 0;
  #wantedBytes = 0;
  #isClosed = false;
  #resolve: (outcome: Outcome) => void = () => {};

  private constructor(protocol: Protocol) {
    this.#protocol = protocol;
  }

  static async connect(port: number, protocol: Protocol): Promise<CountingClient> {
    const client = new CountingClient(protocol);
    client.#socket = await Bun.connect({
      hostname: "127.0.0.1",
      port,
      socket: {
        data: (_, bytes) => client.#received(bytes),
        drain: () => client.#write(),
        close: () => client.#closed(),
      },
    });
    const { greeting } = protocol;
    if (greeting !== undefined) await client.ask(greeting.bytes, greeting.replyBytes);
    return client;
  }

  /** Sends `bytes`, and resolves when `replyBytes` have arrived or an error begins the reply. */
  ask(bytes: Uint8Array, replyBytes = 1): Promise<Outcome> {
    if (this.#isClosed) return Promise.resolve("closed");
    this.#receivedBytes = 0;
    this.#wantedBytes = replyBytes;
    this.#unsent = bytes;
    return new Promise((resolve) => {
      this.#resolve = resolve;
      this.#write();
    });
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  close(): void {
    this.#socket.terminate();
    this.#closed();
  }

  #write(): void {
    if (this.#unsent.length > 0)
      this.#unsent = this.#unsent.subarray(Math.max(0, this.#socket.write(this.#unsent)));
  }

  #received(bytes: Uint8Array): void {
    if (this.#receivedBytes === 0 && this.#protocol.isError(bytes)) this.#resolve("refused");
    this.#receivedBytes += bytes.length;
    if (this.#receivedBytes >= this.#wantedBytes) this.#resolve("answered");
  }

  #closed(): void {
    this.#isClosed = true;
    this.#resolve("closed");
  }
}
