import { equalBytes } from "../../../lib/bytes.ts";
import { type Arguments, lastKeyIn } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { SENT_AT_ONCE } from "../commands/scatter-gather.ts";

/** What a command does to its keys, as bits. */
const READS = 1;
const WRITES = 2;

const BUCKETS = 64;

/**
 * Decides which commands of one connection may be in flight together; `Access` has the rules. Small hashes of the keys in flight
 * show that there is no conflict. Only if they can't, the keys themselves are compared.
 */
export class ConflictTracker {
  /** One less than the number of slots, which is a power of two. */
  readonly #mask: number;
  /** By slot: what the command does, 0 for none in flight. */
  readonly #codes: Uint8Array;
  /** By slot: the command and its arguments, if it names its keys. */
  readonly #commands: (Command | undefined)[] = [];
  readonly #args: (Arguments | undefined)[] = [];
  /** By slot: the hash of the key, if the command has only one. The key itself has left the processor's cache when it ends. */
  readonly #buckets: Uint8Array;
  /** By hash: keys in flight that are read, and that are written. */
  readonly #readsOf = new Uint32Array(BUCKETS);
  readonly #writesOf = new Uint32Array(BUCKETS);
  /** Commands in flight that write, and those that may read any key. */
  #writes = 0;
  #readAll = 0;

  constructor(slots: number) {
    this.#mask = slots - 1;
    this.#codes = new Uint8Array(slots);
    this.#buckets = new Uint8Array(slots);
  }

  /**
   * Counts a command as in flight in `slot`. `false`: it conflicts with one in flight, and has to wait. `oldest`: the slot of the
   * oldest command in flight.
   */
  start(slot: number, oldest: number, command: Command, args: Arguments): boolean {
    if (command.access === "readAll") {
      if (this.#writes > 0) return false;
      this.#readAll++;
      this.#codes[slot] = READS;
      return true;
    }
    const code = codeOf(command, args);
    if ((code & WRITES) !== 0 && this.#readAll > 0) return false;
    const last = lastKeyIn(args, command);
    for (let i = command.firstKey; i <= last; i += command.keyStep) {
      if (this.#conflicts(args[i]!, code, slot, oldest)) return false;
    }
    this.#codes[slot] = code;
    this.#commands[slot] = command;
    this.#args[slot] = args;
    if (last === command.firstKey) this.#buckets[slot] = bucketOf(args[last]!);
    this.#count(slot, 1);
    return true;
  }

  /** Whether a command in flight writes. */
  get hasWrites(): boolean {
    return this.#writes > 0;
  }

  /** The command in `slot` was answered. Does nothing for a command that was never started. */
  end(slot: number): void {
    const code = this.#codes[slot]!;
    if (code === 0) return;
    if (this.#commands[slot] === undefined) this.#readAll--;
    else this.#count(slot, -1);
    this.#codes[slot] = 0;
    this.#commands[slot] = undefined;
    this.#args[slot] = undefined;
  }

  /** Counts the command in `slot` and its keys, or no longer. */
  #count(slot: number, change: 1 | -1): void {
    const code = this.#codes[slot]!;
    const command = this.#commands[slot]!;
    const args = this.#args[slot]!;
    if ((code & WRITES) !== 0) this.#writes += change;
    const last = lastKeyIn(args, command);
    if (last === command.firstKey) {
      this.#countKey(this.#buckets[slot]!, code, change);
      return;
    }
    for (let i = command.firstKey; i <= last; i += command.keyStep) {
      this.#countKey(bucketOf(args[i]!), code, change);
    }
  }

  #countKey(bucket: number, code: number, change: 1 | -1): void {
    if ((code & READS) !== 0) this.#readsOf[bucket]! += change;
    if ((code & WRITES) !== 0) this.#writesOf[bucket]! += change;
  }

  /** Whether a command in flight writes a key that is to be read, or reads one that is to be written. */
  #conflicts(key: Uint8Array, code: number, slot: number, oldest: number): boolean {
    const bucket = bucketOf(key);
    const mayBeWritten = (code & READS) !== 0 && this.#writesOf[bucket]! > 0;
    const mayBeRead = (code & WRITES) !== 0 && this.#readsOf[bucket]! > 0;
    if (!mayBeWritten && !mayBeRead) return false;
    const opposite = (mayBeWritten ? WRITES : 0) | (mayBeRead ? READS : 0);
    for (let other = oldest; other !== slot; other = (other + 1) & this.#mask) {
      if ((this.#codes[other]! & opposite) !== 0 && this.#hasKey(other, key)) return true;
    }
    return false;
  }

  #hasKey(slot: number, key: Uint8Array): boolean {
    const command = this.#commands[slot];
    if (command === undefined) return false;
    const args = this.#args[slot]!;
    const last = lastKeyIn(args, command);
    for (let i = command.firstKey; i <= last; i += command.keyStep)
      if (equalBytes(args[i]!, key)) return true;
    return false;
  }
}

function codeOf(command: Command, args: Arguments): number {
  if (command.access === "readKeys") return READS;
  // Later writes of the same keys must not overtake requests that are still to be sent.
  const sendsLater = args.length > SENT_AT_ONCE && (args.length - 1) / command.keyStep > SENT_AT_ONCE;
  return command.access === "updateKeys" || sendsLater ? READS | WRITES : WRITES;
}

/** Hashes the length and the last four bytes: keys that are used together differ there. */
function bucketOf(key: Uint8Array): number {
  const length = key.length;
  let hash = length;
  for (let i = length > 4 ? length - 4 : 0; i < length; i++) hash = (hash * 31 + key[i]!) | 0;
  return hash & (BUCKETS - 1);
}
