import { bytesOfResponse } from "../../../protocol/client/request-memory.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { countGarbage } from "../../lib/garbage.ts";
import type { Holding } from "../../memory/memory-account.ts";
import { USE, type Use } from "../../memory/uses.ts";
import { droppedBytes } from "../deferred-reads.ts";
import type { HttpRequest, RequestHeaders } from "./connection/request.ts";
import type { BodyStream } from "./connection/response.ts";
import { Problem } from "./problem.ts";

/** Larger responses are sent in chunks of this size. */
const CHUNK_BYTES = 64 * 1024;
const EMPTY: Uint8Array = new Uint8Array(0);
/** Headers that change the meaning of a body, each with its only supported value. */
const BODY_HEADERS = [
  ["content-range", undefined],
  ["content-encoding", "identity"],
  ["transfer-encoding", "chunked"],
] as const;

/** Bytes of a response, or chunks that are produced on demand. */
export type Part = Uint8Array | Iterable<Uint8Array>;

/** Fetches the next part of a response, or `undefined` at its end. A rejection aborts the connection. */
export type NextPart = () => Promise<Part | undefined>;

/** Receives and sends the bodies of one request, and waits for the node's memory if they are large. */
export class Bodies {
  readonly #request: HttpRequest;
  readonly #memory: Holding;
  /** What is charged for the results that have not been sent yet. */
  #resultBytes = 0;

  constructor(request: HttpRequest, memory: Holding) {
    this.#request = request;
    this.#memory = memory;
  }

  /** The body of the request. Rejects with `Problem`. */
  async receive(bytesMax: number, remedy = ""): Promise<Uint8Array> {
    const request = this.#request;
    requirePlainBody(request.headers);
    const declared = request.headers.get("content-length");
    if (Number(declared) > bytesMax) throw tooLarge(bytesMax, remedy);
    // One growing buffer, because a list of tiny chunks would take far more memory than their bytes.
    let body = EMPTY;
    let length = 0;
    let needed = 0;
    const append = (chunk: Uint8Array): boolean => {
      needed = length + chunk.length;
      if (needed > body.length) return false;
      body.set(chunk, length);
      length = needed;
      return true;
    };
    while (!(await request.readBody(append))) {
      if (needed > bytesMax) throw tooLarge(bytesMax, remedy);
      const capacity = declared === undefined ? Math.min(bytesMax, 2 * needed) : Number(declared);
      await this.#reserve(USE.requests, capacity - body.length);
      countGarbage(capacity);
      const larger = new Uint8Array(capacity);
      larger.set(body);
      body = larger;
    }
    return length === body.length ? body : body.slice(0, length);
  }

  /**
   * Returns the result of a read. If there is no memory for it, the read is repeated once there is. `read`
   * must pass its response to `accept`, which returns a copy or `undefined`. Rejects with `Problem`.
   */
  async read(
    read: (
      accept: (borrowed: ClientResponse) => ClientResponse | undefined,
    ) => Promise<ClientResponse | undefined>,
  ): Promise<ClientResponse> {
    let bytes = 0;
    let reserved = 0;
    const accept = (borrowed: ClientResponse): ClientResponse | undefined => {
      this.#memory.add(USE.replies, -reserved);
      bytes = droppedBytes(borrowed, this.#memory, reserved);
      return bytes === 0 ? this.keep(borrowed) : undefined;
    };
    for (;;) {
      const response = await read(accept);
      if (response !== undefined) return response;
      await this.#reserve(USE.replies, bytes);
      reserved = bytes;
    }
  }

  /** Copies the bytes that a sink only borrows, whether or not there is memory for them. */
  keep(response: ClientResponse): ClientResponse {
    this.chargeMemory(bytesOfResponse(response));
    return owned(response);
  }

  /** Charges a result until it has been sent. */
  chargeMemory(bytes: number): void {
    this.#resultBytes += bytes;
    this.#memory.add(USE.replies, bytes);
  }

  /**
   * A response body that begins with `first`, and fetches each further part when the client has read the
   * last.
   */
  send(first: Part, nextPart?: NextPart): Uint8Array | BodyStream {
    const isWhole = nextPart === undefined && first instanceof Uint8Array;
    if (isWhole && first.length <= CHUNK_BYTES) return first;
    let chunks = chunksOf(first);
    const next = async (): Promise<Uint8Array | undefined> => {
      for (;;) {
        const { done, value } = chunks.next();
        if (!done) return value;
        this.chargeMemory(-this.#resultBytes);
        this.#memory.settle();
        const part = await nextPart?.();
        if (part === undefined) return undefined;
        chunks = chunksOf(part);
      }
    };
    return { length: isWhole ? first.length : undefined, next };
  }

  /** Charges `bytes` as soon as they fit. Rejects with `Problem` if the connection closes before that. */
  #reserve(use: Use, bytes: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const { onClose } = this.#request;
      const abort = (): void => reject(new Problem("BAD_REQUEST", "the connection has closed"));
      const attempt = (): void => {
        if (!this.#memory.request(bytes, attempt, use === USE.requests ? "upload" : "reply")) return;
        this.#memory.add(use, bytes);
        onClose.delete(abort);
        resolve();
      };
      onClose.add(abort);
      attempt();
    });
  }
}

function owned(response: ClientResponse): ClientResponse {
  switch (response.kind) {
    case "value":
      return { ...response, value: response.value && new Uint8Array(response.value) };
    case "siblings": {
      const values = response.values.map((value) => new Uint8Array(value));
      return { kind: "siblings", values, context: new Uint8Array(response.context) };
    }
    case "changes":
      return { ...response, body: new Uint8Array(response.body) };
    case "entries": {
      const entries = response.entries.map(({ key, value, ...entry }) => ({
        ...entry,
        key: new Uint8Array(key),
        value: new Uint8Array(value),
      }));
      return { ...response, entries };
    }
    default:
      return response;
  }
}

/** A fragment or a compressed body must not be stored as if it were the value. */
function requirePlainBody(headers: RequestHeaders): void {
  for (const [name, allowed] of BODY_HEADERS) {
    if (headers.has(name) && headers.get(name)!.toLowerCase() !== allowed)
      throw new Problem("BAD_REQUEST", `unsupported ${name}: send the whole body, uncompressed`);
  }
}

function* chunksOf(part: Part): Generator<Uint8Array> {
  if (!(part instanceof Uint8Array)) yield* part;
  else for (let at = 0; at < part.length; at += CHUNK_BYTES) yield part.subarray(at, at + CHUNK_BYTES);
}

function tooLarge(bytesMax: number, remedy: string): Problem {
  return new Problem("TOO_LARGE", `the request body exceeds the limit of ${bytesMax} bytes${remedy}`);
}
