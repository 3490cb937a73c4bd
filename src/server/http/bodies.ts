import { type ErrorResponse, errorResponse } from "../../../protocol/errors.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { Problem } from "./problem.ts";

/** Bodies up to this size count as the memory of their connection. Larger responses are sent in chunks of this size. */
const CHUNK_BYTES = 64 * 1024;
const EMPTY: Uint8Array = new Uint8Array(0);

export const NO_ROOM: ErrorResponse = errorResponse(
  "OVERLOADED",
  "too many large HTTP bodies are in transit; try again",
);

/** Fetches the next part of a response, or `undefined` at its end. A rejection aborts the connection. */
export type NextPart = () => Promise<Uint8Array | undefined>;

/** Receives and sends bodies within one memory budget, so that slow clients cannot exhaust the node's memory. */
export class Bodies {
  #freeBytes: number;

  constructor(bytesMax: number) {
    this.#freeBytes = bytesMax;
  }

  /** The body of a request. Rejects with `Problem`. */
  async receive(request: Request, bytesMax: number): Promise<Uint8Array> {
    const declared = Number(request.headers.get("content-length") ?? Number.NaN);
    if (declared > bytesMax) throw tooLarge(bytesMax);
    let reserved = 0;
    try {
      if (declared <= CHUNK_BYTES) return await request.bytes();
      const chunks: Uint8Array[] = [];
      for await (const chunk of request.body ?? []) {
        if (reserved + chunk.length > bytesMax) throw tooLarge(bytesMax);
        reserved += this.#reserve(chunk.length);
        chunks.push(chunk);
      }
      return concatBytes(chunks);
    } catch (error) {
      throw error instanceof Problem ? error : new Problem("BAD_REQUEST", "the request body is incomplete");
    } finally {
      this.#freeBytes += reserved;
    }
  }

  /** A response body that begins with `first`, and fetches each further part when the client has read the last. Throws `Problem`. */
  send(request: Request, first: Uint8Array, next?: NextPart): Uint8Array | ReadableStream<Uint8Array> {
    if (request.method === "HEAD" || (next === undefined && first.length <= CHUNK_BYTES)) return first;
    const { signal } = request;
    let rest = EMPTY;
    let reserved = 0;
    const hold = (part: Uint8Array): void => {
      this.#freeBytes += reserved;
      reserved = 0;
      rest = EMPTY;
      if (signal.aborted) return;
      reserved = this.#reserve(part.length);
      rest = part;
    };
    hold(first);
    signal.addEventListener("abort", () => hold(EMPTY));
    const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      while (rest.length === 0) {
        hold(EMPTY);
        const part = signal.aborted ? undefined : await next?.();
        if (part === undefined) return stream.close();
        hold(part);
      }
      stream.enqueue(rest.subarray(0, CHUNK_BYTES));
      rest = rest.subarray(CHUNK_BYTES);
    };
    // Bun would print the reason of an error to standard error.
    return new ReadableStream(
      { pull: (stream) => pull(stream).catch(() => stream.error()) },
      { highWaterMark: 0 },
    );
  }

  /**
   * Whether there is room to copy a result that will be passed to `send`. Many reads can complete in one callback, before
   * any of their routes continues, so the copy counts against the budget until then.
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

  /** The last reservation may exceed the budget, so that a body of any size can be sent eventually. */
  #reserve(bytes: number): number {
    if (bytes > 0 && this.#freeBytes <= 0) throw new Problem(NO_ROOM.error, NO_ROOM.message);
    this.#freeBytes -= bytes;
    return bytes;
  }
}

function tooLarge(bytesMax: number): Problem {
  return new Problem("TOO_LARGE", `the request body exceeds the limit of ${bytesMax} bytes`);
}
