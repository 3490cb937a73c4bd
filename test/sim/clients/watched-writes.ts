/**
 * The writes that watchers follow. Every value begins with a unique id, so the committed writes show whether
 * a request took effect once. Transfers between the accounts of one hash tag are conditional transactions,
 * and keep the sum at 0. A missing account has 0. Each tag also has one shared account, and transfers between
 * those span shards.
 */
import type { Client } from "../../../src/client/cluster-client.ts";
import { nameOfBytes } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { CommittedWrite } from "../checks/committed-writes.ts";
import { type ModelKey, StoreModel } from "../checks/store-model.ts";
import type { ActionResult, LibraryClient } from "./library-client.ts";

/** Sorts before the ranges that other clients scan. */
export const WATCHED_PREFIX = "b.";
export const WATCHED_TAGS = ["{a}", "{b}", "{c}", "{d}"].map((tag) => WATCHED_PREFIX + tag);
const STRINGS = ["s0", "s1", "s2"];
const ACCOUNTS = ["account0", "account1", "account2"];
const SHARED_ACCOUNT = "shared";
const HASH = "hash";
/** What follows a tag. */
export const WATCHED_NAMES = [...STRINGS, ...ACCOUNTS, SHARED_ACCOUNT, HASH];

const PADDING_MAX = 60;
const SHORT_TTL_MS_MAX = 500;
const LONG_TTL_MS = 3_600_000;
const ATTEMPTS_MAX = 4;

export class WatchedWrites {
  readonly #random: Random;
  readonly #spansShards: boolean;
  readonly #outcomes = new Map<string, ActionResult["outcome"]>();

  /** `spansShards`: batches and transfers may use several shards. */
  constructor(random: Random, spansShards: boolean) {
    this.#random = random;
    this.#spansShards = spansShards;
  }

  /** Performs one random write. Only a keyspace without the keys of other clients is flushed. */
  async write(library: LibraryClient): Promise<void> {
    let id: string | undefined;
    const newId = (): string => {
      id = `w${this.#outcomes.size}`;
      // That stays so if a transaction begins another attempt.
      this.#outcomes.set(id, "failed");
      return id;
    };
    const { outcome } = await library.use(async (client) => {
      if (!(await this.#perform(client, newId))) id = undefined;
    });
    if (id !== undefined) this.#outcomes.set(id, outcome);
  }

  /** The first violation in the writes of a whole run. */
  problemOf(writes: readonly CommittedWrite[]): string | undefined {
    const model = new StoreModel();
    const committed = new Set<string>();
    const changes = new Set<string>();
    // This brings the parts of a transaction across groups together, and keeps the order of each key's
    // writes.
    const ordered = writes.toSorted((a, b) => a.commitMs - b.commitMs);
    let hasAccounts = false;
    for (const [at, { mutations, revision, commitMs }] of ordered.entries()) {
      // The steps of a batch across groups share a record, and several of them may write a key.
      const ids = new Map<string, string>();
      for (const mutation of mutations) {
        const key = "key" in mutation ? nameOfBytes(mutation.key) : undefined;
        if (key?.startsWith(WATCHED_PREFIX) !== true && mutation.kind !== "clear") continue;
        model.apply(mutation, revision);
        hasAccounts ||= key !== undefined && isAccount(key);
        const isString = "value" in mutation && !key?.endsWith(HASH);
        const id = isString ? nameOfBytes(mutation.value).split(" ")[0]! : "";
        if (id !== "") ids.set(`${id} ${key}`, id);
      }
      for (const [change, id] of ids) {
        if (changes.has(change)) return `the write ${id} causes events again at revision ${revision}`;
        if (this.#outcomes.get(id) === "failed") return `the write ${id} was refused, but causes events`;
        committed.add(id);
        changes.add(change);
      }
      if (ordered[at + 1]?.commitMs === commitMs) continue;
      const unbalanced = hasAccounts ? unbalancedAccounts(model.keys) : undefined;
      if (unbalanced !== undefined) return `${unbalanced} at revision ${revision}`;
      hasAccounts = false;
    }
    const lost = [...this.#outcomes].find(([id, outcome]) => outcome === "done" && !committed.has(id));
    return lost && `the write ${lost[0]} was acknowledged, but causes no event`;
  }

  /** Resolves to whether the write's condition has held. */
  async #perform(client: Client, newId: () => string): Promise<boolean> {
    const random = this.#random;
    const pick = (names: readonly string[]): string => names[random.below(names.length)]!;
    const tag = pick(WATCHED_TAGS);
    const key = tag + pick(STRINGS);
    const newValue = (): string => `${newId()} ${"x".repeat(random.below(PADDING_MAX))}`;
    const ttlMs = random.below(3) === 0 ? LONG_TTL_MS : 1 + random.below(SHORT_TTL_MS_MAX);
    const drawn = random.below(40);
    const isShared = this.#spansShards && random.below(2) === 0;
    const accounts = isShared
      ? WATCHED_TAGS.map((each) => each + SHARED_ACCOUNT)
      : ACCOUNTS.map((name) => tag + name);
    if (drawn < 10) await this.#transfer(client, accounts, newId);
    else if (drawn < 12) await this.#audit(client, accounts);
    else if (drawn < 18) await client.put(key, newValue(), random.below(2) === 0 ? { ttlMs } : {});
    else if (drawn < 22) {
      const compare = [{ key, exists: random.below(2) === 0 }];
      const success = [{ put: key, value: newValue() }, { delete: tag + HASH }];
      return (await client.compareAndRun({ compare, success, failure: [{ get: key }] })).succeeded;
    } else if (drawn < 24) return client.compareAndSet(key, undefined, newValue());
    else if (drawn < 28) {
      const value = newValue();
      const keys = STRINGS.map((name) => (this.#spansShards ? pick(WATCHED_TAGS) : tag) + name);
      await client.batch(
        keys.map((each) => [each, value] as const),
        { atomic: true },
      );
    } else if (drawn < 30) await client.delete(key);
    else if (drawn < 32) await client.expire(tag + pick([...STRINGS, HASH]), ttlMs);
    else if (drawn < 34) await client.persist(key);
    else if (drawn < 36) await client.command(["APPEND", key, newValue()]);
    else if (drawn < 39 || client.keyspaceName === "default")
      await client.command(["HSET", tag + HASH, `f${random.below(8)}`, "x".repeat(random.below(600))]);
    else await client.command(["FLUSHDB"]);
    return true;
  }

  #transfer(client: Client, accounts: readonly string[], newId: () => string): Promise<void> {
    const keys = [...accounts];
    while (keys.length > 2) keys.splice(this.#random.below(keys.length), 1);
    const amount = 1 + this.#random.below(100);
    return client.transaction(
      async (transaction) => {
        const id = newId();
        for (const [at, key] of keys.entries()) {
          const balance = balanceOf(await transaction.getText(key));
          transaction.put(key, `${id} ${balance + (at === 0 ? -amount : amount)}`);
        }
      },
      { attemptsMax: ATTEMPTS_MAX },
    );
  }

  async #audit(client: Client, accounts: readonly string[]): Promise<void> {
    const values = await client.transaction(
      async (transaction) => {
        const read = [];
        for (const key of accounts) read.push(await transaction.getText(key));
        return read;
      },
      { attemptsMax: ATTEMPTS_MAX },
    );
    if (values.reduce((sum, value) => sum + balanceOf(value), 0) !== 0)
      throw new Error(`a transaction has read the accounts ${accounts}, whose sum is not 0: ${values}`);
  }
}

/** Names accounts whose sum is not 0. */
export function unbalancedAccounts(keys: readonly ModelKey[]): string | undefined {
  const sums = new Map<string, number>();
  for (const { keyspace, key, value } of keys) {
    if (!isAccount(key)) continue;
    const set = key.endsWith(SHARED_ACCOUNT) ? "that the tags share" : key.slice(0, -1);
    const name = `the accounts ${set} of keyspace ${keyspace ?? 0}`;
    sums.set(name, (sums.get(name) ?? 0) + balanceOf(value));
  }
  return [...sums].find(([, sum]) => sum !== 0)?.join(" have the sum ");
}

function isAccount(key: string): boolean {
  return key.startsWith(WATCHED_PREFIX) && [...ACCOUNTS, SHARED_ACCOUNT].some((name) => key.endsWith(name));
}

function balanceOf(value: string | undefined): number {
  return Number(value?.split(" ")[1] ?? 0);
}
