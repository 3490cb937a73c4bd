import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { EngineKeys } from "./engine-keys.ts";
import type { KeyData } from "./key-data.ts";
import type { KeyMarks } from "./watched-keys.ts";

/** A shard's keys in the engine, as the commands of its log change them. */
export class ShardData implements KeyData {
  readonly #shard: ShardId;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  readonly #marks: KeyMarks;
  /** The log time of the entry that is being applied, in milliseconds since the epoch. */
  nowMs = 0;
  /** The latest deadline that any key was ever given; 0: none. */
  latestDeadlineMs = 0;

  constructor(shard: ShardId, keys: EngineKeys, buffer: ApplyBuffer, marks: KeyMarks) {
    this.#shard = shard;
    this.#keys = keys;
    this.#buffer = buffer;
    this.#marks = marks;
  }

  locate(keyspace: KeyspaceId | undefined, key: Uint8Array): Uint8Array {
    return this.#keys.of(this.#shard, keyspace, key);
  }

  get(place: Uint8Array): Uint8Array | undefined {
    return this.#buffer.get(place, this.nowMs);
  }

  /** Costs nothing while no key can have a deadline. */
  deadline(place: Uint8Array): number {
    return this.latestDeadlineMs > this.nowMs ? this.#buffer.deadline(place, this.nowMs) : 0;
  }

  put(place: Uint8Array, value: Uint8Array): void {
    this.#marks.changed(place);
    this.#buffer.put(place, value);
  }

  putUntil(place: Uint8Array, value: Uint8Array, deadline: number): void {
    this.#marks.changed(place);
    if (deadline !== 0 && deadline <= this.nowMs) {
      this.#buffer.delete(place);
      return;
    }
    this.#buffer.put(place, value, deadline);
    if (deadline > this.latestDeadlineMs) this.latestDeadlineMs = deadline;
  }

  touch(place: Uint8Array): void {
    this.#marks.changed(place);
  }

  delete(place: Uint8Array): void {
    this.#marks.changed(place);
    this.#buffer.delete(place);
  }

  clear(keyspace: KeyspaceId | undefined): void {
    const [gte, lt] = this.#keys.keyspaceSpan(this.#shard, keyspace);
    for (const place of this.#marks.placesIn(gte)) {
      if (this.get(place) !== undefined) this.#marks.changed(place);
    }
    this.#buffer.deleteRange(gte, lt);
  }

  /** Deletes every key of the keyspaces from `first` to `last`. */
  deleteKeyspaces(first: KeyspaceId, last: KeyspaceId): void {
    const [gte] = this.#keys.keyspaceSpan(this.#shard, first);
    const [, lt] = this.#keys.keyspaceSpan(this.#shard, last);
    this.#buffer.deleteRange(gte, lt);
  }
}
