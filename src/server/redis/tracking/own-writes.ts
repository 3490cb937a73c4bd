/**
 * NOLOOP: recognizes the events that a connection has caused. The log does not name connections, so the
 * evidence comes from the results of its writes. An event can overtake a result, and therefore waits until
 * the writes that were in flight at its arrival have ended.
 *
 * The result of a call names its log record, which identifies the events exactly. Other requests, such as the
 * parts of an MSET across groups, name none, so their events are counted. An unconditional SET that succeeds
 * causes exactly one `set` event, and permits the connection to skip one. If it skips that of another client,
 * it gets the invalidation for its own write. A DEL permits it to skip a `del` event until the key is written
 * again, because the client knows that the key is missing.
 */
import type { WrittenRecord } from "../../../../protocol/client/call-codec.ts";
import { eventRowOf } from "../../../data/events.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import type { NamedEvent } from "../pubsub/segments.ts";

type Change = Omit<NamedEvent, "key">;

/** The event that a write is known to cause for each of `keys`. */
export interface Prediction extends Pick<Change, "database" | "name"> {
  readonly keys: readonly string[];
}

interface Write {
  readonly order: number;
  readonly prediction: Prediction | undefined;
}

interface HeldChange {
  readonly key: string;
  readonly change: Change;
  /** The order of the last write that can have caused it. */
  readonly order: number;
}

/** Beyond these limits the oldest evidence is dropped, which can only cause an unneeded invalidation. */
const RECORDS_MAX = 10_000;
const PREDICTED_KEYS_MAX = 100_000;
const OVERWRITES = new Set(["setex", "psetex", "getset", "mset"]);

export function predictedEvent({ name }: Command, args: Arguments): "set" | "del" | undefined {
  if (name === "del" || name === "unlink") return "del";
  if (name !== "set") return OVERWRITES.has(name) ? "set" : undefined;
  return args.slice(3).some((option) => /^[NX]X$/.test(optionName(option))) ? undefined : "set";
}

export class OwnWrites {
  readonly #invalidate: (keys: Set<string>) => void;
  #order = 0;
  /** The oldest write comes first. */
  readonly #inFlight = new Set<Write>();
  readonly #held: HeldChange[] = [];
  /** By shard and revision: the order of the write. A full map replaces the older one. */
  #records = new Map<string, number>();
  #olderRecords = new Map<string, number>();
  /** By key: the writes whose predicted event is still to come. */
  readonly #expected = new Map<string, Write[]>();
  /** The last predicted event that was skipped. The `expire` of SET EX follows it. */
  #last: HeldChange | undefined;

  /** `invalidate` gets the keys of withheld events that other clients have caused. */
  constructor(invalidate: (keys: Set<string>) => void) {
    this.#invalidate = invalidate;
  }

  /**
   * To be called before a write is sent. The returned function ends the write; only its first call counts. It
   * takes the record of a call, or `predicted` if the write has succeeded without one, or `undefined` if it
   * has failed or blocked.
   */
  begin(prediction?: Prediction): (result?: WrittenRecord | "predicted") => void {
    const write = { order: ++this.#order, prediction };
    this.#inFlight.add(write);
    if (this.#expected.size > PREDICTED_KEYS_MAX) this.#expected.clear();
    for (const key of prediction?.keys ?? []) this.#expect(key, [...(this.#expected.get(key) ?? []), write]);
    return (result) => {
      if (!this.#inFlight.delete(write)) return;
      if (typeof result === "object") this.#remember(result, write);
      if (result !== "predicted")
        for (const key of prediction?.keys ?? []) this.#withdraw(key, (other) => other === write);
      this.#release();
    };
  }

  /** `false`: the caller must invalidate the key now. */
  withholds(key: string, { database, name, revision, shard }: NamedEvent): boolean {
    const held = { key, change: { database, name, revision, shard }, order: this.#order };
    if (this.#inFlight.size === 0) return this.#isOwn(held);
    this.#held.push(held);
    return true;
  }

  /** To be called when the predicted events of a key may not come. `undefined`: those of all keys. */
  forget(key: string | undefined): void {
    if (key === undefined) this.#expected.clear();
    else this.#expected.delete(key);
  }

  /** To be called after a gap in the events: a recovered group may use its revisions again. */
  forgetRecords(): void {
    this.#records.clear();
    this.#olderRecords.clear();
  }

  #remember({ revision, shards }: WrittenRecord, { order }: Write): void {
    if (this.#records.size >= RECORDS_MAX) [this.#olderRecords, this.#records] = [this.#records, new Map()];
    for (const shard of shards) this.#records.set(`${shard} ${revision}`, order);
  }

  #release(): void {
    const [oldest] = this.#inFlight;
    const waiting = oldest === undefined ? -1 : this.#held.findIndex(({ order }) => order >= oldest.order);
    const keys = new Set<string>();
    for (const held of this.#held.splice(0, waiting < 0 ? this.#held.length : waiting))
      if (!this.#isOwn(held)) keys.add(held.key);
    this.#invalidate(keys);
  }

  #isOwn(held: HeldChange): boolean {
    const { key, change } = held;
    if (eventRowOf(change.name)?.isAutomatic) return false;
    const record = `${change.shard} ${change.revision}`;
    const order = this.#records.get(record) ?? this.#olderRecords.get(record);
    if (order === undefined) return this.#isPredicted(held);
    // An earlier DEL whose event has not come has found nothing.
    this.#withdraw(key, (write) => write.order < order && write.prediction!.name === "del");
    return true;
  }

  #isPredicted(held: HeldChange): boolean {
    const { key, change, order } = held;
    if (change.name === "expire")
      return this.#last?.key === key && this.#last.change.revision === change.revision;
    const writes = this.#expected.get(key) ?? [];
    const at = writes.findIndex(({ prediction }) => prediction!.name === "set" || change.name === "del");
    const write = writes[at];
    const { name, database } = write?.prediction ?? {};
    const matches = name === change.name && database === change.database && write!.order <= order;
    this.#last = matches ? held : undefined;
    if (matches) this.#expect(key, writes.slice(at + 1));
    return matches;
  }

  #withdraw(key: string, matches: (write: Write) => boolean): void {
    this.#expect(key, this.#expected.get(key)?.filter((write) => !matches(write)) ?? []);
  }

  #expect(key: string, writes: Write[]): void {
    if (writes.length === 0) this.#expected.delete(key);
    else this.#expected.set(key, writes);
  }
}
