/**
 * Hinted handoff (Dynamo §4.6): which replicas may lack which keys, because they could not be reached or did
 * not answer a write. A hint names the key alone, since this node has the record: what it sends is the record
 * as it is then, so a late hint never brings back an old value. Hints are durable, and written with the
 * record.
 *
 * Hints end when they are too old, or too many: then the next repair finds what is missing.
 */

import type { LogIndex, NodeId } from "../../protocol/ids.ts";
import type { Timer } from "../env/env.ts";
import { nameOfBytes } from "../lib/bytes.ts";
import type { Engine } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { ALL_HINTS, hintKey, hintPrefix, readHint } from "./keys.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { ReplicaFrames } from "./replica-frames.ts";
import type { Place } from "./replica-messages.ts";

/** How many records a node may have on the way by hints. */
const IN_FLIGHT_MAX = 256;
/** While more bytes wait for the link, hints go one at a time. Clients' writes would wait behind them. */
const QUEUED_BYTES_MAX = 1024 * 1024;
/** Hints that are older are dropped. */
export const HINT_AGE_MS_MAX = 3 * 3_600_000;

/** Hints beyond these are not counted for the status: that should take a few milliseconds. */
const COUNTED_MAX = 10_000;

interface Delivery {
  readonly node: NodeId;
  readonly hint: Uint8Array;
  /** The hint as text. */
  readonly name: string;
  readonly version: LogIndex;
  readonly startedMs: number;
}

export class Hints {
  readonly #context: LeaderlessContext;
  readonly #engine: Engine;
  readonly #frames: ReplicaFrames;
  readonly #takeId: () => number;
  /** The nodes that have hints, or may have some. */
  readonly #nodes = new Set<NodeId>();
  /** The records on their way, by the id of the message, and the ids by hint. */
  readonly #underWay = new Map<number, Delivery>();
  readonly #ids = new Map<string, number>();
  #timer: Timer | undefined;

  constructor(context: LeaderlessContext, engine: Engine, frames: ReplicaFrames, takeId: () => number) {
    this.#context = context;
    this.#engine = engine;
    this.#frames = frames;
    this.#takeId = takeId;
    // A scan that skips damage may find delivered hints again. They cost only a repeated write.
    using hints = engine.iterate({ prefix: ALL_HINTS, keysOnly: true, skipsDamage: true });
    while (hints.next()) {
      const { node } = readHint(hints.key);
      if (this.#nodes.has(node)) continue;
      this.#nodes.add(node);
      hints.seek(endOf(node));
    }
  }

  add(node: NodeId, place: Place): void {
    const madeAt = new Uint8Array(8);
    new DataView(madeAt.buffer).setFloat64(0, this.#context.clock.wallMs());
    const hint = hintKey(node, place);
    this.#context.store.batch.put(hint, madeAt);
    this.#nodes.add(node);
    // What is on its way is an older record: its arrival does not fulfil this hint.
    const id = this.#ids.get(nameOfBytes(hint));
    if (id !== undefined) this.#end(id);
  }

  /** How many hints there are for each node, among the first `COUNTED_MAX`. */
  count(): ReadonlyMap<NodeId, number> {
    const counts = new Map<NodeId, number>();
    const skipsDamage = this.#context.store.isDamaged;
    using hints = this.#engine.iterate({ prefix: ALL_HINTS, keysOnly: true, skipsDamage });
    for (let read = 0; read < COUNTED_MAX && unlessDamaged(() => hints.next()); read++) {
      const { node } = readHint(hints.key);
      counts.set(node, (counts.get(node) ?? 0) + 1);
    }
    return counts;
  }

  /** Sends records to the nodes that can be reached again. Call it now and then. */
  deliver(): void {
    const { isReachable } = this.#context;
    for (const node of this.#nodes) if (isReachable(node)) unlessDamaged(() => this.#deliverTo(node));
  }

  /** Whether `id` was the delivery of a hint. */
  written(id: number, node: NodeId): boolean {
    const delivery = this.#underWay.get(id);
    if (delivery === undefined || delivery.node !== node) return false;
    this.#end(id);
    this.#context.store.batch.delete(delivery.hint);
    // The next ones at once, instead of with the next call of `deliver`; but not one by one.
    this.#deliverSoon();
    return true;
  }

  /** What was not acknowledged since `startedMs` is sent again, unless it still waits for the link. */
  expire(startedMs: number): void {
    for (const [id, delivery] of this.#underWay) {
      if (delivery.startedMs > startedMs) return;
      const { node, version } = delivery;
      if (!this.#frames.isOnItsWay(node, { kind: "write", id, version })) this.#end(id);
    }
  }

  disconnected(node: NodeId): void {
    for (const [id, delivery] of this.#underWay) if (delivery.node === node) this.#end(id);
  }

  #deliverSoon(): void {
    this.#timer ??= this.#context.clock.timer(1, () => {
      this.#timer = undefined;
      this.deliver();
    });
  }

  #deliverTo(node: NodeId): void {
    const { clock, send, setsOf, store } = this.#context;
    let underWay = 0;
    for (const delivery of this.#underWay.values()) if (delivery.node === node) underWay++;
    const oldestMs = clock.wallMs() - HINT_AGE_MS_MAX;
    let isEmpty = underWay === 0;
    using hints = this.#engine.iterate({ prefix: hintPrefix(node), skipsDamage: store.isDamaged });
    while (underWay < IN_FLIGHT_MAX && hints.next()) {
      isEmpty = false;
      if (underWay > 0 && this.#frames.queuedBytes(node) > QUEUED_BYTES_MAX) break;
      const hint = hints.key.slice();
      const name = nameOfBytes(hint);
      if (this.#ids.has(name)) continue;
      const madeAtMs = new DataView(hints.value.buffer, hints.value.byteOffset).getFloat64(0);
      const { place } = readHint(hint);
      const sets = setsOf(place.shard);
      // While a newer record is on its way to the disk, the hint may stand for that one already.
      if (store.isPending(place)) continue;
      const record = store.durable(place);
      const isOver = !record || madeAtMs < oldestMs;
      // A node that starts does not know its shards yet.
      if (!isOver && sets === undefined) continue;
      if (isOver || sets === undefined || !sets.has(node)) {
        store.batch.delete(hint);
      } else {
        underWay++;
        const id = this.#takeId();
        this.#underWay.set(id, { node, hint, name, version: sets.version, startedMs: clock.nowMs() });
        this.#ids.set(name, id);
        const { key, keyspace, shard } = place;
        send(node, { kind: "write", id, shard, version: sets.version, keyspace, key, record });
      }
      // Each step begins at the first hint, so it may end only after it has sent or dropped one.
      if (hints.shouldYield) {
        this.#deliverSoon();
        break;
      }
    }
    if (isEmpty) this.#nodes.delete(node);
  }

  #end(id: number): void {
    this.#ids.delete(this.#underWay.get(id)!.name);
    this.#underWay.delete(id);
  }
}

/** Behind all hints for a node. */
function endOf(node: NodeId): Uint8Array {
  const end = hintPrefix(node);
  end[end.length - 1]!++;
  return end;
}
