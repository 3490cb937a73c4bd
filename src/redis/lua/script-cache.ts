import type { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";
import { type Script, scriptOf } from "./script.ts";

export const SCRIPTS_MAX = 10_000;
const BYTES_MAX = 32 * 1024 * 1024;
/** The share of the node's account that a cache may take, if that is less. */
const ACCOUNT_SHARE = 1 / 8;

/**
 * The scripts that clients have sent. A full cache drops the oldest. A client that has loaded a script may
 * never send it again, so the loaded ones stay while they take at most half of the cache.
 */
export class ScriptCache {
  /** How often `clear` was called. */
  clearings = 0;
  readonly #scripts = new Map<string, Script>();
  /** Each script is in one of these two, the oldest first. See `markLoaded` for the times. */
  readonly #loaded = new Map<Script, number>();
  readonly #others = new Set<Script>();
  readonly #validate: (script: Script) => string | undefined;
  readonly #bytesMax: number;
  #bytes = 0;
  #loadedBytes = 0;

  /** `validate` returns the error reply for a script that does not compile. */
  constructor(memory: MemoryAccount, validate: (script: Script) => string | undefined) {
    memory.gauge(USE.scriptsAndCursors, () => this.#bytes);
    this.#bytesMax = Math.min(BYTES_MAX, ACCOUNT_SHARE * memory.maxBytes);
    this.#validate = validate;
  }

  get size(): number {
    return this.#scripts.size;
  }

  get loaded(): Iterable<Script> {
    return this.#loaded.keys();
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
    while (this.size > 1 && (this.size > SCRIPTS_MAX || this.#bytes > this.#bytesMax)) {
      const areLoadedMany = this.#loaded.size > SCRIPTS_MAX / 2 || this.#loadedBytes > this.#bytesMax / 2;
      const [oldest] = areLoadedMany || this.#others.size === 0 ? this.#loaded.keys() : this.#others;
      this.#drop(oldest!);
    }
    this.#others.add(script);
    return script;
  }

  /**
   * Records that a client has loaded a cached script, and returns whether that is new. `wallMs` is given if
   * the client uses this node.
   */
  markLoaded(script: Script, wallMs = this.#loaded.get(script) ?? 0): boolean {
    const isNew = this.#others.delete(script);
    if (isNew) this.#loadedBytes += script.text.length;
    this.#loaded.delete(script);
    this.#loaded.set(script, wallMs);
    return isNew;
  }

  /** `sha`: in any case. */
  find(sha: string): Script | undefined {
    return this.#scripts.get(sha) ?? this.#scripts.get(sha.toLowerCase());
  }

  /** Drops all scripts, except those that this node's clients have loaded after `wallMs`. */
  clear(wallMs = Number.POSITIVE_INFINITY): void {
    this.clearings++;
    for (const script of this.#scripts.values())
      if ((this.#loaded.get(script) ?? 0) <= wallMs) this.#drop(script);
  }

  #drop(script: Script): void {
    this.#scripts.delete(script.sha);
    this.#others.delete(script);
    this.#bytes -= script.text.length;
    if (this.#loaded.delete(script)) this.#loadedBytes -= script.text.length;
  }
}
