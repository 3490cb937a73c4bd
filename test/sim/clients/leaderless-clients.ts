/**
 * Clients of leaderless keyspaces, beside those of the others. They ask for a majority of the replicas, so
 * that their histories must keep what `checks/quorum-history.ts` checks. Other keys expire, or are written on
 * single replicas: those only have to be the same on all replicas in the end.
 */
import { ERRORS } from "../../../protocol/errors.ts";
import { type KeyspaceId, keyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import {
  ANY_DEADLINE,
  type ClientRequest,
  type ClientResponse,
  NO_SESSION,
  type QuorumLevel,
  type QuorumSettings,
  type QuorumWrite,
} from "../../../protocol/messages.ts";
import { timestampAt } from "../../../src/leaderless/core/version.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { Action } from "../../support/history.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import {
  type CounterRead,
  faultOfCounter,
  faultOfRegister,
  faultOfSiblings,
  type Increment,
  type RegisterRead,
  type RegisterWrite,
  type SiblingRead,
  type SiblingWrite,
} from "../checks/quorum-history.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";
import type { LibraryClient } from "./library-client.ts";

export interface LeaderlessClientsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  /** A client with its own connections, which uses `keyspace`. */
  readonly libraryClient: (keyspace: string) => LibraryClient;
  readonly fail: (problem: string) => void;
  /** Called with each finished operation, for the trace. */
  readonly observe: (operation: string) => void;
}

const KINDS = ["lww", "siblings", "counter"] as const;
type Kind = QuorumSettings["conflicts"];

const REGISTERS = ["r0", "r1", "r2", "r3"];
/** Keys that expire, and are written with any consistency. */
const LOOSE = ["x0", "x1", "x2"];
const COUNTERS = ["c0", "c1"];
const SIBLINGS = ["s0", "s1"];

/** Every so many writes, one has a key of its own. */
const ONCE_EVERY = 4;
/** Half of those keys are deleted after this long, and never written again. */
const DELETE_AFTER_MS = 2_000;
/** How far ahead the clock of a client may be after it has given up an attempt. */
const CLOCK_AHEAD_MS = 1_000;

const PAUSE_MS_MAX = 60;
const RETRY_MS_MAX = 300;
const PATIENCE_MS_MAX = 3_000;
const TTL_MS_MAX = 1_500;
const SCAN_LIMIT = 100;

/** What is known of an operation when it ends. `undefined` for an answer that says nothing of it. */
interface Outcome {
  readonly startedAt: number;
  /** Infinite for an unknown outcome. */
  readonly endedAt: number;
  readonly response: ClientResponse | undefined;
  /** The operation certainly did nothing. */
  readonly hasFailed: boolean;
}

export class LeaderlessClients {
  readonly #options: LeaderlessClientsOptions;
  readonly #keyspaces = new Map<Kind, KeyspaceId>();
  readonly #registers = new Map<string, { writes: RegisterWrite[]; reads: RegisterRead[] }>();
  readonly #counters = new Map<string, { increments: Increment[]; reads: CounterRead[] }>();
  readonly #siblings = new Map<string, { writes: SiblingWrite[]; reads: SiblingRead[] }>();
  /** Keys to delete, the earliest first. */
  readonly #deletions: { readonly key: string; readonly dueMs: number }[] = [];
  #isStopped = false;
  #running = 0;
  #serial = 0;
  #instants = 0;

  constructor(options: LeaderlessClientsOptions) {
    this.#options = options;
    for (const key of REGISTERS) this.#registers.set(key, { writes: [], reads: [] });
    for (const key of COUNTERS) this.#counters.set(key, { increments: [], reads: [] });
    for (const key of SIBLINGS) this.#siblings.set(key, { writes: [], reads: [] });
  }

  start(count: number): void {
    this.#run(this.#begin(count));
  }

  stop(): void {
    this.#isStopped = true;
  }

  get isDone(): boolean {
    return this.#running === 0;
  }

  /** The leaderless keyspaces that exist. */
  get keyspaces(): readonly KeyspaceId[] {
    return [...this.#keyspaces.values()];
  }

  get registerKeyspace(): KeyspaceId | undefined {
    return this.#keyspaces.get("lww");
  }

  /** Whether the clients let the key expire. Each replica judges that by its own clock. */
  mayExpire(key: Uint8Array): boolean {
    return LOOSE.includes(fromUtf8(key));
  }

  /** Resolves when `machine` has taken a write at a majority and read it, in each shard. */
  async serve(machine: SimulatedMachine, shard: ShardId): Promise<void> {
    const keyspace = this.#keyspaces.get("lww");
    if (keyspace === undefined) return;
    const scan = { ...SCAN, consistency: "quorum", shard, keyspace } as const;
    const put = { ...PUT, key: utf8(LOOSE[0]!), value: utf8("served"), keyspace } as const;
    for (const request of [put, scan]) {
      for (;;) {
        const answer = await machine.execute(request, "forward");
        if (typeof answer !== "string" && answer.kind !== "error") break;
        await this.#pause(40);
      }
    }
  }

  /** Reads all keys once more, through any of `machines`. */
  async readInTheEnd(machines: readonly SimulatedMachine[]): Promise<void> {
    const pick = () => machines[this.#options.random.below(machines.length)]!;
    const keys = [...this.#registers.keys(), ...this.#counters.keys(), ...this.#siblings.keys()];
    await Promise.all(
      keys.map(async (key) => {
        while (!(await this.#read(key, pick()))) await this.#pause(100);
      }),
    );
  }

  /** What the clients saw and no fault explains. */
  get faults(): readonly string[] {
    const faults = [
      ...[...this.#registers].map(([key, { reads, writes }]) => [key, faultOfRegister(writes, reads)]),
      ...[...this.#counters].map(([key, { increments, reads }]) => [key, faultOfCounter(increments, reads)]),
      ...[...this.#siblings].map(([key, { reads, writes }]) => [key, faultOfSiblings(writes, reads)]),
    ];
    return faults.flatMap(([key, fault]) => (fault === undefined ? [] : [`leaderless key ${key}: ${fault}`]));
  }

  #run(work: Promise<void>): void {
    this.#running++;
    work.then(() => this.#running--);
  }

  async #begin(count: number): Promise<void> {
    for (const kind of KINDS) await this.#create(kind);
    if (this.#isStopped) return;
    this.#run(this.#loopOfLibrary(this.#options.libraryClient("lww"), REGISTERS));
    this.#run(this.#loopOfLibrary(this.#options.libraryClient("counter"), COUNTERS));
    for (let number = 0; number < count; number++) this.#run(this.#loop());
  }

  async #create(conflicts: Kind): Promise<void> {
    const { random } = this.#options;
    const quorum = { read: "quorum", write: "quorum", conflicts } as const;
    const request = {
      kind: "createKeyspace",
      name: conflicts,
      mode: "quorum",
      quorum,
      token: random.below(2 ** 32),
      forwarded: false,
    } as const;
    while (!this.#isStopped) {
      const { response } = await this.#ask(request, this.#anyMachine());
      if (response?.kind === "integer") {
        this.#keyspaces.set(conflicts, keyspaceId(Number(response.value)));
        return;
      }
      await this.#pause(RETRY_MS_MAX);
    }
  }

  async #loop(): Promise<void> {
    const { random } = this.#options;
    while (!this.#isStopped) {
      const dice = random.below(20);
      const pick = (keys: readonly string[]) => keys[random.below(keys.length)]!;
      if (dice === 0) await this.#overwriteDeadline();
      else if (dice < 10) await this.#useRegister(pick(REGISTERS));
      else if (dice < 13) await this.#useCounter(pick(COUNTERS));
      else if (dice < 16) await this.#useSiblings(pick(SIBLINGS));
      else if (dice < 19) await this.#useLoosely(pick(LOOSE));
      else await this.#scan();
      if (this.#serial % ONCE_EVERY === 0) await this.#writeOnce();
      await this.#deleteDueKey();
      await this.#pause(PAUSE_MS_MAX);
    }
  }

  /** The client library sends a write again until it has an answer, unless it is an increment. */
  async #loopOfLibrary(client: LibraryClient, keys: readonly string[]): Promise<void> {
    const { observe, random } = this.#options;
    while (!this.#isStopped) {
      const key = keys[random.below(keys.length)]!;
      const action = this.#chooseForLibrary(key);
      const startedAt = this.#instant();
      const result = await client.act(key, action);
      const endedAt = result.outcome === "unknown" ? Number.POSITIVE_INFINITY : this.#instant();
      const done = result.action;
      observe(`${key} ${done.kind} ${result.outcome}`);
      if (done.kind === "get") {
        if (result.outcome === "done") this.#keepRead(key, done.result, startedAt, endedAt);
      } else if (result.outcome !== "failed") {
        if (done.kind === "increment") {
          this.#counters.get(key)!.increments.push({ delta: done.delta, startedAt, endedAt });
        } else {
          const value = done.kind === "put" ? done.value : undefined;
          this.#registers.get(key)!.writes.push({ value, startedAt, endedAt, mayRepeat: true });
        }
      }
      await this.#pause(PAUSE_MS_MAX);
    }
    client.close();
  }

  #chooseForLibrary(key: string): Action {
    const dice = this.#options.random.below(8);
    if (dice < 3) return { kind: "get" };
    if (this.#counters.has(key)) return { kind: "increment", delta: BigInt(1 + dice) };
    return dice === 3 ? { kind: "delete" } : { kind: "put", value: this.#newValue() };
  }

  #keepRead(key: string, value: string | undefined, startedAt: number, endedAt: number): void {
    const counter = this.#counters.get(key);
    if (counter !== undefined) counter.reads.push({ value: BigInt(value ?? 0), startedAt, endedAt });
    else this.#registers.get(key)!.reads.push({ value, startedAt, endedAt });
  }

  async #useRegister(key: string): Promise<void> {
    const dice = this.#options.random.below(20);
    if (dice < 8) await this.#read(key, this.#anyMachine());
    else if (dice < 13) await this.#write(key, [this.#newValue()]);
    else if (dice < 15) await this.#write(key, [undefined]);
    else {
      const isPipeline = dice < 18;
      if (!isPipeline) await this.#expireAhead(key);
      await this.#write(key, isPipeline ? [this.#newValue(), this.#newValue()] : [this.#newValue()]);
      await this.#read(key, this.#anyMachine());
    }
  }

  /** Sends writes of a register to one node as a pipeline. `undefined` stands for a deletion. */
  async #write(key: string, values: readonly (string | undefined)[]): Promise<void> {
    const machine = this.#anyMachine();
    const target = { stamp: NO_SESSION, key: utf8(key), keyspace: this.#keyspaces.get("lww")! };
    const requestOf = (value: string | undefined): ClientRequest =>
      value === undefined ? { ...target, kind: "delete" } : { ...PUT, ...target, value: utf8(value) };
    const outcomes = await Promise.all(values.map((value) => this.#ask(requestOf(value), machine)));
    let follows: RegisterWrite | undefined;
    for (const [at, { endedAt, hasFailed, response, startedAt }] of outcomes.entries()) {
      const write: RegisterWrite = { value: values[at], startedAt, endedAt, follows };
      if (!hasFailed) this.#registers.get(key)!.writes.push(write);
      if (response !== undefined) follows = write;
    }
  }

  /** Deletes a register by a deadline in the past. */
  async #expireAhead(key: string): Promise<void> {
    const request = this.#deadlineAhead(key, 1);
    const { endedAt, hasFailed, response, startedAt } = await this.#ask(request, this.#anyMachine());
    if (response?.kind === "boolean" && !response.value) this.#keepRead(key, undefined, startedAt, endedAt);
    else if (!hasFailed) this.#registers.get(key)!.writes.push({ value: undefined, startedAt, endedAt });
  }

  /** A put must remove the deadline that was acknowledged before it. No other client uses the key. */
  async #overwriteDeadline(): Promise<void> {
    const key = `ttl${this.#serial++}`;
    const target = { key: utf8(key), keyspace: this.#keyspaces.get("lww")! };
    const requests: readonly ClientRequest[] = [
      { ...PUT, ...target, value: utf8("old") },
      this.#deadlineAhead(key, Date.UTC(2100, 0)),
      { ...PUT, ...target, value: utf8("new") },
      { ...target, kind: "ttl", form: "at", consistency: "quorum" },
    ];
    for (const request of requests) {
      const { response } = await this.#ask(request, this.#anyMachine());
      if (response === undefined) return;
      if (response.kind === "integer" && response.value !== -1n) {
        this.#options.fail(
          `leaderless key ${key} has the deadline ${response.value} after a put without one`,
        );
      }
    }
  }

  /** Sets a deadline with a timestamp that is ahead of the other nodes' clocks. */
  #deadlineAhead(key: string, expiryMs: number): ClientRequest {
    const request: ClientRequest = {
      kind: "expire",
      stamp: NO_SESSION,
      key: utf8(key),
      expiry: "at",
      expiryMs,
      condition: ANY_DEADLINE,
      answersOld: false,
      keyspace: this.#keyspaces.get("lww")!,
    };
    request.clock = timestampAt(this.#options.clock.wallMs() + CLOCK_AHEAD_MS);
    return request;
  }

  #newValue(): string {
    return `v${this.#serial++}`;
  }

  async #useCounter(key: string): Promise<void> {
    const { random } = this.#options;
    if (random.below(3) === 0) {
      await this.#read(key, this.#anyMachine());
      return;
    }
    const delta = BigInt(1 + random.below(3));
    const keyspace = this.#keyspaces.get("counter")!;
    // An increment at `one` does not read first, and later reads need not see it.
    const quorum: QuorumWrite | undefined = delta === 1n ? { level: "one", context: undefined } : undefined;
    const request = {
      kind: "increment",
      stamp: NO_SESSION,
      key: utf8(key),
      delta,
      keyspace,
      quorum,
    } as const;
    const { endedAt, hasFailed, startedAt } = await this.#ask(request, this.#anyMachine());
    const visibleAt = quorum === undefined ? endedAt : Number.POSITIVE_INFINITY;
    if (!hasFailed) this.#counters.get(key)!.increments.push({ delta, startedAt, endedAt: visibleAt });
  }

  /** Reads the values, and most of the time replaces them. */
  async #useSiblings(key: string): Promise<void> {
    const found = await this.#readSiblings(key, this.#anyMachine());
    const { random } = this.#options;
    const dice = random.below(4);
    if (dice === 0 || (dice < 3 && found === undefined)) return;
    const [replaces, context] = dice < 3 ? [found!.values, found!.context] : [[], undefined];
    const value = this.#newValue();
    const quorum: QuorumWrite = { level: undefined, context };
    const keyspace = this.#keyspaces.get("siblings")!;
    const request = { ...PUT, key: utf8(key), value: utf8(value), keyspace, quorum };
    const { endedAt, hasFailed, startedAt } = await this.#ask(request, this.#anyMachine());
    if (!hasFailed) this.#siblings.get(key)!.writes.push({ value, replaces, startedAt, endedAt });
  }

  /** No later write can bring this key to a replica that has missed it. */
  async #writeOnce(): Promise<void> {
    const { clock, random } = this.#options;
    const key = `once${this.#serial}`;
    this.#registers.set(key, { writes: [], reads: [] });
    await this.#write(key, [this.#newValue()]);
    if (random.below(2) === 0) this.#deletions.push({ key, dueMs: clock.nowMs() + DELETE_AFTER_MS });
  }

  async #deleteDueKey(): Promise<void> {
    const [first] = this.#deletions;
    if (first === undefined || first.dueMs > this.#options.clock.nowMs()) return;
    this.#deletions.shift();
    await this.#write(first.key, [undefined]);
  }

  async #useLoosely(key: string): Promise<void> {
    const { random } = this.#options;
    const level = (["one", "quorum", "all"] as const)[random.below(3)]!;
    const quorum: { readonly level: QuorumLevel; readonly context: undefined } = {
      level,
      context: undefined,
    };
    const target = { stamp: NO_SESSION, key: utf8(key), keyspace: this.#keyspaces.get("lww")!, quorum };
    const expiryMs = 1 + random.below(TTL_MS_MAX);
    const value = utf8(this.#newValue());
    const requests: readonly ClientRequest[] = [
      { ...target, kind: "put", value, condition: "always" },
      {
        ...target,
        kind: "putWith",
        value,
        condition: "always",
        expiry: "after",
        expiryMs,
        answersOld: false,
      },
      { ...target, kind: "expire", expiry: "after", expiryMs, condition: ANY_DEADLINE, answersOld: false },
      { ...target, kind: "delete" },
    ];
    await this.#ask(requests[random.below(requests.length)]!, this.#anyMachine());
  }

  async #scan(): Promise<void> {
    const { random, shards } = this.#options;
    const shard = random.below(2) === 0 ? undefined : shardId(random.below(shards));
    const keyspace = this.#keyspaces.get("lww")!;
    const request = { ...SCAN, consistency: "quorum", shard, keyspace } as const;
    const { endedAt, response, startedAt } = await this.#ask(request, this.#anyMachine());
    if (response?.kind !== "entries" || shard !== undefined) return;
    const found = new Map(response.entries.map(({ key, value }) => [fromUtf8(key), fromUtf8(value)]));
    const last = [...found.keys()].at(-1) ?? "";
    for (const [key, { reads }] of this.#registers) {
      // In a long run there are more keys than a page has room for.
      if (response.more && key > last) continue;
      reads.push({ value: found.get(key), startedAt, endedAt });
    }
  }

  /** Reads a key through `machine` and keeps the result. Resolves to whether it was answered. */
  async #read(key: string, machine: SimulatedMachine): Promise<boolean> {
    const kind: Kind = this.#registers.has(key) ? "lww" : this.#counters.has(key) ? "counter" : "siblings";
    if (kind === "siblings") return (await this.#readSiblings(key, machine)) !== undefined;
    const keyspace = this.#keyspaces.get(kind);
    if (keyspace === undefined) return true;
    const request = { kind: "get", key: utf8(key), consistency: "quorum", keyspace } as const;
    const { endedAt, response, startedAt } = await this.#ask(request, machine);
    if (response?.kind !== "value") return false;
    const value = response.value === undefined ? undefined : fromUtf8(response.value);
    this.#keepRead(key, value, startedAt, endedAt);
    return true;
  }

  async #readSiblings(
    key: string,
    machine: SimulatedMachine,
  ): Promise<{ readonly values: readonly string[]; readonly context: Uint8Array } | undefined> {
    const keyspace = this.#keyspaces.get("siblings");
    if (keyspace === undefined) return { values: [], context: new Uint8Array(0) };
    const request = { kind: "get", key: utf8(key), consistency: "quorum", keyspace } as const;
    const { endedAt, response, startedAt } = await this.#ask(request, machine);
    if (response?.kind !== "siblings") return undefined;
    const [values, context] = [response.values.map(fromUtf8), response.context.slice()];
    this.#siblings.get(key)!.reads.push({ values, startedAt, endedAt });
    return { values, context };
  }

  async #ask(request: ClientRequest, machine: SimulatedMachine): Promise<Outcome> {
    const { observe } = this.#options;
    const startedAt = this.#instant();
    const answer = await this.#patiently(machine.execute(request, "forward"));
    const outcome = this.#judge(request, answer);
    const isUnknown = !outcome.hasFailed && outcome.response === undefined;
    observe(`${request.kind} ${isUnknown ? "unknown" : outcome.hasFailed ? "failed" : "done"}`);
    return { ...outcome, startedAt, endedAt: isUnknown ? Number.POSITIVE_INFINITY : this.#instant() };
  }

  #judge(request: ClientRequest, answer: Answer): Pick<Outcome, "hasFailed" | "response"> {
    if (answer === "lost") return { response: undefined, hasFailed: false };
    if (answer === "refused") return { response: undefined, hasFailed: true };
    if (answer.kind !== "error") return { response: answer, hasFailed: false };
    const isExplained = this.#options.machines.some(({ hasBadDisk }) => hasBadDisk);
    const { code: _, ...facts } = ERRORS[answer.error];
    if (!facts.retryable && !isExplained && request.kind !== "createKeyspace") {
      this.#options.fail(
        `a ${request.kind} of a leaderless keyspace failed: ${answer.error}, ${answer.message}`,
      );
    }
    return { response: undefined, hasFailed: facts.outcome !== "unknown" };
  }

  #patiently(answer: Promise<Answer>): Promise<Answer> {
    const { random } = this.#options;
    const patienceMs = random.below(8) === 0 ? 20 : PATIENCE_MS_MAX;
    return Promise.race([answer, this.#pause(patienceMs).then(() => "lost" as const)]);
  }

  #anyMachine(): SimulatedMachine {
    const { machines, random } = this.#options;
    return machines[random.below(machines.length)]!;
  }

  #pause(longestMs: number): Promise<void> {
    const { clock, random } = this.#options;
    return new Promise((resolve) => clock.timer(random.float() * longestMs, resolve));
  }

  /** The time now, later than every time returned before. */
  #instant(): number {
    return this.#options.clock.nowMs() + ++this.#instants * 1e-6;
  }
}

const PUT = { kind: "put", stamp: NO_SESSION, condition: "always" } as const;
const SCAN = {
  kind: "scan",
  start: new Uint8Array(0),
  end: undefined,
  limit: SCAN_LIMIT,
  keysOnly: false,
} as const;
