/**
 * The clients of a simulated cluster. They send requests to its nodes and record the answers as a history. A
 * request has an unknown outcome if its node crashes or does not answer in time. Clients retry writes that
 * have a session, on other nodes too, until they know the outcome.
 */

import type { Routing } from "../../../protocol/client/request-handler.ts";
import { ERRORS, type ErrorName } from "../../../protocol/errors.ts";
import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import type {
  ClientRequest,
  ClientResponse,
  Get,
  InKeyspace,
  SessionStamp,
} from "../../../protocol/messages.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { Action, Operation } from "../../support/history.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { ExpiryChecks } from "../checks/expiry-checks.ts";
import type { StateChecks } from "../checks/state-checks.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";
import {
  allKeys,
  isCounter,
  isInSecondKeyspace,
  isRow,
  keyspaceOf,
  nameOf,
  ROW_PARTS,
  shardOf,
} from "./keys.ts";
import type { SimulatedKeyspaces } from "./keyspaces.ts";
import type { LibraryClient } from "./library-client.ts";
import { RedisClient } from "./redis-client.ts";
import { DAMAGE_ERROR } from "./redis-replies.ts";

export interface ClientsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  /** The number of keys. A third of them are counters. */
  readonly keys: number;
  /**
   * The number of rows. The keys of a row belong to one shard and are written in batches only, so all of them
   * always have one value.
   */
  readonly rows: number;
  readonly valueBytesMax: number;
  /** The maximum number of operations that the clients start. */
  readonly operationsMax: number;
  readonly keyspaces: Pick<SimulatedKeyspaces, "other">;
  /** A client with its own connections. `undefined` for a client that calls the nodes directly. */
  readonly networkClient: (number: number) => LibraryClient | RedisClient | undefined;
  /** Receives linearizable reads that a node answered by itself, and opened sessions. */
  readonly checks: Pick<StateChecks, "commitOf" | "answeredRead" | "answeredStaleRead" | "openedSession">;
  readonly expiry: Pick<ExpiryChecks, "goneOf" | "clocksAgree">;
  /** Called with each finished operation. */
  readonly observe: (operation: Operation) => void;
}

const SCAN_LIMIT = 1000;

/** A client opens a new session after about this many successful writes. */
const SESSION_LENGTH = 4;
/**
 * One in `BURST_CHANCE` clients that open a session opens `BURST` of them at once, and a quarter as many
 * again within `BURST` milliseconds.
 */
const BURST_CHANCE = 12;
const BURST = 80;
/** How often a client sends a write of a session before it leaves the outcome unknown. */
const ATTEMPTS_MAX = 12;
/** Longest waits of a client: between two operations, and before a retry. */
const PAUSE_MS_MAX = 40;
const RETRY_MS_MAX = 300;
/** Longest time for which a client waits for an answer. */
const PATIENCE_MS_MAX = 3_000;
/** Errors that no fault explains. */
const UNEXPECTED: ReadonlySet<ErrorName> = new Set([
  "INTERNAL",
  "NOT_AN_INTEGER",
  "BAD_REQUEST",
  "BAD_FRAME",
  "NO_KEYSPACE",
]);
/** Longest time to live of a value. */
const TTL_MS_MAX = 2_000;

export class SimulatedClients {
  readonly #options: ClientsOptions;
  readonly history: Operation[] = [];
  readonly #allKeys: readonly string[];
  /** By key: every value that a client tried to write. */
  readonly #attempted = new Map<string, Set<string>>();
  #isStopped = false;
  #running = 0;
  #serial = 0;
  #begun = 0;
  #instants = 0;
  /** The value last seen under a key, so that some compare-and-sets succeed. */
  readonly #seen = new Map<string, string | undefined>();
  /** By shard: the leader, according to the last error that named one. */
  readonly #leaders = new Map<number, SimulatedMachine>();
  /** Answers that no fault explains. */
  readonly failures: string[] = [];

  constructor(options: ClientsOptions) {
    this.#options = options;
    this.#allKeys = allKeys(options.keys, options.rows);
  }

  start(count: number): void {
    for (let number = 0; number < count; number++) {
      this.#running++;
      const wire = this.#options.networkClient(number);
      const loop = wire === undefined ? this.#loop(number) : this.#loopOverNetwork(number, wire);
      loop.then(() => this.#running--);
    }
  }

  /** Clients start no more operations. */
  stop(): void {
    this.#isStopped = true;
  }

  get isDone(): boolean {
    return this.#running === 0;
  }

  /** The keys of the history. Those of the second keyspace are among them once it exists. */
  get keys(): readonly string[] {
    return this.#other === undefined
      ? this.#allKeys.filter((key) => !isInSecondKeyspace(key))
      : this.#allKeys;
  }

  get #other(): KeyspaceId | undefined {
    return this.#options.keyspaces.other;
  }

  /** Reads a key through `machine` and records that in the history. Resolves to whether it was answered. */
  async read(machine: SimulatedMachine, key: string): Promise<boolean> {
    const invokedAt = this.#instant();
    const action: Action = { kind: "get" };
    const request = this.#inKeyspace(key, requestOf(action, key, NO_SESSION, ROW_PARTS[0]));
    const judged = this.#judge(action, await machine.execute(request, "forward"));
    this.#record(-1, key, judged, invokedAt);
    return judged.outcome === "done";
  }

  async #loop(number: number): Promise<void> {
    const { random, clock, operationsMax } = this.#options;
    const session = number % 2 === 1 ? new ClientSessions() : undefined;
    while (!this.#isStopped && this.#begun < operationsMax) {
      this.#begun++;
      const { keys } = this;
      const key = keys[random.below(keys.length)]!;
      const dice = random.below(20);
      if (dice < 2) await this.#scan(number);
      else if (dice === 2) await this.#readStale(key);
      else {
        const action = this.#choose(key);
        if (session === undefined || action.kind === "get") await this.#once(number, key, action);
        else await this.#inSession(number, key, action, session);
      }
      await sleep(clock, random.float() * PAUSE_MS_MAX);
    }
  }

  /** The loop of a client with its own connections. It uses the default keyspace only. */
  async #loopOverNetwork(number: number, wire: LibraryClient | RedisClient): Promise<void> {
    const { random, clock, operationsMax } = this.#options;
    const keys = this.#allKeys.filter((key) => !isInSecondKeyspace(key));
    while (!this.#isStopped && this.#begun < operationsMax) {
      this.#begun++;
      const key = keys[random.below(keys.length)]!;
      const action = this.#choose(key);
      if (!(wire instanceof RedisClient) && random.below(12) === 0)
        await this.#scanOverNetwork(number, wire, key, keys);
      else {
        const invokedAt = this.#instant();
        const result = await wire.act(key, action);
        if (result.outcome !== "done") this.#noteError(result.action, result.error, result.message);
        this.#record(number, key, result, invokedAt);
      }
      await sleep(clock, random.float() * PAUSE_MS_MAX);
    }
    wire.close();
  }

  async #scanOverNetwork(
    client: number,
    wire: LibraryClient,
    first: string,
    keys: readonly string[],
  ): Promise<void> {
    const start = nameOf(first);
    const invokedAt = this.#instant();
    const isSnapshot = this.#options.random.below(2) === 0;
    const found = await wire.scan(start, isSnapshot);
    if (found === undefined) return;
    for (const key of keys) {
      const names = (isRow(key) ? ROW_PARTS.map((part) => nameOf(key, part)) : [nameOf(key)]).filter(
        (name) => name >= start,
      );
      const values = names.map((name) => found.get(name));
      if (isSnapshot && values.some((value) => value !== values[0])) {
        this.failures.push(`a snapshot scan returned half of a batch: ${names.join()} are ${values.join()}`);
      }
      for (const result of new Set(values)) {
        this.#record(client, key, { action: { kind: "get", result }, outcome: "done" }, invokedAt);
      }
    }
  }

  #choose(key: string): Action {
    const { random } = this.#options;
    const dice = random.below(20);
    if (dice < 6) return { kind: "get" };
    if (isRow(key)) return { kind: "put", value: this.#fresh(key) };
    if (isCounter(key)) return { kind: "increment", delta: BigInt(1 + random.below(3)) };
    if (dice < 10) return { kind: "put", value: this.#fresh(key) };
    if (dice < 12) {
      const ttlMs = random.below(3) === 0 ? undefined : 1 + random.below(TTL_MS_MAX);
      return { kind: "put", value: this.#fresh(key), expiry: ttlMs ?? "keep" };
    }
    if (dice < 15) return { kind: "delete" };
    const value = random.below(4) === 0 ? undefined : this.#fresh(key);
    return { kind: "cas", expected: this.#seen.get(key), value };
  }

  /** A value that no other write uses. */
  #fresh(key: string): string {
    const value = `v${this.#serial++}`.padEnd(this.#options.random.below(this.#options.valueBytesMax), ".");
    const attempted = this.#attempted.get(key) ?? new Set();
    this.#attempted.set(key, attempted.add(value));
    return value;
  }

  /**
   * Scans a range of one shard or of all. Counts as a read of each key in the range, all between the request
   * and its answer.
   */
  async #scan(client: number): Promise<void> {
    const { random, shards } = this.#options;
    const shard = random.below(2) === 0 ? undefined : random.below(shards);
    const { keys } = this;
    const bounds = [keys[random.below(keys.length)]!, keys[random.below(keys.length)]!];
    // Whether the scan is of the second keyspace.
    const wantsOther = isInSecondKeyspace(bounds[0]!);
    const keyspace = keyspaceOf(bounds[0]!, this.#other);
    const [start, end] = bounds.map((key) => nameOf(key)).sort() as [string, string];
    const invokedAt = this.#instant();
    const request: ClientRequest = {
      kind: "scan",
      start: utf8(start),
      end: random.below(2) === 0 ? undefined : utf8(end),
      limit: SCAN_LIMIT,
      keysOnly: false,
      consistency: random.below(2) === 0 ? "linearizable" : "lease",
      shard: shard === undefined ? undefined : shardId(shard),
      keyspace,
    };
    const answer = await this.#ask(request, shard ?? 0);
    if (typeof answer === "string" || answer.kind !== "entries") {
      this.#judge({ kind: "get" }, answer);
      return;
    }
    const found = new Map(answer.entries.map(({ key, value }) => [fromUtf8(key), fromUtf8(value)]));
    // A page ends early when reads from the disk have blocked the node.
    const last = answer.more ? [...found.keys()].at(-1) : undefined;
    for (const key of keys) {
      if (isInSecondKeyspace(key) !== wantsOther || (shard !== undefined && shardOf(key, shards) !== shard))
        continue;
      const isInside = (name: string) =>
        name >= start && (request.end === undefined || name < end) && (last === undefined || name <= last);
      const names = isRow(key) ? ROW_PARTS.map((part) => nameOf(key, part)) : [nameOf(key)];
      const values = names.filter(isInside).map((name) => found.get(name));
      if (values.length === 0) continue;
      if (values.some((value) => value !== values[0])) {
        this.failures.push(`a scan returned half of a batch: ${names.join()} are ${values.join()}`);
      }
      this.#record(client, key, { action: { kind: "get", result: values[0] }, outcome: "done" }, invokedAt);
    }
  }

  /** Makes a stale read. The value may have any age, but a client must have written it. */
  async #readStale(key: string): Promise<void> {
    const { random, machines } = this.#options;
    const machine = machines[random.below(machines.length)]!;
    const name = utf8(nameOf(key, ROW_PARTS[random.below(ROW_PARTS.length)]));
    const { checks, shards } = this.#options;
    const request = {
      kind: "get",
      key: name,
      consistency: "stale",
      keyspace: keyspaceOf(key, this.#other),
    } as const;
    const answer = await this.#patiently(
      machine.execute(request, "redirect").then((response) => {
        if (typeof response !== "string" && response.kind === "value") {
          checks.answeredStaleRead(machine, shardOf(key, shards), response.ageMs);
        }
        return response;
      }),
    );
    if (typeof answer === "string" || answer.kind !== "value" || answer.value === undefined) return;
    if (isCounter(key)) return;
    const value = fromUtf8(answer.value);
    if (!this.#attempted.get(key)?.has(value)) {
      this.failures.push(`${machine.name} returned ${value} for ${key}, which no client wrote`);
    }
  }

  async #once(client: number, key: string, action: Action): Promise<void> {
    const invokedAt = this.#instant();
    const { random, shards } = this.#options;
    const part = ROW_PARTS[random.below(ROW_PARTS.length)]!;
    const isConditional = random.below(2) === 0;
    const plain = this.#inKeyspace(key, requestOf(action, key, NO_SESSION, part, isConditional));
    const request: ClientRequest =
      plain.kind === "get" && random.below(2) === 0 ? { ...plain, consistency: "lease" } : plain;
    const answer = await this.#ask(request, shardOf(key, shards));
    this.#record(client, key, this.#judge(action, answer), invokedAt);
  }

  async #inSession(client: number, key: string, action: Action, sessions: ClientSessions): Promise<void> {
    const { random, clock, shards } = this.#options;
    const shard = shardOf(key, shards);
    if (!sessions.has(shard)) {
      const opened = await this.#openSession(shard);
      if (opened === undefined) return;
      sessions.open(shard, opened);
    }
    const request = this.#inKeyspace(key, requestOf(action, key, sessions.next(shard), ROW_PARTS[0]));
    const invokedAt = this.#instant();
    let outcome: Operation["outcome"] = "failed";
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (attempt > 0) await sleep(clock, random.float() * RETRY_MS_MAX);
      const answer = await this.#ask(request, shard);
      const judged = this.#judge(action, answer);
      if (judged.outcome === "done") {
        this.#record(client, key, judged, invokedAt);
        if (random.below(SESSION_LENGTH) === 0) sessions.forget(shard);
        return;
      }
      if (judged.outcome === "unknown") outcome = "unknown";
      if (typeof answer !== "string" && answer.kind === "error" && answer.error === "SESSION_EXPIRED") {
        // Sessions expire after an hour.
        if (this.#options.expiry.clocksAgree)
          this.failures.push(`a session of shard ${shard} expired too early`);
        break;
      }
    }
    this.#record(client, key, { action, outcome }, invokedAt);
    sessions.forget(shard);
  }

  /**
   * Opens a session, and sometimes many more at once. The ids of so many sessions are ahead of the log's
   * time, so only the replicated state keeps them unique. Resolves to the last session.
   */
  async #openSession(shard: number): Promise<number | undefined> {
    const { random, clock, checks } = this.#options;
    const isBurst = random.below(BURST_CHANCE) === 0;
    const numbers: number[] = [];
    const open = async (delayMs: number): Promise<void> => {
      if (delayMs > 0) await sleep(clock, delayMs);
      const opened = await this.#ask({ kind: "openSession", shard: shardId(shard) }, shard);
      if (typeof opened === "string" || opened.kind !== "integer") return;
      checks.openedSession(shard, Number(opened.value));
      numbers.push(Number(opened.value));
    };
    const atOnce = isBurst ? BURST : 1;
    const later = isBurst ? BURST / 4 : 0;
    await Promise.all([
      ...Array.from({ length: atOnce }, () => open(0)),
      ...Array.from({ length: later }, () => open(random.float() * BURST)),
    ]);
    return numbers.at(-1);
  }

  #inKeyspace(key: string, request: KeyRequest): KeyRequest {
    return isInSecondKeyspace(key) ? { ...request, keyspace: keyspaceOf(key, this.#other) } : request;
  }

  /** Sends a request to one node, usually to the last known leader, and waits for some time. */
  async #ask(request: ClientRequest, shard: number): Promise<Answer> {
    const { random, machines } = this.#options;
    const hinted = random.below(4) > 0 ? this.#leaders.get(shard) : undefined;
    const machine = hinted ?? machines[random.below(machines.length)]!;
    const routing: Routing = random.below(2) === 0 ? "forward" : "redirect";
    const answer = await this.#patiently(this.#execute(machine, request, routing, shard));
    if (typeof answer === "string" || answer.kind === "error") {
      const hint = typeof answer === "string" ? undefined : answer.leader?.node;
      const leader = machines.find(({ name }) => name === hint);
      if (leader === undefined) this.#leaders.delete(shard);
      else this.#leaders.set(shard, leader);
    }
    return answer;
  }

  /**
   * Has `machine` execute a request. If it answers a read by itself, it must have applied everything that was
   * committed before the request.
   */
  #execute(
    machine: SimulatedMachine,
    request: ClientRequest,
    routing: Routing,
    shard: number,
  ): Promise<Answer> {
    const answer = machine.execute(request, routing);
    const isOfShard = request.kind === "get" || (request.kind === "scan" && request.shard !== undefined);
    if (routing === "forward" || !isOfShard || request.consistency === "stale") return answer;
    const { checks } = this.#options;
    const committed = checks.commitOf(shardId(shard));
    return answer.then((response) => {
      const isRead = typeof response !== "string" && response.kind !== "error";
      if (isRead) checks.answeredRead(machine, shardId(shard), committed);
      return response;
    });
  }

  #patiently(answer: Promise<Answer>): Promise<Answer> {
    const { random, clock } = this.#options;
    const patienceMs = random.float() * (random.below(8) === 0 ? 20 : PATIENCE_MS_MAX);
    return Promise.race([answer, sleep(clock, patienceMs).then(() => "lost" as const)]);
  }

  #judge(action: Action, answer: Answer): Judged {
    if (answer === "lost") return { action, outcome: "unknown" };
    if (answer === "refused") return { action, outcome: "failed" };
    if (answer.kind === "error") {
      this.#noteError(action, answer.error, answer.message);
      return { action, outcome: ERRORS[answer.error].outcome === "unknown" ? "unknown" : "failed" };
    }
    const done = doneAction(action, answer);
    if (done !== undefined) return { action: done, outcome: "done" };
    this.failures.push(`a ${action.kind} was answered with a ${answer.kind}`);
    return { action, outcome: "unknown" };
  }

  #noteError(action: Action, error: ErrorName, message: string): void {
    // A node may forward an answer of a damaged node.
    const isExplained = this.#options.machines.some(
      ({ hasBadDisk, wasHarmed }) => hasBadDisk || (wasHarmed && message.includes(DAMAGE_ERROR)),
    );
    if (!UNEXPECTED.has(error) || isExplained) return;
    this.failures.push(`a ${action.kind} was answered with ${error}: ${message}`);
  }

  #record(client: number, key: string, { action, outcome }: Judged, invokedAt: number): void {
    const operation = { client, key, action, outcome, invokedAt, returnedAt: this.#instant() };
    this.history.push(operation);
    this.#options.observe(operation);
    const gone = this.#options.expiry.goneOf(operation);
    if (gone !== undefined) this.history.push(gone);
    if (outcome !== "done") return;
    if (action.kind === "get") this.#seen.set(key, action.result);
    if (action.kind === "put") this.#seen.set(key, action.value);
  }

  /** The time now, later than every time returned before. */
  #instant(): number {
    return this.#options.clock.nowMs() + ++this.#instants * 1e-6;
  }
}

type KeyRequest = Extract<ClientRequest, InKeyspace & { readonly stamp: unknown }> | Get;

interface Judged {
  readonly action: Action;
  readonly outcome: Operation["outcome"];
}

/**
 * The sessions of one client, by shard. The client has one write in flight, but earlier copies of it may
 * still be on their way.
 */
class ClientSessions {
  readonly #open = new Map<number, { readonly session: number; sequence: number }>();

  has(shard: ShardId): boolean {
    return this.#open.has(shard);
  }

  open(shard: ShardId, session: number): void {
    this.#open.set(shard, { session, sequence: 0 });
  }

  /** The stamp of the next write. All writes before it were answered. */
  next(shard: ShardId): SessionStamp {
    const state = this.#open.get(shard)!;
    state.sequence++;
    return { session: state.session, sequence: state.sequence, acknowledgedBelow: state.sequence };
  }

  forget(shard: ShardId): void {
    this.#open.delete(shard);
  }
}

/**
 * `part` is the key of a row to read. With `isConditional`, a compare-and-set that expects no value becomes a
 * put with `ifAbsent`.
 */
function requestOf(
  action: Action,
  key: string,
  stamp: SessionStamp,
  part: string,
  isConditional = false,
): KeyRequest {
  const name = utf8(nameOf(key, part));
  switch (action.kind) {
    case "get":
      return { kind: "get", key: name, consistency: "linearizable" };
    case "put":
      if (isRow(key)) {
        const value = utf8(action.value);
        const entries = ROW_PARTS.map((each) => ({ key: utf8(nameOf(key, each)), value }));
        return { kind: "batch", stamp, entries };
      }
      if (action.expiry !== undefined) {
        const isKept = action.expiry === "keep";
        return {
          kind: "putWith",
          stamp,
          key: name,
          value: utf8(action.value),
          condition: "always",
          expiry: isKept ? "keep" : "after",
          expiryMs: isKept ? 0 : action.expiry,
          answersOld: false,
        };
      }
      return { kind: "put", stamp, key: name, value: utf8(action.value), condition: "always" };
    case "delete":
      return { kind: "delete", stamp, key: name };
    case "increment":
      return { kind: "increment", stamp, key: name, delta: action.delta };
    case "cas": {
      const expected = action.expected === undefined ? undefined : utf8(action.expected);
      const value = action.value === undefined ? undefined : utf8(action.value);
      if (isConditional && expected === undefined && value !== undefined) {
        return { kind: "put", stamp, key: name, value, condition: "ifAbsent" };
      }
      return { kind: "compareAndSet", stamp, key: name, expected, value };
    }
  }
}

/** The action with its result, or `undefined` if the answer does not fit the action. */
function doneAction(action: Action, answer: ClientResponse): Action | undefined {
  switch (action.kind) {
    case "get":
      if (answer.kind !== "value") return undefined;
      return { kind: "get", result: answer.value === undefined ? undefined : fromUtf8(answer.value) };
    case "increment":
      return answer.kind === "integer" ? { ...action, result: answer.value } : undefined;
    case "put":
      return answer.kind === "boolean" && answer.value ? action : undefined;
    default:
      return answer.kind === "boolean" ? { ...action, result: answer.value } : undefined;
  }
}

function sleep(clock: VirtualClock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.timer(delayMs, resolve));
}
