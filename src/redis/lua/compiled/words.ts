import { slotOf } from "../../../../protocol/slots.ts";
import type { KnownKey } from "../../../data/transaction.ts";
import { bytesOfName } from "../../../lib/bytes.ts";

const WORDS_MAX = 1024;
const WORD_BYTES_MAX = 256;

/** The name or the key of a command, and what follows from that text alone. So a word is never outdated. */
export class Word implements KnownKey {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly slot: number;
  /** The script's caller sets it when it has found the command of this name. Only it knows that type. */
  command: object | undefined = undefined;

  constructor(name: string) {
    this.name = name;
    this.bytes = bytesOfName(name);
    this.slot = slotOf(this.bytes);
  }
}

/** The words that compiled scripts have used lately. A script repeats a few commands on a few keys. */
export class Words {
  readonly #byName = new Map<string, Word>();

  /** Returns `undefined` for a long text. */
  of(name: string): Word | undefined {
    if (name.length > WORD_BYTES_MAX) return undefined;
    let word = this.#byName.get(name);
    if (word === undefined) {
      if (this.#byName.size === WORDS_MAX) this.#byName.clear();
      word = new Word(name);
      this.#byName.set(name, word);
    }
    return word;
  }
}
