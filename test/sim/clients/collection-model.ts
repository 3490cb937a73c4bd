/** Draws transactions on a few collections of one type, and computes the state that each must leave. */
import type { Random } from "../../../src/lib/prng.ts";
import { CENTURY_MS, type CollectionForm, type Item, type Words } from "./collection-forms.ts";
import { drawPadding } from "./collection-options.ts";

/** By key. A missing key has no items. */
export type CollectionState = ReadonlyMap<string, readonly Item[]>;

export interface CollectionChange {
  readonly commands: readonly Words[];
  readonly after: CollectionState;
  /** If present, the last command reads this key, and so sees the transaction's own writes. */
  readonly readKey: string | undefined;
}

export interface CollectionModelOptions {
  readonly random: Random;
  readonly form: CollectionForm;
  /** The prefix of all keys. */
  readonly prefix: string;
  readonly bytesMax: number;
  readonly mayFlush: boolean;
}

const CHANGES_MAX = 3;
/** Discarded collections expire under one of these many names. */
const EXPIRING_KEYS = 5;
const EXPIRY_MS_MAX = 1500;
/** A hash or set with more items than 512 changes its encoding. */
const MANY_ITEMS = 520;
/** This many long members give a tree three levels, and so many pages that they are deleted as a range. */
const DEEP_ITEMS = 110;
/** With less room, a run has neither. */
const ROOMY_BYTES = 16 * 1024;

export class CollectionModel {
  readonly keys: readonly string[];
  readonly #options: CollectionModelOptions;
  #serial = 0;

  constructor(options: CollectionModelOptions) {
    this.#options = options;
    this.keys = [`${options.prefix}x`, `${options.prefix}y`];
  }

  draw(before: CollectionState): CollectionChange {
    const { random, form } = this.#options;
    const after = new Map(before);
    const commands = Array.from({ length: 1 + random.below(CHANGES_MAX) }, () => this.#change(after)).flat();
    const readKey = random.below(2) === 0 ? this.keys[random.below(this.keys.length)] : undefined;
    return { commands: readKey === undefined ? commands : [...commands, form.read(readKey)], after, readKey };
  }

  /** Updates `state`, and returns the commands that do the same. */
  #change(state: Map<string, readonly Item[]>): readonly Words[] {
    const { random, prefix, mayFlush } = this.#options;
    const [key, other] = (random.below(2) === 0 ? this.keys : this.keys.toReversed()) as [string, string];
    const items = state.get(key) ?? [];
    const choice = items.length === 0 ? 0 : random.below(20);
    if (choice < 6) return this.#add(state, key);
    if (choice < 9) return this.#remove(state, key);
    if (choice < 12) {
      state.set(other, items);
      // The source changes while the copy is pending.
      return [["COPY", key, other, "REPLACE"], ...this.#remove(state, key)];
    }
    if (choice === 12) return [["PEXPIRE", key, String(CENTURY_MS + this.#serial++)]];
    if (choice === 13) return [["PERSIST", key]];
    state.delete(key);
    if (choice === 14) {
      state.set(other, items);
      return [["RENAME", key, other]];
    }
    if (choice === 15) return [["DEL", key]];
    if (choice === 16 && mayFlush) {
      state.clear();
      return [["FLUSHDB"]];
    }
    const expiring = `${prefix}expiring${random.below(EXPIRING_KEYS)}`;
    const lifetimeMs = String(1 + random.below(EXPIRY_MS_MAX));
    const discard = choice === 17 ? ["SET", expiring, "string", "PX"] : ["PEXPIRE", expiring];
    return [
      ["RENAME", key, expiring],
      [...discard, lifetimeMs],
    ];
  }

  #add(state: Map<string, readonly Item[]>, key: string): readonly Words[] {
    const { random, form, bytesMax } = this.#options;
    const items = state.get(key) ?? [];
    const size = items.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
    const room = bytesMax / this.keys.length - size;
    if (room <= 0) return this.#remove(state, key);
    const added: Item[] = [];
    // The first item of a map replaces the value of an old one.
    if (!form.isSequence && items.length > 0)
      added.push([items[random.below(items.length)]![0], form.valueOf(this.#serial++, drawPadding(random))]);
    for (const padding of this.#drawPaddings(room)) {
      const serial = this.#serial++;
      added.push([`${padding}e${serial}`, form.valueOf(serial, padding)]);
    }
    state.set(key, [...new Map([...items, ...added])]);
    return form.add(key, added);
  }

  /**
   * The paddings of new items: one, or enough to fill `room` bytes. Some runs exceed the room for a rare
   * shape of the tree.
   */
  #drawPaddings(room: number): readonly string[] {
    const { random, form, bytesMax } = this.#options;
    const choice = bytesMax < ROOMY_BYTES ? 2 + random.below(2) : random.below(8);
    if (choice === 0 && !form.isSequence) return Array.from({ length: MANY_ITEMS }, () => "");
    if (choice === 1)
      return Array.from({ length: DEEP_ITEMS }, (_, at) => ".".repeat(at % 2 === 0 ? 240 : 260));
    const paddings = [drawPadding(random)];
    while (choice % 2 === 0 && paddings.join("").length < room) paddings.push(drawPadding(random));
    return paddings;
  }

  /** Removes a few items, or up to half of them. */
  #remove(state: Map<string, readonly Item[]>, key: string): readonly Words[] {
    const { random, form } = this.#options;
    const items = [...state.get(key)!];
    const count = 1 + random.below(random.below(3) === 0 ? Math.ceil(items.length / 2) : 2);
    const removed = items.splice(random.below(items.length), count);
    state.set(key, items);
    return form.remove(key, removed);
  }
}
