import { ByteWriter } from "../../protocol/cbor.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Connection, ConnectionHandler } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import type { Address } from "../../src/lib/address.ts";
import {
  callHeaders,
  DATA,
  END_STREAM,
  type FrameListener,
  FrameParser,
  GOAWAY,
  RST_STREAM,
  writeCall,
  writePreface,
} from "./http2.ts";

interface StreamListener {
  onMessage(message: Uint8Array): void;
  onEnd(error: Error): void;
}

const MESSAGE_PREFIX_BYTES = 5;
/** A reply settles its promise before the stream ends. */
const NO_REPLY = new Error("etcd ended a call without a reply");

/** Calls the services of etcd. Each reply must be one DATA frame, which holds for short ones. */
export class GrpcConnection implements ConnectionHandler, FrameListener, Disposable {
  readonly ready = Promise.withResolvers<void>();
  isClosed = false;
  readonly #host: string;
  readonly #connection: Connection;
  readonly #clock = systemClock();
  readonly #writer = new ByteWriter();
  readonly #parser = new FrameParser();
  readonly #streams = new Map<number, StreamListener>();
  readonly #headers = new Map<string, Uint8Array>();
  #nextStream = 1;
  #isOpen = false;
  #isFlushing = false;

  constructor({ host, port }: Address, transport = bunTransport()) {
    this.#host = host;
    // A caller that does not wait for the connection learns of its failure from the calls.
    this.ready.promise.catch(() => {});
    writePreface(this.#writer);
    this.#connection = transport.connect(host, port, this);
  }

  call(method: string, ...fields: readonly Uint8Array[]): Promise<Uint8Array> {
    return new Promise((onMessage, onEnd) =>
      this.stream(method, Buffer.concat(fields), { onMessage, onEnd }),
    );
  }

  stream(method: string, message: Uint8Array, listener: StreamListener): void {
    if (!this.#headers.has(method))
      this.#headers.set(method, callHeaders(`/etcdserverpb.${method}`, this.#host));
    this.#streams.set(this.#nextStream, listener);
    writeCall(this.#writer, this.#nextStream, this.#headers.get(method)!, message);
    this.#nextStream += 2;
    this.#flushSoon();
  }

  opened(): void {
    this.#isOpen = true;
    this.ready.resolve();
    this.#flushSoon();
  }

  received(_connection: Connection, bytes: Uint8Array): void {
    this.#parser.push(bytes, this, this.#writer);
    this.#flushSoon();
  }

  frame(type: number, flags: number, stream: number, payload: Uint8Array): void {
    if (type === GOAWAY) this.#connection.destroy();
    const listener = this.#streams.get(stream);
    if (type === DATA) listener?.onMessage(payload.subarray(MESSAGE_PREFIX_BYTES));
    if (type !== RST_STREAM && (flags & END_STREAM) === 0) return;
    this.#streams.delete(stream);
    listener?.onEnd(NO_REPLY);
  }

  closed(_connection: Connection, error = new Error("the connection to etcd has closed")): void {
    this.#isOpen = false;
    this.isClosed = true;
    this.ready.reject(error);
    for (const listener of this.#streams.values()) listener.onEnd(error);
  }

  [Symbol.dispose](): void {
    this.#connection.destroy();
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#clock.endOfTurn(() => {
      this.#isFlushing = false;
      if (!this.#isOpen || this.#writer.length === 0) return;
      this.#connection.send(this.#writer.view());
      this.#writer.reset();
    });
  }
}
