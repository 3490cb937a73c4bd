import type { Socket } from "bun";
import { ByteWriter } from "../../protocol/cbor.ts";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import { decodeResponse } from "../../protocol/client/response-codec.ts";
import { FrameReader } from "../../protocol/frame.ts";
import { PEER_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { encodePreamble, type PreambleReply, parsePreambleReply } from "../../protocol/preamble.ts";
import { assert } from "../../src/lib/assert.ts";
import { concatBytes, fromUtf8 } from "../../src/lib/bytes.ts";
import { within } from "./eventually.ts";
import { HANGING_WAIT_MS } from "./hang-limit.ts";

const LINE_FEED = 0x0a;

/**
 * A socket to one node that sends and receives raw bytes, without retries and redirects. For invalid input,
 * and for asking one specific node.
 */
export class RawConnection {
  #socket: Socket | undefined;
  readonly #chunks: Uint8Array[] = [];
  #unsent: Uint8Array = new Uint8Array(0);
  #closed = false;
  #changed = Promise.withResolvers<void>();

  private constructor() {}

  /** Connects to a port. Rejects if the connection is refused. */
  static async open(port: number): Promise<RawConnection> {
    const connection = new RawConnection();
    connection.#socket = await Bun.connect({
      hostname: "127.0.0.1",
      port,
      allowHalfOpen: true,
      socket: {
        data(_, bytes) {
          connection.#chunks.push(bytes);
          connection.#note();
        },
        drain() {
          connection.#write();
        },
        end() {
          connection.#ended();
        },
        error() {},
        close() {
          connection.#ended();
        },
      },
    });
    return connection;
  }

  /** The received bytes that were not taken yet. */
  get received(): Uint8Array {
    if (this.#chunks.length > 1) this.#chunks.splice(0, this.#chunks.length, concatBytes(this.#chunks));
    return this.#chunks[0] ?? new Uint8Array(0);
  }

  /** Whether the node has closed the connection. */
  get isClosed(): boolean {
    return this.#closed;
  }

  /** Queues bytes. Does nothing if the connection is closed. */
  send(bytes: Uint8Array): void {
    this.#unsent = this.#unsent.length === 0 ? bytes : concatBytes([this.#unsent, bytes]);
    this.#write();
  }

  /** Stops reading for good, so that the node's data pile up on its side. */
  pauseReading(): void {
    this.#socket?.pause();
  }

  /** Ends the sending direction. The node's data are still read. */
  finish(): void {
    this.#socket?.shutdown();
  }

  close(): void {
    this.#socket?.terminate();
  }

  /** Waits until the node closes the connection. Resolves to the received bytes that were not taken yet. */
  async untilClosed(deadlineMs?: number): Promise<Uint8Array> {
    await this.#until("the node ends the connection", () => this.#closed || undefined, deadlineMs);
    return this.received;
  }

  /** Waits for at least `length` bytes. Resolves to all received bytes. */
  async untilReceived(length: number): Promise<Uint8Array> {
    await this.#until(`${length} bytes from the node`, () => this.received.length >= length || undefined);
    return this.received;
  }

  /** Waits for the next line and takes it. Resolves to its text without CR LF. */
  async line(): Promise<string> {
    const end = await this.#until("a whole line", () => {
      const at = this.received.indexOf(LINE_FEED);
      return at < 0 ? undefined : at;
    });
    const line = fromUtf8(this.received.subarray(0, end - 1));
    this.#take(end + 1);
    return line;
  }

  /** Sends a client's preamble and takes the node's reply. */
  async handshake(
    preamble: Uint8Array = encodePreamble("client"),
  ): Promise<PreambleReply & { kind: "reply" }> {
    this.send(preamble);
    const reply = await this.#until("an answer to the preamble", () => {
      const parsed = parsePreambleReply(this.received, 0);
      assert(parsed.kind !== "malformed", "the node answers a preamble with one");
      return parsed.kind === "reply" ? parsed : undefined;
    });
    this.#take(reply.length);
    return reply;
  }

  /** Sends a request after the handshake. Resolves to its answer. */
  async request(request: ClientRequest): Promise<ClientResponse> {
    this.send(requestBytes(request));
    return await this.response();
  }

  /** Resolves to the next answer. */
  async response(): Promise<ClientResponse> {
    return await this.#until("an answer", () => {
      const before = this.received;
      const reader = new FrameReader(PEER_FRAME_BYTES_MAX);
      reader.push(before);
      const frame = reader.next();
      if (frame === undefined) return undefined;
      this.#take(before.length - reader.bufferedBytes);
      return decodeResponse(frame);
    });
  }

  #take(length: number): void {
    const rest = this.received.subarray(length);
    this.#chunks.splice(0, this.#chunks.length, rest);
  }

  #write(): void {
    if (this.#closed || this.#unsent.length === 0 || this.#socket === undefined) return;
    const written = this.#socket.write(this.#unsent);
    if (written > 0) this.#unsent = this.#unsent.subarray(written);
  }

  #ended(): void {
    this.#closed = true;
    this.#note();
  }

  #note(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }

  async #until<T>(what: string, look: () => T | undefined, deadlineMs = HANGING_WAIT_MS): Promise<T> {
    const deadline = performance.now() + deadlineMs;
    for (;;) {
      const found = look();
      if (found !== undefined) return found;
      if (this.#closed) throw new Error(`the connection ended before ${what}`);
      await within(what, this.#changed.promise, { deadlineMs: deadline - performance.now() });
    }
  }
}

/** Sends one request on a new connection. Resolves to the answer of this node, which may be a redirect. */
export async function askNode(port: number, request: ClientRequest): Promise<ClientResponse> {
  const connection = await RawConnection.open(port);
  try {
    await connection.handshake();
    return await connection.request(request);
  } finally {
    connection.close();
  }
}

/** The frame of a request, in a new array. */
export function requestBytes(request: ClientRequest, requestId = 1): Uint8Array {
  const writer = new ByteWriter();
  encodeRequest(writer, request, requestId);
  return writer.copy();
}
