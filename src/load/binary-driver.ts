import { ERRORS } from "../../protocol/errors.ts";
import {
  ASK_TOPOLOGY,
  type ClientRequest,
  type ClientResponse,
  type ErrorResponse,
  type Get,
  NO_SESSION,
  type Put,
  type QuorumLevel,
  type Scan,
} from "../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { Clock } from "../env/env.ts";
import { type Address, formatAddress, parseAddress } from "../lib/address.ts";
import { BinaryConnection, type BinaryConnectionOwner } from "./binary-connection.ts";
import { askAny } from "./bootstrap.ts";
import {
  type Driver,
  type DriverDependencies,
  type DriverListener,
  REQUEST_TIMEOUT_MS,
  type RequestKind,
} from "./driver.ts";
import { KEY_BYTES, KEYS_END, writeKey } from "./keys.ts";

/** `addresses` are nodes to ask for the topology. The driver then uses all nodes in it. */
export interface BinaryDriverDependencies extends DriverDependencies {
  readonly connectionsPerNode: number;
  /** The name of a keyspace; `undefined`: the default one. */
  readonly keyspace?: string | undefined;
  /** How many replicas answer each request, in a leaderless keyspace. */
  readonly level?: QuorumLevel | undefined;
}

type Outgoing<Request> = { -readonly [Field in keyof Request]: Request[Field] };

/** A request without a reachable leader is retried after this time. */
const PARK_MS = 20;
/**
 * How often in a row a request follows hints at once. Afterwards it pauses, so that nodes that redirect to
 * each other can agree.
 */
const REDIRECTS_AT_ONCE_MAX = 3;
/** How long `open` waits for nodes that neither accept nor refuse. */
const OPEN_MS_MAX = 2000;

/** A request id has 16 bits of the client's request count and 16 bits of the client's number. */
const CLIENT_MASK = 0xffff;

/**
 * Sends requests in the binary protocol, with many clients on few connections. Writes and linearizable reads
 * go to the leader of the key's shard, stale reads and scans to all nodes in turn. Like the client library,
 * the driver follows redirects and retries temporary errors until the request times out. Its puts are
 * idempotent and need no session.
 */
export class BinaryDriver implements Driver, BinaryConnectionOwner {
  redirects = 0;
  retries = 0;
  readonly #deps: BinaryDriverDependencies;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #listener!: DriverListener;
  #nodes: Node[] = [];
  /** By shard: the index of its leader, or -1. */
  #leaders = new Int16Array(0);
  /** Set while all shards have the same leader, which saves hashing each key. */
  #onlyLeader: number | undefined;
  #nextNode = 0;
  #closed = false;
  #needsForwarding = false;
  /** Connections that `open` still waits for. */
  #unsettled = new Set<BinaryConnection>();
  #allSettled: (() => void) | undefined;

  // By client: its request, the start time, the number of requests sent, and the connection in use.
  readonly #kind: RequestKind[];
  readonly #key: Float64Array;
  readonly #scanLimit: Int32Array;
  readonly #begunMs: Float64Array;
  readonly #sends: Uint16Array;
  readonly #redirectsInARow: Uint8Array;
  readonly #waitsOn: (BinaryConnection | undefined)[];
  /** Why the latest attempt failed. A request that runs out of time reports this error. */
  readonly #lastError: ({ error: string; message: string } | undefined)[] = [];
  #parked: number[] = [];

  // One request of each kind, reused for each send.
  readonly #keyBytes: Uint8Array;
  readonly #get: Outgoing<Get>;
  readonly #staleGet: Outgoing<Get>;
  readonly #puts: readonly Outgoing<Put>[];
  readonly #scan: Outgoing<Scan>;
  #nextPut = 0;

  constructor(deps: BinaryDriverDependencies) {
    const { clients } = deps;
    this.#deps = deps;
    this.#clock = deps.clock;
    this.#timeoutMs = deps.requestTimeoutMs ?? REQUEST_TIMEOUT_MS;
    this.#kind = new Array<RequestKind>(clients).fill("get");
    this.#key = new Float64Array(clients);
    this.#scanLimit = new Int32Array(clients);
    this.#begunMs = new Float64Array(clients);
    this.#sends = new Uint16Array(clients);
    this.#redirectsInARow = new Uint8Array(clients);
    this.#waitsOn = new Array<BinaryConnection | undefined>(clients).fill(undefined);
    const { level, keyPrefix = new Uint8Array() } = deps;
    this.#keyBytes = new Uint8Array(keyPrefix.length + KEY_BYTES);
    this.#keyBytes.set(keyPrefix);
    this.#scan = {
      kind: "scan",
      start: this.#keyBytes,
      end: Buffer.concat([keyPrefix, Buffer.from(KEYS_END)]),
      limit: 0,
      keysOnly: false,
      consistency: "linearizable",
      shard: undefined,
    };
    this.#get = { kind: "get", key: this.#keyBytes, consistency: level ?? "linearizable" };
    this.#staleGet = { kind: "get", key: this.#keyBytes, consistency: "stale" };
    this.#puts = deps.values.map((value) => ({
      kind: "put",
      stamp: NO_SESSION,
      key: this.#keyBytes,
      value,
      condition: "always",
      quorum: level === undefined ? undefined : { level, context: undefined },
    }));
  }

  async open(listener: DriverListener): Promise<void> {
    this.#listener = listener;
    await this.#useKeyspace();
    const { topology } = await askAny(this.#deps, ASK_TOPOLOGY, "topology");
    const advertised = topology.nodes.map(({ id, address: text }) => {
      const address = parseAddress(text);
      if (address === undefined)
        throw new Error(`the topology has ${JSON.stringify(text)} as the address of ${id}`);
      return { id, address };
    });
    let reached = await this.#connect(advertised);
    // The driver may be behind a forwarded port or a load balancer.
    if (reached < advertised.length) {
      this.#needsForwarding = true;
      for (const connection of this.#connections) if (connection.isOpen) this.opened(connection);
    }
    reached ||= await this.#connect(
      this.#deps.addresses.map((address) => ({ id: formatAddress(address), address })),
    );
    if (reached === 0) {
      const tried = topology.nodes.map(({ address }) => address).join(", ");
      throw new Error(`cannot reach any node at the addresses in the topology: ${tried}`);
    }
    this.#leaders = Int16Array.from(topology.shards, ({ leader }) => this.#indexOf(leader));
    this.#findOnlyLeader();
    this.#watch();
  }

  get #connections(): readonly BinaryConnection[] {
    return this.#nodes.flatMap(({ connections }) => connections);
  }

  /** Replaces all connections, and returns the number of nodes reached. */
  async #connect(targets: readonly { id: string; address: Address }[]): Promise<number> {
    for (const connection of this.#connections) connection.close();
    this.#nodes = targets.map(({ id, address }) => ({
      id,
      connections: Array.from(
        { length: this.#deps.connectionsPerNode },
        () => new BinaryConnection(this.#deps, address, this),
      ),
    }));
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#allSettled = resolve;
    this.#unsettled = new Set(this.#connections);
    const timer = this.#clock.timer(OPEN_MS_MAX, resolve);
    await promise;
    timer.cancel();
    return this.#nodes.filter(({ connections }) => connections.some(({ isOpen }) => isOpen)).length;
  }

  async #useKeyspace(): Promise<void> {
    const { keyspace } = this.#deps;
    if (keyspace === undefined) return;
    const request = { kind: "listKeyspaces", consistency: "linearizable", forwarded: false } as const;
    const { keyspaces } = await askAny(this.#deps, request, "keyspaces");
    const found = keyspaces.find(({ name }) => name === keyspace);
    if (found === undefined) throw new Error(`there is no keyspace ${keyspace}`);
    for (const each of [this.#get, this.#staleGet, this.#scan, ...this.#puts]) each.keyspace = found.id;
  }

  submit(client: number, kind: RequestKind, key: number, scanLimit: number, nowMs: number): void {
    this.#kind[client] = kind;
    this.#key[client] = key;
    this.#scanLimit[client] = scanLimit;
    this.#begunMs[client] = nowMs;
    this.#lastError[client] = undefined;
    this.#redirectsInARow[client] = 0;
    this.#send(client);
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#connections) connection.close();
  }

  opened(connection: BinaryConnection): void {
    if (this.#needsForwarding) connection.send({ ...ASK_TOPOLOGY, forward: true }, 0);
    this.#settled(connection);
  }

  answered(requestId: number, response: ClientResponse, nowMs: number): void {
    const client = requestId & CLIENT_MASK;
    // The answer belongs to an earlier request that timed out.
    if (this.#waitsOn[client] === undefined || requestId >>> 16 !== this.#sends[client]) return;
    this.#waitsOn[client] = undefined;
    switch (response.kind) {
      case "value":
        this.#listener.succeeded(client, response.value !== undefined, nowMs);
        return;
      case "error":
        this.#refused(client, response, nowMs);
        return;
      default:
        this.#listener.succeeded(client, true, nowMs);
    }
  }

  lost(connection: BinaryConnection, error: string, message: string): void {
    this.#settled(connection);
    for (let client = 0; client < this.#waitsOn.length; client++) {
      if (this.#waitsOn[client] !== connection) continue;
      this.#waitsOn[client] = undefined;
      this.#retry(client, error, message);
    }
  }

  #settled(connection: BinaryConnection): void {
    if (this.#unsettled.delete(connection) && this.#unsettled.size === 0) this.#allSettled?.();
  }

  #refused(client: number, response: ErrorResponse, nowMs: number): void {
    if (response.error !== "NOT_LEADER") {
      if (ERRORS[response.error].retryable) this.#retry(client, response.error, response.message);
      else this.#listener.failed(client, response.error, response.message, nowMs);
      return;
    }
    this.redirects++;
    const leader = this.#indexOf(response.leader?.node ?? null);
    this.#setLeader(client, leader);
    const follow = leader >= 0 && this.#connectionTo(leader, client) !== undefined;
    if (follow && this.#redirectsInARow[client]! < REDIRECTS_AT_ONCE_MAX) {
      this.#redirectsInARow[client]!++;
      this.#send(client);
    } else {
      this.#park(client);
    }
  }

  #retry(client: number, error: string, message: string): void {
    this.retries++;
    this.#lastError[client] = { error, message };
    this.#setLeader(client, -1);
    this.#park(client);
  }

  #send(client: number): void {
    this.#loadKey(client);
    const connection = this.#choose(client);
    if (connection === undefined) {
      this.#park(client);
      return;
    }
    // Never 0: request id 0 belongs to the requests that set up a connection.
    const sends = (this.#sends[client]! % 0xffff) + 1;
    this.#sends[client] = sends;
    this.#waitsOn[client] = connection;
    connection.send(this.#request(client), ((sends << 16) | client) >>> 0);
  }

  #request(client: number): ClientRequest {
    switch (this.#kind[client]!) {
      case "get":
        return this.#get;
      case "staleGet":
        return this.#staleGet;
      case "put":
        if (++this.#nextPut >= this.#puts.length) this.#nextPut = 0;
        return this.#puts[this.#nextPut]!;
      case "scan":
        this.#scan.limit = this.#scanLimit[client]!;
        return this.#scan;
    }
  }

  /**
   * The connection to the leader. For requests that any node can serve, or without a known leader, the next
   * open connection.
   */
  #choose(client: number): BinaryConnection | undefined {
    const kind = this.#kind[client];
    if (kind === "get" || kind === "put") {
      const leader = this.#onlyLeader ?? this.#leaders[this.#shardOfKey()]!;
      const connection = leader < 0 ? undefined : this.#connectionTo(leader, client);
      if (connection !== undefined) return connection;
    }
    for (let tried = 0; tried < this.#nodes.length; tried++) {
      this.#nextNode = (this.#nextNode + 1) % this.#nodes.length;
      const connection = this.#connectionTo(this.#nextNode, client);
      if (connection !== undefined) return connection;
    }
    return undefined;
  }

  #connectionTo(node: number, client: number): BinaryConnection | undefined {
    const { connections } = this.#nodes[node]!;
    const connection = connections[client % connections.length]!;
    return connection.isOpen ? connection : undefined;
  }

  #setLeader(client: number, leader: number): void {
    this.#loadKey(client);
    this.#leaders[this.#shardOfKey()] = leader;
    this.#findOnlyLeader();
  }

  #findOnlyLeader(): void {
    const first = this.#leaders[0];
    this.#onlyLeader = this.#leaders.every((leader) => leader === first) ? first : undefined;
  }

  /** Puts the client's key into the reused requests. */
  #loadKey(client: number): void {
    writeKey(this.#keyBytes, this.#keyBytes.length - KEY_BYTES, this.#key[client]!);
  }

  #shardOfKey(): number {
    return shardOfSlot(slotOf(this.#keyBytes), this.#leaders.length);
  }

  /** The index of a node, or -1 for no node or an unknown one. */
  #indexOf(id: string | null): number {
    return id === null ? -1 : this.#nodes.findIndex((node) => node.id === id);
  }

  #park(client: number): void {
    if (this.#parked.length === 0) this.#clock.timer(PARK_MS, this.#unpark);
    this.#parked.push(client);
  }

  readonly #unpark = (): void => {
    if (this.#closed) return;
    const parked = this.#parked;
    this.#parked = [];
    const now = this.#clock.nowMs();
    for (const client of parked) {
      if (now - this.#begunMs[client]! > this.#timeoutMs) {
        const { error, message } = this.#lastError[client] ?? {
          error: "TIMEOUT",
          message: `no leader accepted the request within ${this.#timeoutMs} ms`,
        };
        this.#listener.failed(client, error, message, now);
      } else {
        this.#redirectsInARow[client] = 0;
        this.#send(client);
      }
    }
  };

  #watch(): void {
    this.#clock.timer(this.#timeoutMs / 10, () => {
      if (this.#closed) return;
      const now = this.#clock.nowMs();
      for (let client = 0; client < this.#waitsOn.length; client++) {
        const connection = this.#waitsOn[client];
        if (connection === undefined || now - this.#begunMs[client]! <= this.#timeoutMs) continue;
        this.#waitsOn[client] = undefined;
        this.#listener.failed(
          client,
          "TIMEOUT",
          `no answer from ${connection.remote} in ${this.#timeoutMs} ms`,
          now,
        );
      }
      this.#watch();
    });
  }
}

interface Node {
  readonly id: string;
  readonly connections: readonly BinaryConnection[];
}
