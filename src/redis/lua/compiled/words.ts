import { slotOf } from "../../../../protocol/slots.ts";
import type { KnownKey } from "../../../data/transaction.ts";
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import type { Command } from "../../command.ts";

const PLACE_BITS = 11;
const WORD_BYTES_MAX = 256;
/** Similar keys differ near their end, so only this many of the last bytes are hashed. */
const HASHED_BYTES = 8;

/** An argument of a command, and what follows from its text alone. So a word is never outdated. */
export class Word implements KnownKey {
  readonly name: string;
  /** The script's caller sets it when it has found the command of this name. */
  command: Command | undefined = undefined;
  #bytes: Uint8Array | undefined;
  #slot = -1;

  constructor(name: string) {
    this.name = name;
  }

  get bytes(): Uint8Array {
    this.#bytes ??= bytesOfName(this.name);
    return this.#bytes;
  }

  get slot(): number {
    if (this.#slot < 0) this.#slot = slotOf(this.bytes);
    return this.#slot;
  }
}

/**
 * The short texts that compiled scripts have used lately. Scripts repeat a few commands, keys and fields,
 * which are thus converted and hashed only once. Each word has one place, and replaces the word that was
 * there. That is several times as fast as a `Map`.
 */
export class Words {
  readonly #places: Word[] = new Array<Word>(2 ** PLACE_BITS).fill(new Word(""));

  of(name: string): Word {
    const { length } = name;
    if (length > WORD_BYTES_MAX) return new Word(name);
    let hash = length;
    for (let i = Math.max(0, length - HASHED_BYTES); i < length; i++) hash = mix(hash, name.charCodeAt(i));
    const word = this.#places[hash >>> (32 - PLACE_BITS)]!;
    return word.name === name ? word : this.#add(hash, name);
  }

  /** Like `nameOfBytes`. */
  nameOf(bytes: Uint8Array): string {
    const { length } = bytes;
    if (length > WORD_BYTES_MAX) return nameOfBytes(bytes);
    let hash = length;
    for (let i = Math.max(0, length - HASHED_BYTES); i < length; i++) hash = mix(hash, bytes[i]!);
    const { name } = this.#places[hash >>> (32 - PLACE_BITS)]!;
    return isNameOf(name, bytes) ? name : this.#add(hash, nameOfBytes(bytes)).name;
  }

  #add(hash: number, name: string): Word {
    const word = new Word(name);
    this.#places[hash >>> (32 - PLACE_BITS)] = word;
    return word;
  }
}

function mix(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, 0x9e3779b1);
}

function isNameOf(name: string, bytes: Uint8Array): boolean {
  if (name.length !== bytes.length) return false;
  for (let i = bytes.length - 1; i >= 0; i--) if (name.charCodeAt(i) !== bytes[i]) return false;
  return true;
}
