/** The keys of one keyspace, through the HTTP API. */

import type { SlotLocation } from "../../../protocol/client/slot-location.ts";
import type { KeyExplanation, QuorumSettings } from "../../../protocol/messages.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Api, hasCode, type Query } from "../api.ts";
import { base64Of, bytesOf, isSame, type JsonBytes } from "../bytes.ts";
import type { ItemPage } from "./search.ts";

export type Argument = string | number | Uint8Array;
export type Explanation = SlotLocation & KeyExplanation;

export interface ListedKey {
  readonly key: Uint8Array;
  readonly type: string;
}

const URL_KEY_BYTES_MAX = 4096;
export const KEY_CHANGED = "not saved: the key has changed since it was opened; copy your text, then refresh";

export class Store {
  readonly keyspace: string;
  /** `undefined`: the keyspace is not leaderless. */
  readonly conflicts: QuorumSettings["conflicts"] | undefined;
  readonly #api: Api;
  readonly #writing: Query;
  readonly #reading: Query;

  constructor(api: Api, keyspace: string, conflicts: Store["conflicts"], readsStale: boolean) {
    this.keyspace = keyspace;
    this.conflicts = conflicts;
    this.#api = api;
    this.#writing = { keyspace };
    this.#reading = { ...this.#writing, consistency: readsStale ? "stale" : undefined };
  }

  /** The same keys, without stale reads. */
  get consistent(): Store {
    return new Store(this.#api, this.keyspace, this.conflicts, false);
  }

  /** Reads up to `count` keys of a prefix in key order, and returns those that `matches` accepts. */
  async list(
    prefix: Uint8Array,
    after: Uint8Array | undefined,
    count: number,
    matches: (listed: ListedKey) => boolean,
  ): Promise<ItemPage<ListedKey, Uint8Array>> {
    const query = { ...this.#reading, prefix, after, limit: count + 1, keysOnly: 1, withTypes: 1 };
    const { body } = await this.#api.send("v1/keys", { query });
    const lines = fromUtf8(body).split("\n").slice(0, -1);
    const keys = lines.slice(0, count).map((line) => {
      const { key, type }: { key: JsonBytes; type: string } = JSON.parse(line);
      return { key: bytesOf(key), type };
    });
    if (lines.length <= count) return { items: keys.filter(matches), searched: keys.length, next: undefined };
    // The last key becomes a part of the next URL, so the page ends with a key that fits there.
    const searched = keys.findLastIndex(({ key }) => key.length <= URL_KEY_BYTES_MAX) + 1 || count;
    return { items: keys.slice(0, searched).filter(matches), searched, next: keys[searched - 1]!.key };
  }

  explain(key: Uint8Array): Promise<Explanation> {
    return this.#api.json("v1/explain", { query: { ...this.#reading, key } });
  }

  /** `etag` is `null` if the keyspace has no revisions. */
  get(key: Uint8Array): Promise<{ body: Uint8Array; etag: string | null }> {
    return this.#api.send("v1/keys", { query: { ...this.#reading, key } });
  }

  async siblings(key: Uint8Array): Promise<Uint8Array[]> {
    const query = { ...this.#reading, key };
    return (await this.#api.json<{ values: JsonBytes[] }>("v1/siblings", { query })).values.map(bytesOf);
  }

  /** Writes a string and keeps its TTL, unless its value is no longer `known`. */
  async put(key: Uint8Array, value: Uint8Array, known: Uint8Array | undefined): Promise<void> {
    if (known === undefined || this.conflicts !== undefined) return this.#checkAndPut(key, value, known);
    try {
      if ((await this.run(["SET", key, value, "IFEQ", known, "KEEPTTL"])) === null)
        throw new Error(KEY_CHANGED);
    } catch (error) {
      throw hasCode(error, "WRONG_TYPE") ? new Error(KEY_CHANGED) : error;
    }
  }

  /** Where keys have no revisions, a write between the check and the put goes unnoticed. */
  async #checkAndPut(key: Uint8Array, value: Uint8Array, known: Uint8Array | undefined): Promise<void> {
    // The check must not be a stale read.
    const current = this.consistent;
    const stored = await current.get(key).catch((error) => {
      if (hasCode(error, "NO_KEY")) return undefined;
      throw hasCode(error, "WRONG_TYPE") ? new Error(KEY_CHANGED) : error;
    });
    if (stored && known ? !isSame(stored.body, known) : stored || known) throw new Error(KEY_CHANGED);
    const ttlMs = stored && (await current.#ttlMs(key));
    const headers: Record<string, string> = {};
    if (stored?.etag) headers["if-match"] = stored.etag;
    else if (stored === undefined && this.conflicts === undefined) headers["if-none-match"] = "*";
    const query = { ...this.#writing, key, ttl: ttlMs && `${ttlMs}ms` };
    try {
      await this.#api.send("v1/keys", { method: "PUT", query, headers, body: value });
    } catch (error) {
      throw hasCode(error, "PRECONDITION_FAILED") ? new Error(KEY_CHANGED) : error;
    }
  }

  /**
   * Throws if the key has expired. The browser's clock may be wrong, so the node computes the time that is
   * left.
   */
  async #ttlMs(key: Uint8Array): Promise<number | undefined> {
    const { valueBytes, expiresAtMs } = await this.explain(key);
    if (valueBytes !== null && expiresAtMs === null) return undefined;
    const ttlMs = await this.run<number>(["PTTL", key]);
    if (ttlMs <= 0) throw new Error(KEY_CHANGED);
    return ttlMs;
  }

  async delete(key: Uint8Array): Promise<void> {
    await this.#api.send("v1/keys", { method: "DELETE", query: { ...this.#writing, key } });
  }

  /** Runs a Redis command. With `signal`, it has no timeout. */
  async run<Result>(command: readonly Argument[], signal?: AbortSignal): Promise<Result> {
    const { result } = await this.#api.json<{ result: Result }>("v1/command", {
      method: "POST",
      query: this.#reading,
      body: JSON.stringify(
        command.map((arg) => (arg instanceof Uint8Array ? { base64: base64Of(arg) } : arg)),
      ),
      ...(signal && { signal }),
    });
    return result;
  }
}
