import { ByteWriter } from "../../protocol/cbor.ts";
import type { Clock, Connection, ConnectionHandler, Transport } from "../../src/env/env.ts";
import type { Address } from "../../src/lib/address.ts";
import {
  ConnectionsDriver,
  type ConnectionsDriverDependencies,
  type DriverConnection,
} from "../../src/load/connections-driver.ts";
import {
  type DriverDependencies,
  type DriverListener,
  RECONNECT_MS,
  type RequestKind,
} from "../../src/load/driver.ts";
import { KEY_BYTES, writeKey } from "../../src/load/keys.ts";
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

/** Sends puts and gets to etcd over gRPC. */
export class EtcdDriver extends ConnectionsDriver {
  constructor(deps: ConnectionsDriverDependencies) {
    super(deps, (address) => new EtcdConnection(deps, address));
  }
}

/** An encoded message, with the position of its key. */
interface Template {
  readonly bytes: Uint8Array;
  readonly keyAt: number;
}

/** A protobuf message: field 1 is the key, and `rest` follows. Both requests have this form. */
function template(rest: Uint8Array): Template {
  return { bytes: Buffer.concat([Buffer.of(0x0a, KEY_BYTES), new Uint8Array(KEY_BYTES), rest]), keyAt: 2 };
}

/** Field 2 of a put is the value. */
function putTemplate(value: Uint8Array): Template {
  const length: number[] = [];
  for (let rest = value.length; ; rest >>>= 7) {
    length.push(rest >= 0x80 ? (rest & 0x7f) | 0x80 : rest);
    if (rest < 0x80) break;
  }
  return template(Buffer.concat([Buffer.of(0x12, ...length), value]));
}

const GET = template(new Uint8Array(0));
/** Field 7: the node that is asked answers with what it has. */
const SERIALIZABLE_GET = template(Buffer.of(0x38, 1));

/**
 * Whether the reply to a get has an entry: field 2, behind the header in field 1. gRPC's prefix has five
 * bytes.
 */
function hasEntry(data: Uint8Array): boolean {
  const headerEnd = data[5] === 0x0a ? 7 + data[6]! : 5;
  return data[headerEnd] === 0x12;
}

interface Call {
  readonly client: number;
  readonly isRead: boolean;
  readonly sinceMs: number;
  succeeded: boolean;
  found: boolean;
}

class EtcdConnection implements DriverConnection, ConnectionHandler, FrameListener {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #address: Address;
  readonly #puts: readonly Template[];
  readonly #putHeaders: Uint8Array;
  readonly #getHeaders: Uint8Array;
  readonly #writer = new ByteWriter();
  #listener!: DriverListener;
  #parser = new FrameParser();
  #connection: Connection | undefined;
  #firstOpen: PromiseWithResolvers<void> | undefined;
  #isOpen = false;
  #stopped = false;
  /** By stream, oldest first. */
  readonly #calls = new Map<number, Call>();
  #nextStream = 1;
  #nextValue = 0;
  #nowMs = 0;
  #flushing = false;

  constructor({ transport, clock, values }: DriverDependencies, address: Address) {
    this.#transport = transport;
    this.#clock = clock;
    this.#address = address;
    this.#puts = values.map(putTemplate);
    this.#putHeaders = callHeaders("/etcdserverpb.KV/Put", this.#remote);
    this.#getHeaders = callHeaders("/etcdserverpb.KV/Range", this.#remote);
  }

  open(listener: DriverListener): Promise<void> {
    this.#listener = listener;
    this.#firstOpen = Promise.withResolvers();
    this.#startOver();
    this.#connect();
    return this.#firstOpen.promise;
  }

  close(): void {
    this.#stopped = true;
    this.#connection?.destroy();
  }

  submit(client: number, kind: RequestKind, key: number, nowMs: number): void {
    const isRead = kind !== "put";
    const { bytes, keyAt } = isRead ? (kind === "get" ? GET : SERIALIZABLE_GET) : this.#nextPut();
    writeKey(bytes, keyAt, key);
    const stream = this.#nextStream;
    // Clients have the odd numbers.
    this.#nextStream += 2;
    this.#calls.set(stream, { client, isRead, sinceMs: nowMs, succeeded: false, found: true });
    writeCall(this.#writer, stream, isRead ? this.#getHeaders : this.#putHeaders, bytes);
    this.#flushSoon();
  }

  failOlderThan(limitMs: number): void {
    const oldest = this.#calls.values().next().value;
    if (oldest !== undefined && oldest.sinceMs <= limitMs) this.#connection?.destroy();
  }

  opened(): void {
    this.#isOpen = true;
    this.#flush();
    this.#firstOpen?.resolve();
    this.#firstOpen = undefined;
  }

  received(_connection: Connection, bytes: Uint8Array): void {
    this.#nowMs = this.#clock.nowMs();
    this.#parser.push(bytes, this, this.#writer);
    this.#flushSoon();
  }

  frame(type: number, flags: number, stream: number, payload: Uint8Array): void {
    if (type === GOAWAY) {
      this.#connection?.destroy();
      return;
    }
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    if (type === DATA) {
      call.succeeded = true;
      if (call.isRead) call.found = hasEntry(payload);
    }
    if (type !== RST_STREAM && (flags & END_STREAM) === 0) return;
    this.#calls.delete(stream);
    if (call.succeeded) this.#listener.succeeded(call.client, call.found, this.#nowMs);
    else this.#listener.failed(call.client, "REFUSED", `${this.#remote} refused a call`, this.#nowMs);
  }

  closed(_connection: Connection, error: Error | undefined): void {
    this.#isOpen = false;
    this.#connection = undefined;
    if (this.#stopped) return;
    const lost = [...this.#calls.values()];
    this.#startOver();
    const message = `${this.#remote}: ${error?.message ?? "closed"}`;
    if (this.#firstOpen !== undefined) {
      this.#firstOpen.reject(error ?? new Error(message));
      return;
    }
    this.#clock.timer(RECONNECT_MS, this.#connect);
    for (const { client } of lost)
      this.#listener.failed(client, "CONNECTION_LOST", message, this.#clock.nowMs());
  }

  get #remote(): string {
    return `${this.#address.host}:${this.#address.port}`;
  }

  readonly #connect = (): void => {
    if (this.#stopped) return;
    this.#connection = this.#transport.connect(this.#address.host, this.#address.port, this);
  };

  /** Prepares for a new connection. Calls may be written before it is open. */
  #startOver(): void {
    this.#calls.clear();
    this.#parser = new FrameParser();
    this.#nextStream = 1;
    this.#writer.reset();
    writePreface(this.#writer);
  }

  #nextPut(): Template {
    this.#nextValue = (this.#nextValue + 1) % this.#puts.length;
    return this.#puts[this.#nextValue]!;
  }

  #flushSoon(): void {
    if (this.#flushing || !this.#isOpen) return;
    this.#flushing = true;
    this.#clock.endOfTurn(this.#flush);
  }

  readonly #flush = (): void => {
    this.#flushing = false;
    if (!this.#isOpen || this.#writer.length === 0) return;
    this.#connection!.send(this.#writer.view());
    this.#writer.reset();
  };
}
