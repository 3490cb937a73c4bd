/**
 * Reports the expiry of keys from before feature level 3 while a client subscribes to it. They are not in the
 * expiry index, so nothing else notices: reads ignore them, and the engine drops them later.
 *
 * Periodic scans of the shards that this node leads find the keys that expire soon, and committed effects
 * update the result. So memory use depends on how many keys expire within about a minute, not on the number
 * of keys.
 */

import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import type { Clock } from "../../env/env.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import type { Engine } from "../../storage/engine.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import type { EngineKeys } from "../state/engine-keys.ts";
import { partsOf } from "../state/engine-keys.ts";

export interface ExpiringKeysDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  /** The time that a new entry of a log would get. */
  readonly logTimeMs: () => number;
  readonly engine: Pick<Engine, "iterate">;
  readonly keys: EngineKeys;
  /** The shards that this node leads. */
  readonly led: () => Iterable<ShardId>;
  /** Whether a client has subscribed. */
  readonly isWanted: () => boolean;
  readonly expired: (keyspace: KeyspaceId | undefined, key: Uint8Array) => void;
}

const LOOK_EVERY_MS = 100;
/** Keys that a pass reads before others are served. */
const KEYS_PER_SLICE = 2_000;
/** A pass finds the keys that expire within this time. */
const AHEAD_MS = 60_000;
/** In a large store a pass takes long. Then it looks ahead for this many times as long. */
const PASSES_AHEAD = 20;

export class ExpiringKeys {
  readonly #deps: ExpiringKeysDependencies;
  readonly #shards = new Map<ShardId, ExpiringShard>();
  #isRunning = false;

  constructor(deps: ExpiringKeysDependencies) {
    this.#deps = deps;
  }

  /** To be called when a client has subscribed. */
  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#look();
  }

  /** `isOld`: the mutation gives its key no revision. */
  committed(mutation: Mutation, isOld: boolean): void {
    const { keys } = this.#deps;
    const { shard, keyspace } = mutation;
    const expiring = this.#shards.get(shard);
    if (mutation.kind === "clear") expiring?.cleared(keys.keyspaceSpan(shard, keyspace)[0]);
    else if (isKeyMutation(mutation) && mutation.kind !== "notify") {
      const deadline = isOld && "deadline" in mutation ? mutation.deadline : 0;
      expiring?.changed(keys.of(shard, keyspace, mutation.key), deadline);
    }
  }

  #look(): void {
    const { clock, isWanted, led } = this.#deps;
    if (!isWanted()) {
      this.#shards.clear();
      this.#isRunning = false;
      return;
    }
    const shards = new Set(led());
    for (const shard of this.#shards.keys()) if (!shards.has(shard)) this.#shards.delete(shard);
    for (const shard of shards) {
      let expiring = this.#shards.get(shard);
      if (expiring === undefined) {
        expiring = new ExpiringShard(shard, this.#deps);
        this.#shards.set(shard, expiring);
      }
      expiring.look();
    }
    clock.timer(LOOK_EVERY_MS, () => this.#look());
  }
}

interface Deadline {
  readonly name: string;
  readonly atMs: number;
}

class ExpiringShard {
  readonly #shard: ShardId;
  readonly #deps: ExpiringKeysDependencies;
  /** By engine key: when a key expires, if that is before `#untilMs`. */
  readonly #deadlines = new Map<string, number>();
  /** Also has deadlines that have changed since. */
  readonly #next = new Heap<Deadline>((a, b) => a.atMs - b.atMs);
  /** All keys that expire before are known, once the pass has ended. */
  #untilMs = 0;
  /** The key after which the pass continues; `undefined`: it has ended. */
  #position: Uint8Array | undefined;
  #startedMs = 0;
  #passMs = 0;

  constructor(shard: ShardId, deps: ExpiringKeysDependencies) {
    this.#shard = shard;
    this.#deps = deps;
  }

  changed(engineKey: Uint8Array, deadline: number): void {
    const name = nameOfBytes(engineKey);
    if (deadline === 0 || deadline >= this.#untilMs) this.#deadlines.delete(name);
    else if (this.#deadlines.get(name) !== deadline) {
      this.#deadlines.set(name, deadline);
      this.#next.add({ name, atMs: deadline });
    }
  }

  cleared(prefix: Uint8Array): void {
    const start = nameOfBytes(prefix);
    for (const name of this.#deadlines.keys()) if (name.startsWith(start)) this.#deadlines.delete(name);
  }

  look(): void {
    const { expired, logTimeMs } = this.#deps;
    const nowMs = logTimeMs();
    unlessDamaged(() => this.#find(nowMs));
    for (let next = this.#next.top; next !== undefined && next.atMs <= nowMs; next = this.#next.top) {
      this.#next.takeTop();
      if (this.#deadlines.get(next.name) !== next.atMs) continue;
      this.#deadlines.delete(next.name);
      const { keyspace, key } = partsOf(bytesOfName(next.name));
      expired(keyspace, key);
    }
  }

  /** Continues the pass, or begins the next one. */
  #find(nowMs: number): void {
    const { clock, engine, keys } = this.#deps;
    const [gte, lt] = keys.span(this.#shard, keys.bank(this.#shard));
    if (this.#position === undefined) {
      const aheadMs = Math.max(AHEAD_MS, PASSES_AHEAD * this.#passMs);
      if (this.#untilMs - nowMs > aheadMs / 2) return;
      this.#untilMs = nowMs + aheadMs;
      this.#startedMs = clock.nowMs();
      this.#position = gte;
    }
    using found = engine.iterate({
      gt: this.#position,
      lt,
      limit: KEYS_PER_SLICE,
      keysOnly: true,
      now: nowMs,
    });
    let count = 0;
    let last: Uint8Array | undefined;
    while (found.next()) {
      count++;
      if (count === KEYS_PER_SLICE) last = new Uint8Array(found.key);
      if (found.expiresAt !== 0 && found.revision === 0) this.changed(found.key, found.expiresAt);
    }
    this.#position = last;
    if (last === undefined) this.#passMs = clock.nowMs() - this.#startedMs;
  }
}
