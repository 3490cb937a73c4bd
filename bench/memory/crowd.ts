/** Many clients that send prepared bytes, and count what they receive without keeping it. */
import { ByteWriter } from "../../protocol/cbor.ts";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import { RESPONSE_TYPES } from "../../protocol/client/response-codec.ts";
import { ASK_TOPOLOGY, type ClientRequest, NO_SESSION } from "../../protocol/messages.ts";
import { encodePreamble } from "../../protocol/preamble.ts";
import { concatBytes, fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { LoadSocket, type ReplyReader } from "../load/load-socket.ts";
import { pipelineOf } from "../load/redis-load.ts";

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
  return pipelineOf([words]).bytes;
}

function frame(request: ClientRequest): Uint8Array {
  const writer = new ByteWriter();
  encodeRequest(writer, request, 1);
  return writer.copy();
}

export interface CountingClient extends Disposable {
  readonly socket: Pick<Bun.Socket, "pause" | "resume">;
  /** Sends `bytes`, and resolves when `replyBytes` have arrived or an error begins the reply. */
  ask(bytes: Uint8Array, replyBytes?: number): Promise<Outcome>;
}

export async function connectCounting(
  port: number,
  { greeting, isError }: Protocol,
): Promise<CountingClient> {
  const connection = await LoadSocket.connect(port);
  const ask = (bytes: Uint8Array, replyBytes = 1): Promise<Outcome> => {
    let [receivedBytes, isRefused] = [0, false];
    const read: ReplyReader = (chunk) => {
      isRefused ||= receivedBytes === 0 && isError(chunk);
      receivedBytes += chunk.length;
      return isRefused || receivedBytes >= replyBytes;
    };
    return connection.ask(bytes, read).then(
      () => (isRefused ? "refused" : "answered"),
      () => "closed",
    );
  };
  if (greeting !== undefined) await ask(greeting.bytes, greeting.replyBytes);
  return { socket: connection.socket, ask, [Symbol.dispose]: () => connection[Symbol.dispose]() };
}
