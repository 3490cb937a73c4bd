import type { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";
import { type Script, scriptOf } from "./script.ts";

export const SCRIPTS_MAX = 10_000;
const BYTES_MAX = 32 * 1024 * 1024;
/** The share of the node's account that a cache may take, if that is less. */
const ACCOUNT_SHARE = 1 / 8;

/**
 * The scripts that clients have sent. A full cache drops the oldest, but spares loaded ones in half of its
 * room.
 */
export class ScriptCache {
  /** How often `clear` was called. */
  clearings = 0;
  /** The cached scripts that a client has loaded, on any node. That client may never send them again. */
  readonly loaded = new WeakSet<Script>();
  readonly #scripts = new Map<string, Script>();
  readonly #validate: (script: Script) => string | undefined;
  readonly #bytesMax: number;
  #bytes = 0;

  /** `validate` returns the error reply for a script that does not compile. */
  constructor(memory: MemoryAccount, validate: (script: Script) => string | undefined) {
    memory.gauge(USE.scriptsAndCursors, () => this.#bytes);
    this.#bytesMax = Math.min(BYTES_MAX, ACCOUNT_SHARE * memory.maxBytes);
    this.#validate = validate;
  }

  get size(): number {
    return this.#scripts.size;
  }

  /** The oldest script comes first. */
  all(): Iterable<Script> {
    return this.#scripts.values();
  }

  /** Returns the error reply for a script that does not compile, and does not keep it. */
  add(text: Uint8Array): Script | string {
    const { sha } = scriptOf(text);
    const known = this.#scripts.get(sha);
    if (known !== undefined) return known;
    return this.#validate({ sha, text }) ?? this.keep({ sha, text });
  }

  /** Keeps a copy of a script that is known to compile. */
  keep({ sha, text }: Script): Script {
    const known = this.#scripts.get(sha);
    if (known !== undefined) return known;
    const script = { sha, text: new Uint8Array(text) };
    this.#scripts.set(sha, script);
    this.#bytes += text.length;
    let [sparedScripts, sparedBytes] = [0, 0];
    for (const old of this.#scripts.values()) {
      if (old === script || (this.#scripts.size <= SCRIPTS_MAX && this.#bytes <= this.#bytesMax)) break;
      const { length } = old.text;
      if (
        this.loaded.has(old) &&
        sparedScripts < SCRIPTS_MAX / 2 &&
        sparedBytes + length <= this.#bytesMax / 2
      ) {
        sparedScripts++;
        sparedBytes += length;
      } else {
        this.#scripts.delete(old.sha);
        this.#bytes -= length;
      }
    }
    return script;
  }

  /** `sha`: in any case. */
  find(sha: string): Script | undefined {
    return this.#scripts.get(sha) ?? this.#scripts.get(sha.toLowerCase());
  }

  clear(): void {
    this.clearings++;
    this.#scripts.clear();
    this.#bytes = 0;
  }
}
