import { KEY_TYPE_ROWS, type KeyType } from "../../protocol/key-types.ts";
import { equalBytes } from "../lib/bytes.ts";
import { globMatches, globPrefix } from "../lib/glob.ts";

/**
 * The keys that the user leaves behind on purpose, in all keyspaces. They are no omissions. A job neither
 * copies nor compares them, and never deletes them in its target.
 */
export class Exclusions {
  readonly #patterns: readonly Uint8Array[];
  readonly #types: ReadonlySet<string>;

  /** `patterns` are those of Redis' KEYS. For `types`, see `hasType`. */
  constructor(patterns: readonly Uint8Array[], types: readonly string[] = []) {
    this.#patterns = patterns;
    this.#types = new Set(types.map(canonicalType));
  }

  /** If this is false, the name of a key decides alone, so a job need not ask for its type. */
  get hasTypes(): boolean {
    return this.#types.size > 0;
  }

  /** Equal for the same patterns and types, in any order. */
  get fingerprint(): string {
    const patterns = new Set(this.#patterns.map((pattern) => Buffer.from(pattern).toString("hex")));
    return Bun.hash(JSON.stringify([[...patterns].sort(), [...this.#types].sort()])).toString(36);
  }

  hasName(key: Uint8Array): boolean {
    return this.#patterns.some((pattern) => globMatches(pattern, key));
  }

  /** `false`: no name that begins with `prefix` is excluded. */
  mayHavePrefix(prefix: Uint8Array): boolean {
    return this.#patterns
      .map(globPrefix)
      .some((own) => equalBytes(own.subarray(0, prefix.length), prefix.subarray(0, own.length)));
  }

  /** `type` is a reply of TYPE, such as `ReJSON-RL` or `vectorset`, or a `KeyType`, such as `json`. */
  hasType(type: string | undefined): boolean {
    return type !== undefined && this.#types.has(canonicalType(type));
  }
}

function canonicalType(type: string): string {
  const name = type.toLowerCase();
  return Object.hasOwn(KEY_TYPE_ROWS, name) ? KEY_TYPE_ROWS[name as KeyType].redisName.toLowerCase() : name;
}
