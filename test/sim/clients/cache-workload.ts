/**
 * Clients that keep an evicting keyspace full. Each key is written once. A key may be missing after its write
 * was acknowledged only if the log has evicted it, and the log may evict keys of no other keyspace.
 */
import { type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { AppliedLogs } from "../checks/applied-logs.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface CacheOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  /** The number of initial groups. */
  readonly groups: number;
  readonly fail: (problem: string) => void;
}

const NAME = "cache";
const BYTES_PER_SHARD = 2048;
/** A few dozen keys fill the cache, because a run with slow disks writes no more. */
const VALUE_BYTES = 500;
const CLIENTS = 6;
const PAUSE_MS_MAX = 30;
const PATIENCE_MS = 2000;

export class CacheWorkload {
  readonly logs: AppliedLogs;
  readonly #options: CacheOptions;
  readonly #evicted = new Set<string>();
  readonly #written: string[] = [];
  #keyspace: KeyspaceId | undefined;
  #isLimited = false;
  #isStopped = false;
  #running = 0;
  #serial = 0;

  constructor(options: CacheOptions) {
    this.#options = options;
    this.logs = new AppliedLogs(options.shards, options.groups, (command) => this.#logged(command));
  }

  get evictions(): number {
    return this.#evicted.size;
  }

  get isDone(): boolean {
    return this.#running === 0;
  }

  start(): void {
    this.#run(this.#begin());
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Whether the acknowledged keys that the log has not evicted fit into the limit. */
  get fits(): boolean {
    const kept = this.#written.filter((key) => !this.#evicted.has(key));
    const bytes = kept.reduce((sum, key) => sum + key.length + VALUE_BYTES, 0);
    return !this.#isLimited || bytes <= BYTES_PER_SHARD * this.#options.shards;
  }

  /** Reads the keys that should still exist. */
  readAll(): void {
    for (const key of this.#written) if (!this.#evicted.has(key)) this.#run(this.#read(key));
  }

  #run(work: Promise<unknown>): void {
    this.#running++;
    void work.then(() => this.#running--);
  }

  async #begin(): Promise<void> {
    const { random, shards } = this.#options;
    const token = random.below(2 ** 32);
    const created = await this.#until({
      kind: "createKeyspace",
      name: NAME,
      mode: "raft",
      token,
      forwarded: false,
    });
    if (created?.kind !== "integer") return;
    const id = keyspaceId(Number(created.value));
    this.#keyspace = id;
    // The clients begin before the limit, so that the first count meets their writes.
    for (let i = 0; i < CLIENTS; i++) this.#run(this.#use());
    await this.#pause(200);
    const bytes = BYTES_PER_SHARD * shards;
    const limit = { kind: "limitKeyspace", id, bytes, whenFull: "evict", forwarded: false } as const;
    this.#isLimited = (await this.#until(limit)) !== undefined;
  }

  async #use(): Promise<void> {
    const { random } = this.#options;
    while (!this.#isStopped) {
      const key = `c${this.#serial++}`;
      const value = utf8(key.padEnd(VALUE_BYTES));
      const put = { kind: "put", stamp: NO_SESSION, key: utf8(key), value, condition: "always" } as const;
      if (await this.#ask({ ...put, keyspace: this.#keyspace })) this.#written.push(key);
      const recent = this.#written.at(-1 - random.below(30));
      if (recent !== undefined) await this.#read(recent);
      await this.#pause(PAUSE_MS_MAX);
    }
  }

  async #read(key: string): Promise<void> {
    const wasEvicted = this.#evicted.has(key);
    const get = { kind: "get", key: utf8(key), consistency: "linearizable" } as const;
    const answer = await this.#ask({ ...get, keyspace: this.#keyspace });
    if (answer?.kind !== "value") return;
    // A leader that answers its own client sends nothing first.
    for (const machine of this.#options.machines) this.logs.observe(machine);
    if (answer.value === undefined && !this.#evicted.has(key))
      this.#options.fail(`the key ${key} of the cache has vanished without a logged eviction`);
    if (answer.value !== undefined && wasEvicted) this.#options.fail(`the evicted key ${key} has returned`);
  }

  #logged(command: LogCommand): void {
    for (const mutation of command.kind === "effects" ? command.mutations : []) {
      if (mutation.kind !== "delete" || mutation.event !== "evicted") continue;
      const key = fromUtf8(mutation.key);
      if (mutation.keyspace === this.#keyspace && this.#keyspace !== undefined) this.#evicted.add(key);
      else
        this.#options.fail(`${key} was evicted from keyspace ${mutation.keyspace ?? 0}, which has no limit`);
    }
  }

  async #until(request: ClientRequest): Promise<ClientResponse | undefined> {
    while (!this.#isStopped) {
      const answer = await this.#ask(request);
      if (answer !== undefined) return answer;
      await this.#pause(10 * PAUSE_MS_MAX);
    }
    return undefined;
  }

  /** `undefined`: the request has failed, or has no response yet. */
  async #ask(request: ClientRequest): Promise<ClientResponse | undefined> {
    const { clock, machines, random } = this.#options;
    const late = new Promise<"lost">((resolve) => clock.timer(PATIENCE_MS, () => resolve("lost")));
    const answer = await Promise.race([
      machines[random.below(machines.length)]!.execute(request, "forward"),
      late,
    ]);
    return typeof answer === "string" || answer.kind === "error" ? undefined : answer;
  }

  #pause(longestMs: number): Promise<void> {
    const { clock, random } = this.#options;
    return new Promise((resolve) => clock.timer(random.float() * longestMs, resolve));
  }
}
