import { ByteWriter } from "../../protocol/cbor.ts";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import { decodeResponse } from "../../protocol/client/response-codec.ts";
import { FrameReader } from "../../protocol/frame.ts";
import { LARGE_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { encodePreamble, parsePreambleReply } from "../../protocol/preamble.ts";
import type { Clock, Connection, ConnectionHandler, Transport } from "../env/env.ts";
import type { Address } from "../lib/address.ts";
import { type DriverDependencies, RECONNECT_MS } from "./driver.ts";

/** The events of a connection. */
export interface BinaryConnectionOwner {
  /** The handshake is done, and requests may be sent. */
  opened(connection: BinaryConnection): void;
  answered(requestId: number, response: ClientResponse, nowMs: number): void;
  /** The connection closed or never opened. Requests in flight get no answer. It reconnects by itself. */
  lost(connection: BinaryConnection, error: string, message: string): void;
}

/**
 * A connection to one node, which reconnects when it breaks. Requests of one turn of the event loop are sent
 * together, and answers that arrive together share one reading of the clock.
 */
export class BinaryConnection implements ConnectionHandler {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #login: DriverDependencies["login"];
  readonly #address: Address;
  readonly #owner: BinaryConnectionOwner;
  readonly #writer = new ByteWriter(64 * 1024);
  #reader = new FrameReader(LARGE_FRAME_BYTES_MAX);
  #connection: Connection | undefined;
  #state: "connecting" | "authenticating" | "open" = "connecting";
  /** The node's reply to the preamble so far. */
  #handshake: Uint8Array = new Uint8Array(0);
  #reason: { readonly error: string; readonly message: string } | undefined;
  #stopped = false;
  #flushing = false;

  constructor(
    { transport, clock, login }: DriverDependencies,
    address: Address,
    owner: BinaryConnectionOwner,
  ) {
    this.#transport = transport;
    this.#clock = clock;
    this.#login = login;
    this.#address = address;
    this.#owner = owner;
    this.#connect();
  }

  /** Whether requests can be sent now. */
  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** `host:port`. */
  get remote(): string {
    return `${this.#address.host}:${this.#address.port}`;
  }

  /**
   * Encodes a request, which is borrowed during the call, and sends it at the end of this turn. The
   * connection must be open.
   */
  send(request: ClientRequest, requestId: number): void {
    encodeRequest(this.#writer, request, requestId);
    if (this.#flushing) return;
    this.#flushing = true;
    this.#clock.endOfTurn(this.#flush);
  }

  close(): void {
    this.#stopped = true;
    this.#state = "connecting";
    this.#connection?.destroy();
  }

  opened(connection: Connection): void {
    this.#handshake = new Uint8Array(0);
    this.#reader = new FrameReader(LARGE_FRAME_BYTES_MAX);
    connection.send(encodePreamble("client"));
  }

  received(_connection: Connection, bytes: Uint8Array): void {
    try {
      if (this.#state === "connecting") this.#greeted(bytes);
      else this.#reader.push(bytes);
      if (this.#state === "authenticating") this.#readLogin();
      if (this.isOpen) this.#readFrames();
    } catch (error) {
      this.#abandon("PROTOCOL", (error as Error).message);
    }
  }

  closed(_connection: Connection, error: Error | undefined): void {
    const why = this.#reason ?? {
      error: this.isOpen ? "CONNECTION_LOST" : "UNREACHABLE",
      message: error?.message ?? "closed by the other side",
    };
    this.#reason = undefined;
    this.#state = "connecting";
    this.#connection = undefined;
    this.#writer.reset();
    if (this.#stopped) return;
    this.#clock.timer(RECONNECT_MS, this.#connect);
    this.#owner.lost(this, why.error, `${this.remote}: ${why.message}`);
  }

  readonly #connect = (): void => {
    if (this.#stopped) return;
    this.#connection = this.#transport.connect(this.#address.host, this.#address.port, this);
  };

  #greeted(bytes: Uint8Array): void {
    this.#handshake = Buffer.concat([this.#handshake, bytes]);
    const reply = parsePreambleReply(this.#handshake, 0);
    if (reply.kind === "incomplete") return;
    if (reply.kind === "malformed") {
      this.#abandon("PROTOCOL", reply.message);
    } else if (reply.error !== undefined) {
      this.#abandon(reply.error, reply.message);
    } else {
      this.#reader.push(this.#handshake.subarray(reply.length));
      this.#state = "authenticating";
      if (this.#login === undefined) this.#ready();
      else this.send({ kind: "authenticate", ...this.#login }, 0);
    }
  }

  #readLogin(): void {
    const frame = this.#reader.next();
    if (frame === undefined) return;
    const response = decodeResponse(frame);
    if (response.kind === "error") this.#abandon(response.error, response.message);
    else this.#ready();
  }

  #ready(): void {
    this.#state = "open";
    this.#owner.opened(this);
  }

  #readFrames(): void {
    const now = this.#clock.nowMs();
    for (let frame = this.#reader.next(); frame !== undefined; frame = this.#reader.next()) {
      this.#owner.answered(frame.requestId, decodeResponse(frame), now);
    }
  }

  /** Closes the connection. `closed` then reports the reason to the owner. */
  #abandon(error: string, message: string): void {
    this.#reason = { error, message };
    this.#connection?.destroy();
  }

  readonly #flush = (): void => {
    this.#flushing = false;
    if (this.#state === "connecting" || this.#writer.length === 0) return;
    this.#connection!.send(this.#writer.view());
    this.#writer.reset();
  };
}
