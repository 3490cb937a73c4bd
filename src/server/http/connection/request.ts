import { Problem } from "../problem.ts";

/** By lowercase name. The values of a repeated header are joined with commas. */
export type RequestHeaders = ReadonlyMap<string, string>;

type Head = Pick<HttpRequest, "method" | "target" | "headers" | "isHttp11" | "keepsAlive">;

interface BodyReader {
  /** Returns whether it has taken the chunk. */
  readonly onChunk: (chunk: Uint8Array) => boolean;
  readonly resolve: (isComplete: boolean) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A request whose head has arrived. The connection reads the rest of its body only when a route asks for it.
 */
export class HttpRequest {
  readonly method: string;
  /** The path and the query, as sent. */
  readonly target: string;
  readonly headers: RequestHeaders;
  readonly isHttp11: boolean;
  readonly keepsAlive: boolean;
  /** Called when a route begins to wait for the body. */
  onAwaitsBody: (() => void) | undefined;
  /** Called when the connection closes, or the response is complete. */
  readonly onClose = new Set<() => void>();
  /**
   * The client has closed its side of the connection, or the node stops. A route must not wait any longer
   * then.
   */
  isEnding = false;
  /** The client has closed its side of the connection, or the connection is gone. */
  hasLeft = false;
  onEnding: (() => void) | undefined;
  readonly #unread: Uint8Array[] = [];
  #reader: BodyReader | undefined;
  #body: "arriving" | "complete" | "truncated" = "arriving";

  constructor(head: Head) {
    this.method = head.method;
    this.target = head.target;
    this.headers = head.headers;
    this.isHttp11 = head.isHttp11;
    this.keepsAlive = head.keepsAlive;
  }

  get isComplete(): boolean {
    return this.#body === "complete";
  }

  get awaitsBody(): boolean {
    return this.#reader !== undefined;
  }

  /**
   * Resolves with `true` at the end of the body, or with `false` when `onChunk` refuses a chunk. The next
   * call then begins with that chunk. Rejects with `Problem` if the body is truncated.
   */
  readBody(onChunk: BodyReader["onChunk"]): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#reader = { onChunk, resolve, reject };
      this.#deliver();
      if (this.awaitsBody) this.onAwaitsBody?.();
    });
  }

  pushBody(chunk: Uint8Array): void {
    this.#unread.push(chunk);
    this.#deliver();
  }

  /** Only the first call counts. */
  endBody(state: "complete" | "truncated" = "complete"): void {
    if (this.#body === "arriving") this.#body = state;
    this.#deliver();
  }

  close(): void {
    for (const listener of this.onClose) listener();
    this.onClose.clear();
  }

  #deliver(): void {
    const reader = this.#reader;
    if (reader === undefined) return;
    const refused = this.#unread.findIndex((chunk) => !reader.onChunk(chunk));
    this.#unread.splice(0, refused < 0 ? this.#unread.length : refused);
    if (refused < 0 && this.#body === "arriving") return;
    if (refused >= 0 || this.isComplete) reader.resolve(refused < 0);
    else reader.reject(new Problem("BAD_REQUEST", "the request body is incomplete or malformed"));
    this.#reader = undefined;
  }
}
