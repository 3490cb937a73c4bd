/**
 * Checks the events of one watcher against the committed writes. Each event must be the next change of its
 * group that the watch selects. The exact start of a watch is unknown until a group's first event: it lies
 * between the call of `watch` and `ready`, and the listed keys must be those just before that event.
 */
import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { SLOTS } from "../../../protocol/limits.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { nameOfBytes } from "../../../src/lib/bytes.ts";
import type { WatchEvent } from "../../../src/watch/watch-event.ts";
import type { CommittedWrite, CommittedWrites } from "./committed-writes.ts";
import { differenceOf, type ModelKey, StoreModel } from "./store-model.ts";

export interface WatchedKeys {
  readonly keyspace: KeyspaceId | undefined;
  /** No watched key is a prefix of another one, so this also selects a single key. */
  readonly prefix: string;
  /** The shards that may have such keys, and the number of all shards. */
  readonly shards: readonly ShardId[];
  readonly shardCount: number;
  readonly shardOf: (key: string) => ShardId;
  /**
   * Whether log time may get ahead of a node's wall clock. Events then have an earlier expiry time than the
   * log.
   */
  readonly hasWrongClocks: boolean;
}

/** What the watcher has received of one shard. */
interface Cursor {
  /** The numbers of the writes with which it may continue, both included. */
  readonly from: number;
  readonly until: number;
  /** How many changes of the write `from` it has. `undefined`: the shard's group has had no event yet. */
  readonly taken: number | undefined;
}

/** A key in the watcher's copy. An `update` does not tell the value. */
interface CopiedKey {
  readonly revision: number;
  readonly value: string | undefined;
}

/** An event that the watcher must get. */
interface Change {
  readonly shard: ShardId;
  readonly text: string;
  /** In log time; 0: none. */
  readonly deadline: number;
}

export class WatchProgress {
  readonly watched: WatchedKeys;
  readonly #writes: CommittedWrites;
  #cursors: Map<ShardId, Cursor>;
  /** `undefined`: the watch did not begin with the current keys. */
  #copy: Map<string, CopiedKey> | undefined;
  /** The write whose next change must follow. */
  #unfinished: CommittedWrite | undefined;
  /** Whether the start is fixed, and the current keys are complete. */
  isReady = false;
  /** The write of the last event. */
  last: CommittedWrite | undefined;

  /** To be called just before `watch`. */
  constructor(writes: CommittedWrites, watched: WatchedKeys, isInitial: boolean) {
    this.watched = watched;
    this.#writes = writes;
    const start = { from: writes.all.length, until: Number.POSITIVE_INFINITY, taken: undefined };
    this.#cursors = new Map(watched.shards.map((shard) => [shard, start]));
    this.#copy = isInitial ? new Map() : undefined;
  }

  get hasCopy(): boolean {
    return this.#copy !== undefined;
  }

  /** The progress of a watcher that resumes here. */
  fork(): WatchProgress {
    const fork = new WatchProgress(this.#writes, this.watched, false);
    fork.#cursors = new Map(this.#cursors);
    fork.#copy = this.#copy && new Map(this.#copy);
    fork.isReady = this.isReady;
    fork.last = this.last;
    return fork;
  }

  ready(): void {
    this.isReady = true;
    for (const [shard, cursor] of this.#cursors)
      this.#cursors.set(shard, { ...cursor, until: Math.min(cursor.until, this.#writes.all.length) });
  }

  /** Throws if the event is not the next one. */
  accept(event: WatchEvent): void {
    const isListed = event.operation === "" && (event.kind === "put" || event.kind === "update");
    if (event.kind === "flush") {
      const shards = this.#shardsOf(event);
      if (shards.length === 0) throw new Error("it concerns none of the watched keys");
      for (const shard of shards) this.#advance(event, shard, event.more || shard !== shards.at(-1));
    } else if (event.kind !== "ready" && event.kind !== "reset" && !isListed)
      this.#advance(event, this.watched.shardOf(event.keyText), event.more);
    else if (this.#unfinished !== undefined) throw new Error("it interrupts a transaction");
    else if (event.kind === "ready") this.ready();
    else {
      const shards = isListed ? [this.watched.shardOf(event.keyText)] : this.#shardsOf(event);
      if (this.isReady || shards.some((shard) => this.#cursors.get(shard)?.taken !== undefined))
        throw new Error("the list of the current keys has ended already");
      if (isListed && this.#copy!.has(event.keyText)) throw new Error("the key was listed before");
      this.#updateCopy(event, shards);
    }
  }

  /** Whether the watcher has all changes of the first `count` writes. */
  hasSeen(count: number): boolean {
    const hasAll = ([shard, cursor]: [ShardId, Cursor]): boolean =>
      this.#firstMissing(shard, cursor, count) === undefined;
    return this.isReady && [...this.#cursors].every(hasAll);
  }

  /**
   * Compares the watcher's copy, if it has one, with `keys`. Keys that had expired by `timeMs` may be
   * missing.
   */
  differenceFrom(keys: readonly ModelKey[], shards: readonly ShardId[], timeMs: number): string | undefined {
    if (this.#copy === undefined) return undefined;
    const { keyspace, prefix, shardOf } = this.watched;
    const [found, expected] = [new Map<string, string>(), new Map<string, string>()];
    for (const [key, { revision, value }] of this.#copy)
      if (shards.includes(shardOf(key))) found.set(key, `revision ${revision}, ${value}`);
    for (const { key, revision, value, deadline, ...place } of keys) {
      if (place.keyspace !== keyspace || !key.startsWith(prefix) || !shards.includes(place.shard)) continue;
      const copied = this.#copy.get(key);
      if (copied === undefined && deadline !== 0 && deadline <= timeMs) continue;
      expected.set(key, `revision ${revision}, ${copied && copied.value === undefined ? undefined : value}`);
    }
    return differenceOf(found, expected);
  }

  #advance(event: WatchEvent, shard: ShardId, more: boolean): void {
    const write = this.#writes.all.findLast(
      ({ revision, shards }) => revision === event.revision && hasShard(shards, shard),
    );
    const cursor = this.#cursors.get(shard);
    if (write === undefined) throw new Error("no write with that revision is committed");
    if (cursor === undefined) throw new Error("the key is not watched");
    if (write.number < cursor.from) throw new Error("it is repeated, late, or from before the watch");
    if ((this.#unfinished ?? write) !== write) throw new Error("it interrupts a transaction");
    const shards = this.watched.shards.filter((each) => hasShard(write.shards, each));
    for (const each of shards) {
      const missing = this.#firstMissing(each, this.#cursors.get(each)!, write.number);
      if (missing !== undefined)
        throw new Error(`revision ${missing.revision} in entry ${missing.index} was skipped`);
    }
    if (cursor.taken === undefined) this.#checkList(write, shards);
    const changes = this.#changesOf(write);
    const taken = write.number === cursor.from ? (cursor.taken ?? 0) : 0;
    const [found, expected] = [textOfEvent(event, shard), changes[taken]?.text ?? "no further event"];
    if (found !== expected) throw new Error(`expected ${expected}`);
    this.#checkDeadline(event, changes[taken]!.deadline);
    if (more !== taken + 1 < changes.length)
      throw new Error(`\`more\` is ${more} for event ${taken + 1} of the transaction's ${changes.length}`);
    for (const each of shards)
      this.#cursors.set(each, { from: write.number, until: write.number, taken: taken + 1 });
    this.#unfinished = more ? write : undefined;
    this.last = write;
    this.#updateCopy(event, [shard]);
  }

  #checkDeadline({ kind, expiresAtMs }: WatchEvent, deadline: number): void {
    if (kind !== "put" && kind !== "deadline") return;
    const mayBeEarlier = this.watched.hasWrongClocks && deadline !== 0;
    if (expiresAtMs === (deadline || Number.POSITIVE_INFINITY)) return;
    if (mayBeEarlier && expiresAtMs! > 0 && expiresAtMs! < deadline) return;
    throw new Error(`expected the deadline ${deadline}, found ${expiresAtMs}`);
  }

  /** The first write before the number `end` that has a change of `shard` for the watcher. */
  #firstMissing(shard: ShardId, { until, taken }: Cursor, end: number): CommittedWrite | undefined {
    return this.#writes.all.slice(until, end).find((write) =>
      this.#changesOf(write)
        .slice(write.number === until ? taken : 0)
        .some((change) => change.shard === shard),
    );
  }

  #checkList(first: CommittedWrite, shards: readonly ShardId[]): void {
    if (this.#copy === undefined) return;
    const model = new StoreModel();
    for (const { mutations, revision } of this.#writes.all.slice(0, first.number))
      for (const mutation of mutations) if (this.#selects(mutation)) model.apply(mutation, revision);
    const difference = this.differenceFrom(model.keys, shards, first.timeMs);
    if (difference !== undefined) throw new Error(`it does not continue the listed keys: ${difference}`);
  }

  #updateCopy({ kind, keyText, valueText, revision }: WatchEvent, shards: readonly ShardId[]): void {
    const copy = this.#copy;
    if (copy === undefined) return;
    if (kind === "put" || kind === "update") copy.set(keyText, { revision, value: valueText });
    else if (kind === "deadline") copy.set(keyText, { revision, value: copy.get(keyText)?.value });
    else if (kind === "delete" || kind === "expire") copy.delete(keyText);
    else for (const key of copy.keys()) if (shards.includes(this.watched.shardOf(key))) copy.delete(key);
  }

  #shardsOf({ slots }: WatchEvent): readonly ShardId[] {
    const { shards, shardCount } = this.watched;
    const shardAt = (slot: number): ShardId => shardId(Math.floor((slot * shardCount) / SLOTS));
    return shards.filter((shard) => shard >= shardAt(slots!.first) && shard <= shardAt(slots!.last));
  }

  #changesOf({ mutations }: CommittedWrite): readonly Change[] {
    return mutations.flatMap((mutation) => {
      const text = this.#selects(mutation) ? textOfMutation(mutation) : undefined;
      const deadline = "deadline" in mutation ? mutation.deadline : 0;
      return text === undefined ? [] : [{ shard: mutation.shard, text, deadline }];
    });
  }

  #selects(mutation: Mutation): boolean {
    const { keyspace, prefix, shards } = this.watched;
    if (mutation.keyspace !== keyspace || !shards.includes(mutation.shard)) return false;
    return isKeyMutation(mutation) ? nameOfBytes(mutation.key).startsWith(prefix) : mutation.kind === "clear";
  }
}

function textOfEvent({ kind, keyText, valueText }: WatchEvent, shard: ShardId): string {
  if (kind === "flush") return `flush of shard ${shard}`;
  return kind === "put" ? `put ${keyText} ${valueText}` : `${kind} ${keyText}`;
}

/** `undefined`: the mutation causes no event of its own. */
function textOfMutation(mutation: Mutation): string | undefined {
  if (!isKeyMutation(mutation)) return `flush of shard ${mutation.shard}`;
  const key = nameOfBytes(mutation.key);
  if (mutation.event === "expired") return `expire ${key}`;
  if (mutation.event === "" || mutation.kind === "notify") return undefined;
  if (mutation.kind === "delete") return `delete ${key}`;
  if (mutation.kind === "setDeadline") return `deadline ${key}`;
  if (mutation.kind === "splice" || mutation.isCollection) return `update ${key}`;
  return `put ${key} ${nameOfBytes(mutation.value)}`;
}
