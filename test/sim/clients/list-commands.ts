/** Random Redis commands on strings that hold lists of unique elements, and their meaning for the serializability checker. */
import type { Random } from "../../../src/lib/prng.ts";
import type { ListOperation } from "../serializability/history.ts";
import type { Reply } from "./redis-replies.ts";

export interface ListCommand {
  readonly words: readonly string[];
  readonly keys: readonly string[];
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

/** Every second key is only appended to, which leaves complete evidence. The others are also set, deleted and expired. */
export class ListCommands {
  /** All keys so far. They sort before the ranges that other clients scan. */
  readonly keys: string[] = [];
  /** Whether reads may use MGET, which is not atomic at the first feature level. */
  readsSeveralKeys = false;
  readonly #random: Random;
  readonly #active: { readonly key: string; elements: number }[];
  #serial = 0;
  #hasHashTag: boolean;

  constructor(random: Random, hasHashTag: boolean) {
    this.#hasHashTag = hasHashTag;
    this.#random = random;
    this.#active = Array.from({ length: ACTIVE_KEYS }, () => this.#newKey());
  }

  /** Continues with new keys that share a hash tag. */
  useHashTag(): void {
    if (this.#hasHashTag) return;
    this.#hasHashTag = true;
    for (const at of this.#active.keys()) this.#active[at] = this.#newKey();
  }

  read(): ListCommand {
    const count = this.#random.below(3) === 0 && this.readsSeveralKeys && this.#hasHashTag ? 2 : 1;
    return readOf(Array.from({ length: count }, () => this.#active[this.#random.below(ACTIVE_KEYS)]!.key));
  }

  readOrWrite(): ListCommand {
    return this.#random.below(5) < 2 ? this.read() : this.write();
  }

  write(): ListCommand {
    const random = this.#random;
    const at = random.below(ACTIVE_KEYS);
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
      default: {
        const append = { kind: "append", key, element } as const;
        const operationsOf = (reply: Reply) => [{ ...append, length: Number(reply) }];
        return { ...blindWrite(["APPEND", key, element], append), operationsOf };
      }
    }
  }

  #newKey(): { readonly key: string; elements: number } {
    this.keys.push(`a${this.#hasHashTag ? "{l}" : "_"}${this.keys.length}`);
    return { key: this.keys.at(-1)!, elements: 0 };
  }

  /** A long element makes values span blocks and snapshot parts, and makes sessions store replies in the engine. */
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

function blindWrite(words: readonly string[], ...writes: readonly ListOperation[]): ListCommand {
  return { words, keys: [writes[0]!.key], writes, operationsOf: () => writes };
}

/** A write that returns the old value. */
function exchange(words: readonly string[], write: ListOperation): ListCommand {
  return { ...blindWrite(words, write), operationsOf: (reply) => [parseList(write.key, reply), write] };
}

function parseList(key: string, reply: Reply): ListOperation {
  return { kind: "read", key, elements: reply === undefined ? [] : String(reply).split(/(?<=;)/) };
}
