import { type ErrorResponse, errorResponse } from "../../../protocol/errors.ts";
import type { HttpRequest, RequestHeaders } from "./connection/request.ts";
import type { BodyStream } from "./connection/response.ts";
import { Problem } from "./problem.ts";

/**
 * Bodies up to this size count as the memory of their connection. Larger responses are sent in chunks of this
 * size.
 */
const CHUNK_BYTES = 64 * 1024;
const EMPTY: Uint8Array = new Uint8Array(0);
/** Headers that change the meaning of a body, each with its only supported value. */
const BODY_HEADERS = [
  ["content-range", undefined],
  ["content-encoding", "identity"],
  ["transfer-encoding", "chunked"],
] as const;

export const NO_ROOM: ErrorResponse = errorResponse(
  "OVERLOADED",
  "too many large HTTP bodies are in transit; try again",
);

/** Bytes of a response, or chunks that are produced on demand from `byteLength` bytes of data. */
export type Part = Uint8Array | { readonly byteLength: number; readonly chunks: Iterable<Uint8Array> };

/** Fetches the next part of a response, or `undefined` at its end. A rejection aborts the connection. */
export type NextPart = () => Promise<Part | undefined>;

/**
 * Receives and sends bodies within one memory budget, so that slow clients cannot exhaust the node's memory.
 */
export class Bodies {
  #freeBytes: number;

  constructor(bytesMax: number) {
    this.#freeBytes = bytesMax;
  }

  /** The body of a request. Rejects with `Problem`. */
  async receive(request: HttpRequest, bytesMax: number): Promise<Uint8Array> {
    const { headers } = request;
    requirePlainBody(headers);
    const declared = Number(headers.get("content-length") ?? bytesMax);
    if (declared > bytesMax) throw tooLarge(bytesMax);
    let body = EMPTY;
    let length = 0;
    let reserved = 0;
    try {
      await request.readBody((chunk) => {
        const needed = length + chunk.length;
        if (needed > bytesMax) throw tooLarge(bytesMax);
        // One growing buffer, because a list of tiny chunks would take far more memory than their bytes.
        if (needed > body.length) {
          const capacity = Math.min(declared, Math.max(needed, 2 * length));
          if (needed > CHUNK_BYTES) reserved += this.#reserve(capacity - reserved);
          const larger = new Uint8Array(capacity);
          larger.set(body);
          body = larger;
        }
        body.set(chunk, length);
        length = needed;
      });
      return length === body.length ? body : body.slice(0, length);
    } finally {
      this.#freeBytes += reserved;
    }
  }

  /**
   * A response body that begins with `first`, and fetches each further part when the client has read the
   * last. Throws `Problem`.
   */
  send(first: Part, nextPart?: NextPart): Uint8Array | BodyStream {
    const isWhole = nextPart === undefined && first instanceof Uint8Array;
    if (isWhole && first.length <= CHUNK_BYTES) return first;
    let chunks = chunksOf(first);
    let reserved = this.#reserve(first.byteLength);
    const release = (): void => {
      this.#freeBytes += reserved;
      reserved = 0;
    };
    const next = async (): Promise<Uint8Array | undefined> => {
      for (;;) {
        const { done, value } = chunks.next();
        if (!done) return value;
        release();
        const part = await nextPart?.();
        if (part === undefined) return undefined;
        reserved = this.#reserve(part.byteLength);
        chunks = chunksOf(part);
      }
    };
    return { length: isWhole ? first.length : undefined, next, release };
  }

  /**
   * Whether there is room to copy a result that will be passed to `send`. Many reads can complete in one
   * callback, before any of their routes continues, so the copy counts against the budget until then.
   */
  mayCopy(bytes: number): boolean {
    if (bytes <= CHUNK_BYTES) return true;
    if (this.#freeBytes <= 0) return false;
    this.#freeBytes -= bytes;
    queueMicrotask(() => {
      this.#freeBytes += bytes;
    });
    return true;
  }

  /**
   * Counts a result that arrives in parts against the budget, until it is disposed. `add` returns whether
   * there is room for a part.
   */
  gather(): Disposable & { add(bytes: number): boolean } {
    let length = 0;
    let reserved = 0;
    return {
      add: (bytes) => {
        length += bytes;
        if (length <= CHUNK_BYTES) return true;
        if (this.#freeBytes + reserved <= 0) return false;
        this.#freeBytes -= length - reserved;
        reserved = length;
        return true;
      },
      [Symbol.dispose]: () => {
        this.#freeBytes += reserved;
      },
    };
  }

  /** The last reservation may exceed the budget, so that a body of any size can be sent eventually. */
  #reserve(bytes: number): number {
    if (bytes > 0 && this.#freeBytes <= 0) throw new Problem(NO_ROOM.error, NO_ROOM.message);
    this.#freeBytes -= bytes;
    return bytes;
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
  if (!(part instanceof Uint8Array)) yield* part.chunks;
  else for (let at = 0; at < part.length; at += CHUNK_BYTES) yield part.subarray(at, at + CHUNK_BYTES);
}

function tooLarge(bytesMax: number): Problem {
  return new Problem("TOO_LARGE", `the request body exceeds the limit of ${bytesMax} bytes`);
}
