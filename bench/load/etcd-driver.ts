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
import { GrpcConnection } from "./grpc-connection.ts";
import { field } from "./protobuf.ts";

/** Sends puts and gets to etcd over gRPC. */
export class EtcdDriver extends ConnectionsDriver {
  constructor(deps: ConnectionsDriverDependencies) {
    super(deps, (address) => new EtcdConnection(deps, address));
  }
}

/** Each request begins with the key as field 1, whose bytes start at this offset. */
const KEY_AT = 2;
const GET = field(1, new Uint8Array(KEY_BYTES));
/** With field 7, a member answers from its own data. */
const SERIALIZABLE_GET = Buffer.concat([GET, field(7, 1)]);

/** Whether the reply to a get has an entry: field 2, behind the header in field 1. */
function hasEntry(reply: Uint8Array): boolean {
  return reply[reply[0] === 0x0a ? 2 + reply[1]! : 0] === 0x12;
}

class EtcdConnection implements DriverConnection {
  readonly #deps: DriverDependencies;
  readonly #address: Address;
  readonly #puts: readonly Uint8Array[];
  /** When each waiting client sent its request, oldest first. */
  readonly #sentMs = new Map<number, number>();
  #listener: DriverListener | undefined;
  #grpc: GrpcConnection | undefined;
  #nextPut = 0;

  constructor(deps: DriverDependencies, address: Address) {
    this.#deps = deps;
    this.#address = address;
    this.#puts = deps.values.map((value) => Buffer.concat([GET, field(2, value)]));
  }

  open(listener: DriverListener): Promise<void> {
    this.#listener = listener;
    return this.#connection().ready.promise;
  }

  close(): void {
    this.#listener = undefined;
    this.#grpc?.[Symbol.dispose]();
  }

  submit(client: number, kind: RequestKind, key: number, nowMs: number): void {
    const { clock } = this.#deps;
    const grpc = this.#connection();
    const get = kind === "get" ? GET : SERIALIZABLE_GET;
    const request = kind === "put" ? this.#puts[this.#nextPut++ % this.#puts.length]! : get;
    let found: boolean | undefined;
    writeKey(request, KEY_AT, key);
    this.#sentMs.set(client, nowMs);
    grpc.stream(kind === "put" ? "KV/Put" : "KV/Range", request, {
      onMessage: (reply) => {
        found = kind === "put" || hasEntry(reply);
      },
      onEnd: ({ message }) => {
        const fail = (error: string): void => this.#listener?.failed(client, error, message, clock.nowMs());
        this.#sentMs.delete(client);
        if (found !== undefined) this.#listener?.succeeded(client, found, clock.nowMs());
        // The client's next request reconnects, so the delay limits the rate of attempts.
        else if (grpc.isClosed) clock.timer(RECONNECT_MS, () => fail("CONNECTION_LOST"));
        else fail("REFUSED");
      },
    });
  }

  failOlderThan(limitMs: number): void {
    const [oldestMs] = this.#sentMs.values();
    if (oldestMs !== undefined && oldestMs <= limitMs) this.#grpc?.[Symbol.dispose]();
  }

  #connection(): GrpcConnection {
    if (this.#grpc?.isClosed !== false) this.#grpc = new GrpcConnection(this.#address, this.#deps.transport);
    return this.#grpc;
  }
}
