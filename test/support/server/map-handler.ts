import { keyspaceId, nodeId } from "../../../protocol/ids.ts";
import type {
  ClientRequest,
  ClientResponse,
  Expire,
  Get,
  InKeyspace,
  Keyspace,
  KeyValue,
  NodeStatus,
  PutWith,
  Topology,
} from "../../../protocol/messages.ts";
import type { ReplySink, RequestHandler, Routing } from "../../../protocol/request-handler.ts";
import { shardOfSlot, slotOf, slotOfKeyspace } from "../../../protocol/slots.ts";
import { systemClock } from "../../../src/env/system-clock.ts";
import { compareBytes, fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../src/server/limits.ts";
import { RedisCallRunner } from "../../../src/server/redis/call-runner.ts";
import { Subscriptions } from "../../../src/server/redis/pubsub/subscriptions.ts";
import type { Server } from "../../../src/server/server.ts";
import { topologyNode } from "../topology-node.ts";
import { OPEN_ACCESS } from "./open-access.ts";

/** A request that the server handed over. */
export interface Executed {
  readonly request: ClientRequest;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly routing: Routing;
}

/** Counts the changes of each key, for WATCH. */
class CountingMap<Value> extends Map<string, Value> {
  #changes: Map<string, number> | undefined;

  changesOf(key: string): number {
    return this.#changes?.get(key) ?? 0;
  }

  override set(key: string, value: Value): this {
    this.#changes ??= new Map();
    this.#changes.set(key, this.changesOf(key) + 1);
    return super.set(key, value);
  }

  override delete(key: string): boolean {
    if (this.has(key)) this.#changes!.set(key, this.changesOf(key) + 1);
    return super.delete(key);
  }
}

/** A store that is a map. While `held` is set, requests wait there until the test releases them, in any order. */
export class MapHandler implements RequestHandler {
  readonly values = new CountingMap<Uint8Array>();
  /** By key: when it expires, by the wall clock. */
  readonly #deadlines = new Map<string, number>();
  /** Requests that were handed over. */
  executed = 0;
  held: Executed[] | undefined;
  /** If set, the response to every request except `topology`. */
  answer: ClientResponse | undefined;
  keyspaces: Keyspace[] = [];
  /** Those of the server's clients. */
  readonly subscriptions = new Subscriptions();
  /** Set to the server's by `startServer`, which is node n1. A test with other nodes sets its own. */
  askRedisClients: Server["askRedisClients"] = () => {};
  /** One node, one shard. */
  topology: Topology | undefined = {
    version: 1,
    view: 0,
    clusterId: "abcd",
    nodes: [topologyNode(nodeId("n1"), "127.0.0.1:7001")],
    shards: [{ leader: nodeId("n1"), term: 1, replicas: [nodeId("n1")], copies: [] }],
  };

  execute(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    this.executed++;
    if (request.kind === "redisClients") {
      this.askRedisClients(request, sink, requestId);
      return;
    }
    // A node answers with its topology at once.
    if (this.held !== undefined && request.kind !== "topology")
      this.held.push({ request, sink, requestId, routing });
    else sink.reply(requestId, this.respond(request));
  }

  /** As a single node does. */
  answerAtOnce(request: Get): ClientResponse | undefined {
    if (this.held !== undefined) return undefined;
    this.executed++;
    return this.respond(request);
  }

  /** Executes a held request now. */
  release({ request, sink, requestId }: Executed): void {
    sink.reply(requestId, this.respond(request));
  }

  respond(request: ClientRequest): ClientResponse {
    if (this.answer !== undefined && request.kind !== "topology") return this.answer;
    for (const [key, deadline] of this.#deadlines) if (deadline <= Date.now()) this.#remove(key);
    switch (request.kind) {
      case "ping":
        return { kind: "pong" };
      case "get":
        return { kind: "value", value: this.values.get(keyOf(request.key, request)), ageMs: 0 };
      case "exists":
        return { kind: "boolean", value: this.values.has(keyOf(request.key, request)) };
      case "put": {
        const exists = this.values.has(keyOf(request.key, request));
        if (request.condition === "ifAbsent" ? exists : request.condition === "ifPresent" && !exists) {
          return { kind: "boolean", value: false };
        }
        this.#set(keyOf(request.key, request), request.value.slice());
        return { kind: "boolean", value: true };
      }
      case "putWith": {
        const key = keyOf(request.key, request);
        const old = this.values.get(key);
        const holds =
          request.condition === "always" || (old !== undefined) === (request.condition === "ifPresent");
        if (holds) this.values.set(key, request.value.slice());
        if (holds && request.expiry !== "keep") this.#setDeadline(key, request);
        return request.answersOld
          ? { kind: "value", value: old, ageMs: 0 }
          : { kind: "boolean", value: holds };
      }
      case "expire": {
        const key = keyOf(request.key, request);
        const old = this.values.get(key);
        const before = this.#deadlines.get(key) ?? Number.POSITIVE_INFINITY;
        const after = request.expiry === "after" ? Date.now() + request.expiryMs : request.expiryMs;
        const { ifNone, ifSome, ifLater, ifEarlier } = request.condition;
        const hasDeadline = Number.isFinite(before);
        const holds =
          old !== undefined &&
          !(ifNone && hasDeadline) &&
          !(ifSome && !hasDeadline) &&
          !(ifLater && after <= before) &&
          !(ifEarlier && after >= before);
        if (holds) {
          this.values.set(key, old!);
          this.#setDeadline(key, request);
        }
        return request.answersOld
          ? { kind: "value", value: old, ageMs: 0 }
          : { kind: "boolean", value: holds };
      }
      case "ttl": {
        const key = keyOf(request.key, request);
        if (!this.values.has(key)) return { kind: "integer", value: -2n };
        const deadline = this.#deadlines.get(key);
        if (deadline === undefined) return { kind: "integer", value: -1n };
        return { kind: "integer", value: BigInt(request.form === "at" ? deadline : deadline - Date.now()) };
      }
      case "delete":
        return { kind: "boolean", value: this.#remove(keyOf(request.key, request)) };
      case "batch":
        for (const { key, value } of request.entries) this.#set(keyOf(key, request), value.slice());
        return { kind: "boolean", value: true };
      case "call":
      case "query": {
        subscriptionsOfCall = this.subscriptions;
        const reply = RUNNER.run(request, {
          execute: (inner) => this.respond({ ...inner, keyspace: request.keyspace } as ClientRequest),
          markOf: (key) => String(this.values.changesOf(keyOf(key, request))),
          isUnchanged: (key, mark) => mark === String(this.values.changesOf(keyOf(key, request))),
        });
        return reply instanceof Uint8Array ? { kind: "value", value: reply, ageMs: 0 } : reply;
      }
      case "clear": {
        const shards = this.topology?.shards.length ?? 1;
        for (const key of this.#keysOf(request)) {
          const isHere = this.#isColocated(request) || shardOfSlot(slotOf(key), shards) === request.shard;
          if (isHere) this.#remove(keyOf(key, request));
        }
        return { kind: "boolean", value: true };
      }
      case "compareAndSet": {
        const found = this.values.get(keyOf(request.key, request));
        const same =
          found === undefined || request.expected === undefined
            ? found === request.expected
            : compareBytes(found, request.expected) === 0;
        if (same && request.value === undefined) this.#remove(keyOf(request.key, request));
        else if (same) this.#set(keyOf(request.key, request), request.value!.slice());
        return { kind: "boolean", value: same };
      }
      case "increment": {
        const text = fromUtf8(this.values.get(keyOf(request.key, request)) ?? utf8("0"));
        if (!/^(0|-?[1-9]\d*)$/.test(text) || BigInt.asIntN(64, BigInt(text)) !== BigInt(text))
          return failure("NOT_AN_INTEGER", "the value is not an integer");
        const sum = BigInt(text) + request.delta;
        if (sum !== BigInt.asIntN(64, sum))
          return failure("NOT_AN_INTEGER", "the sum would overflow 64 bits");
        this.values.set(keyOf(request.key, request), utf8(String(sum)));
        return { kind: "integer", value: sum };
      }
      case "scan": {
        const shards = this.topology?.shards.length ?? 1;
        const isColocated = this.#isColocated(request);
        const entries: KeyValue[] = this.#keysOf(request)
          .map((key) => ({ key, value: this.values.get(keyOf(key, request))! }))
          .filter(({ key }) => {
            const slot = isColocated ? slotOfKeyspace(request.keyspace!) : slotOf(key);
            return request.shard === undefined || shardOfSlot(slot, shards) === request.shard;
          })
          .filter(({ key }) => compareBytes(key, request.start) >= 0)
          .filter(({ key }) => request.end === undefined || compareBytes(key, request.end) < 0)
          .sort((a, b) => compareBytes(a.key, b.key));
        const more = entries.length > request.limit;
        return { kind: "entries", entries: entries.slice(0, request.limit), more };
      }
      case "status":
        return request.scope === "node"
          ? { kind: "nodeStatus", status: NODE_STATUS }
          : {
              kind: "clusterStatus",
              status: {
                clusterId: "abcd",
                nodes: [
                  {
                    id: nodeId("n1"),
                    address: "127.0.0.1:7001",
                    state: "alive",
                    standing: "member",
                    lastSeenMs: 0,
                    load: null,
                    status: NODE_STATUS,
                    error: null,
                  },
                ],
                shards: [
                  {
                    shard: 0,
                    leader: nodeId("n1"),
                    term: 3,
                    commitIndex: 9,
                    appliedIndex: 9,
                    lag: [],
                    copies: [],
                  },
                ],
                moves: [],
                outlook: { underWay: 0, toCome: 0, bytes: 0, seconds: 0 },
                available: 1,
              },
            };
      case "topology":
        if (this.topology === undefined) return failure("BAD_REQUEST", "the map has no topology");
        return request.known === this.topology.view
          ? { kind: "unchanged" }
          : { kind: "topology", topology: this.topology };
      case "listKeyspaces":
        return { kind: "keyspaces", keyspaces: this.keyspaces };
      case "createKeyspace": {
        const { name, mode, colocated } = request;
        const id = keyspaceId(Math.max(0, ...this.keyspaces.map((keyspace) => keyspace.id)) + 1);
        this.keyspaces.push({ id, name, mode, colocated });
        return { kind: "integer", value: BigInt(id) };
      }
      case "redisClients":
      case "changeKeyspace":
      case "repair":
      case "dropKeyspace":
      case "explain":
      case "openSnapshot":
      case "closeSnapshot":
      case "openSession":
      case "changeMember":
      case "changeReplica":
      case "join":
      case "rebalance":
      case "transferLeader":
      case "groupLog":
      case "recover":
      case "authenticate":
      case "changeUser":
      case "listUsers":
      case "createToken":
      case "changeRequirement":
        return failure("BAD_REQUEST", `the map knows no ${request.kind}`);
    }
  }

  /** The keys of a request's keyspace. */
  #keysOf(request: InKeyspace): Uint8Array[] {
    const prefix = keyOf(new Uint8Array(0), request);
    return [...this.values.keys()]
      .filter((key) => (prefix === "" ? key.charCodeAt(0) < 256 || key === "" : key.startsWith(prefix)))
      .map((key) => Buffer.from(key.slice(prefix.length), "latin1"));
  }

  #isColocated({ keyspace }: InKeyspace): boolean {
    return this.keyspaces.some(({ id, colocated }) => id === keyspace && colocated === true);
  }

  #set(key: string, value: Uint8Array): void {
    this.values.set(key, value);
    this.#deadlines.delete(key);
  }

  #remove(key: string): boolean {
    this.#deadlines.delete(key);
    return this.values.delete(key);
  }

  #setDeadline(key: string, { expiry, expiryMs }: PutWith | Expire): void {
    if (expiry === "clear") this.#deadlines.delete(key);
    else this.#deadlines.set(key, expiry === "after" ? Date.now() + expiryMs : expiryMs);
  }
}

let subscriptionsOfCall: Subscriptions;
const RUNNER = new RedisCallRunner({
  access: OPEN_ACCESS,
  clock: systemClock(),
  info: { node: nodeId("n1"), version: "0.0.0", processId: 1 },
  limits: DEFAULT_SERVER_LIMITS,
  subscriptions: { receiversOf: (topic, channel) => subscriptionsOfCall.receiversOf(topic, channel) },
});

/** Each byte of a key becomes one character. A keyspace is a character before them, above those that bytes become. */
const keyOf = (key: Uint8Array, { keyspace }: InKeyspace): string =>
  (keyspace === undefined ? "" : String.fromCharCode(256 + keyspace)) + Buffer.from(key).toString("latin1");

function failure(error: "NOT_AN_INTEGER" | "BAD_REQUEST", message: string): ClientResponse {
  return { kind: "error", error, message, leader: undefined };
}

export const NODE_STATUS: NodeStatus = {
  id: nodeId("n1"),
  address: "127.0.0.1:7001",
  version: "0.0.0",
  clusterId: "abcd",
  uptimeMs: 90_500,
  readOnly: false,
  peers: [],
  shards: [
    {
      shard: 0,
      role: "leader",
      leader: nodeId("n1"),
      term: 3,
      lastIndex: 9,
      commitIndex: 9,
      appliedIndex: 9,
      voters: [nodeId("n1")],
      outgoing: [],
      learners: [],
      replicas: [],
    },
  ],
  requests: {
    reads: 4,
    writes: 5,
    errors: 0,
    redirected: 0,
    connections: 1,
    perSecond: 2,
    readMs: null,
    writeMs: null,
  },
  storage: {
    memtableBytes: 1,
    tables: 2,
    tableBytes: 3,
    cacheHitRate: null,
    logBytes: 4,
    compactions: 5,
    syncMs: null,
    slowDisk: false,
    slowDiskSpells: 0,
  },
  memory: { residentBytes: 2 * 1024 * 1024, heapBytes: 1024 },
  queues: [{ name: "unsyncedLog", unit: "bytes", used: 7, max: 64 }],
};
