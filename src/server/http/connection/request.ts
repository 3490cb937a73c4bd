import { Problem } from "../problem.ts";

/** By lowercase name. The values of a repeated header are joined with commas. */
export type RequestHeaders = ReadonlyMap<string, string>;

type Head = Pick<HttpRequest, "method" | "target" | "headers" | "isHttp11" | "keepsAlive">;

interface BodyReader {
  readonly onChunk: (chunk: Uint8Array) => void;
  readonly resolve: () => void;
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
  /** Called when the connection closes before the response is complete. */
  onAbort: (() => void) | undefined;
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

  /** Rejects with `Problem` if the body is truncated, and with any error of `onChunk`. */
  readBody(onChunk: BodyReader["onChunk"]): Promise<void> {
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

  #deliver(): void {
    const reader = this.#reader;
    if (reader === undefined) return;
    try {
      for (const chunk of this.#unread.splice(0)) reader.onChunk(chunk);
      if (this.#body === "arriving") return;
      if (this.isComplete) reader.resolve();
      else reader.reject(new Problem("BAD_REQUEST", "the request body is incomplete or malformed"));
    } catch (error) {
      reader.reject(error);
    }
    this.#reader = undefined;
  }
}
