/**
 * Random Redis commands on strings that hold lists of unique elements, and their meaning for the
 * serializability checker.
 */
import type { Random } from "../../../src/lib/prng.ts";
import type { ListOperation } from "../serializability/history.ts";
import type { Reply } from "./redis-replies.ts";

export interface ListCommand {
  readonly words: readonly string[];
  readonly keys: readonly string[];
  readonly message?: string;
  /** The operations if the reply is unknown. */
  readonly writes: readonly ListOperation[];
  /** The operations, given the reply. */
  readonly operationsOf: (reply: Reply) => readonly ListOperation[];
}

/** Few keys are in use at a time, so that transactions conflict. */
const ACTIVE_KEYS = 4;
/** A new key replaces one that has had this many elements, so that values stay short. */
const ELEMENTS_MAX = 40;
const LONG_ELEMENT_BYTES = 1100;
const TTL_MS_MAX = 100;
/** Together, these members exceed the size at which most runs pause a read. */
const MEMBERS = [..."abcdefgh"].map((letter) => letter.repeat(300));

export const CHANNEL = "announcements";

/**
 * Every second key is only appended to, which leaves complete evidence. The others are also set, deleted and
 * expired.
 */
export class ListCommands {
  /** All keys so far. They sort before the ranges that other clients scan. */
  readonly keys: string[] = [];
  readonly #random: Random;
  readonly #active: { readonly key: string; elements: number }[];
  #serial = 0;
  readonly #hasHashTag: boolean;
  #hasLongKey = false;

  constructor(random: Random, hasHashTag: boolean) {
    this.#hasHashTag = hasHashTag;
    this.#random = random;
    this.#active = Array.from({ length: ACTIVE_KEYS }, () => this.#newKey());
  }

  read(): ListCommand {
    const random = this.#random;
    const choice = random.below(9);
    const count = choice > 3 ? 1 : 2 + random.below(2);
    const keys = Array.from({ length: count }, () => this.#active[random.below(ACTIVE_KEYS)]!.key);
    return choice === 0 ? existenceOf(keys) : readOf(keys);
  }

  readOrWrite(): ListCommand {
    return this.#random.below(5) < 2 ? this.read() : this.write();
  }

  /** Two pipelines that each write one key, and then read the key that the other one writes. */
  crossing(): readonly (readonly ListCommand[])[] {
    const first = this.#random.below(ACTIVE_KEYS);
    const second = (first + 1 + this.#random.below(ACTIVE_KEYS - 1)) % ACTIVE_KEYS;
    const writes = [this.write(first), this.write(second)];
    return writes.map((write, at) => [write, readOf(writes[1 - at]!.keys.slice(0, 1))]);
  }

  write(at = this.#random.below(ACTIVE_KEYS)): ListCommand {
    const random = this.#random;
    const active = this.#active[at]!;
    const { key } = active;
    const element = this.#newElement(active.elements === 0 && random.below(2) === 0);
    if (++active.elements === ELEMENTS_MAX) this.#active[at] = this.#newKey();
    const set = { kind: "set", key, element } as const;
    const ttlMs = String(1 + random.below(TTL_MS_MAX));
    switch (at % 2 === 0 ? undefined : random.below(16)) {
      case 0:
      case 1:
        return blindWrite(["SET", key, element], set);
      case 2:
      case 3:
        return blindWrite(["SET", key, element, "PX", ttlMs], set, { kind: "expire", key });
      case 4:
        return blindWrite(["PEXPIRE", key, ttlMs], { kind: "expire", key });
      case 5:
        return blindWrite(["DEL", key], { kind: "delete", key });
      case 6:
        return exchange(["GETSET", key, element], set);
      case 7:
        return exchange(["GETDEL", key], { kind: "delete", key });
      case 8:
      case 9:
        return this.#overwriteBoth(set);
      default: {
        const append = { kind: "append", key, element } as const;
        const operationsOf = (reply: Reply) => [{ ...append, length: Number(reply) }];
        return { ...blindWrite(["APPEND", key, element], append), operationsOf };
      }
    }
  }

  publish(): ListCommand {
    const message = `m${this.#serial++}`;
    return { ...blindWrite(["PUBLISH", CHANNEL, message]), message };
  }

  /** Reads a constant sorted set, whose reply pauses a query or ends a batch. Creates it if it is missing. */
  longRead(): ListCommand {
    const key = this.#keyOf("long");
    if (!this.#hasLongKey) {
      this.#hasLongKey = true;
      return blindWrite(["ZADD", key, ...MEMBERS.flatMap((member) => ["0", member])]);
    }
    const operationsOf = (reply: Reply) => {
      this.#hasLongKey = String(reply) !== "";
      if (this.#hasLongKey && String(reply) !== String(MEMBERS))
        throw new Error(`ZRANGE got the malformed reply ${String(reply).slice(0, 300)}`);
      return [];
    };
    return { ...blindWrite(["ZRANGE", key, "0", "-1"]), operationsOf };
  }

  #keyOf(name: string | number): string {
    return `a${this.#hasHashTag ? "{l}" : "_"}${name}`;
  }

  /** Sets or deletes a key together with the other one that may be overwritten. */
  #overwriteBoth(set: Extract<ListOperation, { kind: "set" }>): ListCommand {
    const other = this.#active.find(({ key }, at) => at % 2 === 1 && key !== set.key)!.key;
    const keys = [set.key, other];
    if (this.#random.below(3) === 0)
      return blindWrite(["DEL", ...keys], ...keys.map((key) => ({ kind: "delete", key }) as const));
    const element = this.#newElement(false);
    return blindWrite(["MSET", set.key, set.element, other, element], set, {
      kind: "set",
      key: other,
      element,
    });
  }

  #newKey(): { readonly key: string; elements: number } {
    this.keys.push(this.#keyOf(this.keys.length));
    return { key: this.keys.at(-1)!, elements: 0 };
  }

  /**
   * A long element makes values span blocks and snapshot parts, and makes sessions store replies in the
   * engine.
   */
  #newElement(isLong: boolean): string {
    const name = String(this.#serial++);
    return `${name.padEnd(isLong ? LONG_ELEMENT_BYTES : 0, `.${name}`)};`;
  }
}

export function readOf(keys: readonly string[]): ListCommand {
  return {
    words: [keys.length === 1 ? "GET" : "MGET", ...keys],
    keys,
    writes: [],
    operationsOf: (reply) =>
      keys.map((key, at) => parseList(key, keys.length === 1 ? reply : (reply as Reply[])[at])),
  };
}

/** Each key is named twice as often as the one before it, so the count shows which ones are missing. */
function existenceOf(keys: readonly string[]): ListCommand {
  return {
    words: ["EXISTS", ...keys.flatMap((key, at) => Array<string>(1 << at).fill(key))],
    keys,
    writes: [],
    operationsOf: (reply) =>
      keys.filter((_, at) => (Number(reply) & (1 << at)) === 0).map((key) => parseList(key, undefined)),
  };
}

function blindWrite(words: readonly string[], ...writes: readonly ListOperation[]): ListCommand {
  return { words, keys: [...new Set(writes.map(({ key }) => key))], writes, operationsOf: () => writes };
}

/** A write that returns the old value. */
function exchange(words: readonly string[], write: ListOperation): ListCommand {
  return { ...blindWrite(words, write), operationsOf: (reply) => [parseList(write.key, reply), write] };
}

function parseList(key: string, reply: Reply): ListOperation {
  return { kind: "read", key, elements: reply === undefined ? [] : String(reply).split(/(?<=;)/) };
}
