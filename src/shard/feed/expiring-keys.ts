/**
 * Notices that keys expire, while a client wants to know it. Without one nothing does: reads ignore expired keys, and the engine drops them
 * some time later.
 *
 * A pass over all keys of the shards that this node leads finds those that expire soon, and another pass follows in time. Meanwhile the
 * leader tells of every change. So the memory for it depends on how many keys expire within a minute or so, not on how many there are.
 */
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { Clock } from "../../env/env.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import type { Engine } from "../../storage/engine.ts";
import { type EngineKeys, partsOf, shardIn } from "../state/engine-keys.ts";

export interface ExpiringKeysParts {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  /** The time that a new entry of a log would get. */
  readonly logTimeMs: () => number;
  readonly engine: Pick<Engine, "iterate">;
  readonly keys: EngineKeys;
  /** The shards that this node leads. */
  readonly led: () => Iterable<ShardId>;
  /** Whether a client wants to know. */
  readonly isWanted: () => boolean;
  readonly expired: (keyspace: KeyspaceId | undefined, key: Uint8Array) => void;
}

const LOOK_EVERY_MS = 100;
/** Keys that a pass reads before others are served. */
const KEYS_PER_STEP = 2_000;
/** A pass finds the keys that expire within this time. */
const AHEAD_MS = 60_000;
/** In a large store a pass takes long. Then it looks ahead for this many times as long. */
const PASSES_AHEAD = 20;

export class ExpiringKeys {
  readonly #parts: ExpiringKeysParts;
  readonly #shards = new Map<ShardId, ExpiringShard>();
  #isRunning = false;

  constructor(parts: ExpiringKeysParts) {
    this.#parts = parts;
  }

  /** To be called when a client wants to know. */
  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#look();
  }

  /** The leader of a shard has changed the key at `place`. `deadline`: 0 for none. */
  changed(place: Uint8Array, deadline: number): void {
    this.#shards.get(shardIn(place))?.changed(place, deadline);
  }

  #look(): void {
    const { clock, isWanted, led } = this.#parts;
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
        expiring = new ExpiringShard(shard, this.#parts);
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
  readonly #parts: ExpiringKeysParts;
  /** By the name of its place: when a key expires, if that is before `#untilMs`. */
  readonly #deadlines = new Map<string, number>();
  /** Also has deadlines that have changed since. */
  readonly #next = new Heap<Deadline>((a, b) => a.atMs - b.atMs);
  /** All keys that expire before are known, once the pass has ended. */
  #untilMs = 0;
  /** The key behind which the pass goes on; `undefined`: it has ended. */
  #position: Uint8Array | undefined;
  #startedMs = 0;
  #passMs = 0;

  constructor(shard: ShardId, parts: ExpiringKeysParts) {
    this.#shard = shard;
    this.#parts = parts;
  }

  changed(place: Uint8Array, deadline: number): void {
    const name = nameOfBytes(place);
    if (deadline === 0 || deadline >= this.#untilMs) this.#deadlines.delete(name);
    else if (this.#deadlines.get(name) !== deadline) {
      this.#deadlines.set(name, deadline);
      this.#next.add({ name, atMs: deadline });
    }
  }

  look(): void {
    const { expired, logTimeMs } = this.#parts;
    const nowMs = logTimeMs();
    this.#find(nowMs);
    for (let next = this.#next.top; next !== undefined && next.atMs <= nowMs; next = this.#next.top) {
      this.#next.takeTop();
      if (this.#deadlines.get(next.name) !== next.atMs) continue;
      this.#deadlines.delete(next.name);
      const { keyspace, key } = partsOf(bytesOfName(next.name));
      expired(keyspace, key);
    }
  }

  /** Goes on with the pass, or begins the next one. */
  #find(nowMs: number): void {
    const { clock, engine, keys } = this.#parts;
    const [gte, lt] = keys.span(this.#shard, keys.half(this.#shard));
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
      limit: KEYS_PER_STEP,
      keysOnly: true,
      now: nowMs,
    });
    let count = 0;
    let last: Uint8Array | undefined;
    while (found.next()) {
      count++;
      if (count === KEYS_PER_STEP) last = new Uint8Array(found.key);
      if (found.expiresAt !== 0) this.changed(found.key, found.expiresAt);
    }
    this.#position = last;
    if (last === undefined) this.#passMs = clock.nowMs() - this.#startedMs;
  }
}
