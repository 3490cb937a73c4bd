/**
 * Optimistic transactions. A function reads keys and buffers its writes. One request then compares all keys
 * that it has read, and applies the writes if none has changed. Otherwise the function runs again.
 *
 * That request is the serialization point: the function has seen exactly the values that the keys have at
 * that moment. So it does no harm if a key that was read as missing has been created and deleted in between.
 *
 * A function that only reads would starve among writers. So a failed comparison returns the current values of
 * its keys, and an attempt that uses only this snapshot and writes nothing needs no comparison.
 */
import type { KeyComparison, KeyOperation } from "../../../protocol/client/transaction-messages.ts";
import { optionsOf, unchecked } from "../../lib/arguments.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { REVISED_VALUE, type RevisedValue } from "../answers.ts";
import { key as parseKey, value as parseValue } from "../argument-types.ts";
import type { Bytes } from "../bytes.ts";
import { atCaller } from "../call-site.ts";
import { rejectionFor } from "../checked-methods.ts";
import { FlotillaError } from "../errors.ts";
import { CLEAR, type ExpiryOptions } from "../expiry.ts";
import type { KeyRunner } from "../keyspace-runner.ts";
import type { RequestRunner } from "../request-runner.ts";
import { type Comparison, compareAndRun, putOperation } from "./compare-and-run.ts";

/**
 * The keys, as one attempt of a transaction sees them. Reads are repeatable, and see the attempt's own
 * writes.
 */
export interface Transaction {
  get(key: Bytes): Promise<Uint8Array | undefined>;
  getText(key: Bytes): Promise<string | undefined>;
  /** Takes effect when the transaction commits. */
  put(key: Bytes, value: Bytes, options?: ExpiryOptions): void;
  /** Takes effect when the transaction commits. */
  delete(key: Bytes): void;
}

export interface TransactionOptions {
  /** How often the function may run before the transaction rejects with CONFLICT. Default 32. */
  readonly attemptsMax?: number | undefined;
  /**
   * The `fence` of a lock. If the lock is no longer held at the commit, the transaction rejects with
   * LOCK_LOST. The fence counts toward the limit of keys that a transaction may read.
   */
  readonly fence?: Comparison | undefined;
}

export type ParsedTransactionOptions = Omit<TransactionOptions, "fence"> & { readonly fence?: KeyComparison };

export type TransactionBody<T> = (transaction: Transaction) => T | Promise<T>;

/** By key: values that existed at one moment during the call. */
type Snapshot = ReadonlyMap<string, RevisedValue>;

const ATTEMPTS_MAX = 32;
const BACKOFF_FIRST_MS = 2;
const BACKOFF_MAX_MS = 500;
const expiryOptions = optionsOf<ExpiryOptions>({
  ttlMs: unchecked,
  expiresAtMs: unchecked,
  keepTtl: unchecked,
});

export async function runTransaction<T>(
  keys: KeyRunner,
  runner: Pick<RequestRunner, "pause" | "drawToken">,
  body: TransactionBody<T>,
  { attemptsMax = ATTEMPTS_MAX, fence }: ParsedTransactionOptions = {},
): Promise<T> {
  let snapshot: Snapshot = new Map();
  for (let number = 1; ; number++) {
    const attempt = new Attempt(keys, snapshot);
    let outcome: { readonly value: T } | { readonly error: unknown };
    try {
      outcome = { value: await body(attempt) };
    } catch (error) {
      outcome = { error };
    }
    // An exception is validated like a result, because it may come from values that never existed together.
    const conflict = await attempt.finish("value" in outcome, fence);
    if (conflict === undefined) {
      if ("value" in outcome) return outcome.value;
      throw outcome.error;
    }
    if (fence !== undefined && !(await holds(keys, fence))) {
      const message =
        "transaction: the lock of its fence is no longer held, or belongs to another keyspace; nothing was changed";
      throw atCaller(new FlotillaError("LOCK_LOST", message, "notDone"), undefined);
    }
    if (number >= attemptsMax) {
      const message = `transaction: other writes changed its keys in each of ${number} attempts; nothing was changed`;
      throw atCaller(new FlotillaError("CONFLICT", message, "notDone"), undefined);
    }
    snapshot = conflict;
    const ceilingMs = Math.min(BACKOFF_MAX_MS, BACKOFF_FIRST_MS * 2 ** (number - 1));
    await runner.pause(runner.drawToken() % ceilingMs);
  }
}

async function holds(keys: KeyRunner, comparison: KeyComparison): Promise<boolean> {
  return (await compareAndRun(keys, { compare: [comparison], success: [], failure: [] }, "transaction"))
    .succeeded;
}

class Attempt implements Transaction {
  readonly #keys: KeyRunner;
  readonly #snapshot: Snapshot;
  /** By key. */
  readonly #reads = new Map<string, Promise<Uint8Array | undefined>>();
  /** One for each read that has returned. */
  readonly #comparisons: KeyComparison[] = [];
  /** By key: the last write. */
  readonly #writes = new Map<string, KeyOperation>();
  /** No comparison can validate what the function has concluded from this error. */
  #failedRead: unknown;
  #isOver = false;

  constructor(keys: KeyRunner, snapshot: Snapshot) {
    this.#keys = keys;
    this.#snapshot = snapshot;
  }

  async get(key: Bytes): Promise<Uint8Array | undefined> {
    const value = await this.#get(key, "tx.get");
    return value && new Uint8Array(value);
  }

  async getText(key: Bytes): Promise<string | undefined> {
    const value = await this.#get(key, "tx.getText");
    return value && fromUtf8(value);
  }

  put(key: Bytes, value: Bytes, options?: ExpiryOptions): void {
    const put = this.#parse("tx.put", (method) => {
      const expiry = { ...expiryOptions(options, "options", method) };
      return putOperation(
        parseKey(key, "key", method),
        parseValue(value, "value", method),
        expiry,
        "options",
        method,
      );
    });
    const name = nameOf(put.key);
    const earlier = this.#writes.get(name);
    // The deadline to keep is the one that the replaced write would have left.
    if (put.expiry !== "keep" || earlier === undefined) this.#writes.set(name, put);
    else this.#writes.set(name, { ...put, ...(earlier.kind === "put" ? earlier : CLEAR), value: put.value });
  }

  delete(key: Bytes): void {
    const bytes = this.#parse("tx.delete", (method) => parseKey(key, "key", method));
    this.#writes.set(nameOf(bytes), { kind: "delete", key: bytes });
  }

  /**
   * Validates the reads, and with `commits` applies the writes. After a conflict, returns the snapshot for
   * the next attempt.
   */
  async finish(commits: boolean, fence: KeyComparison | undefined): Promise<Snapshot | undefined> {
    this.#isOver = true;
    if (commits && this.#failedRead !== undefined) throw this.#failedRead;
    const compare = this.#comparisons.concat(fence ?? []);
    const success = commits ? [...this.#writes.values()] : [];
    if (success.length === 0 && fence === undefined) {
      if (compare.every(({ key }) => this.#snapshot.has(nameOf(key)))) return undefined;
      try {
        return await this.#commit(
          compare,
          [],
          compare.map(({ key }) => ({ kind: "get", key })),
        );
      } catch (error) {
        // The keys may no longer fit a snapshot.
        const { code } = error as FlotillaError;
        if (code !== "TOO_LARGE" && code !== "WRONG_TYPE") throw error;
      }
    }
    return await this.#commit(compare, success, []);
  }

  async #commit(
    compare: KeyComparison[],
    success: KeyOperation[],
    failure: KeyOperation[],
  ): Promise<Snapshot | undefined> {
    const { succeeded, results } = await compareAndRun(
      this.#keys,
      { compare, success, failure },
      "transaction",
    );
    if (succeeded) return undefined;
    return new Map(failure.map(({ key }, index) => [nameOf(key), results[index] as RevisedValue]));
  }

  #get(given: Bytes, method: string): Promise<Uint8Array | undefined> | Uint8Array | undefined {
    const key = this.#parse(method, () => parseKey(given, "key", method));
    const name = nameOf(key);
    const write = this.#writes.get(name);
    if (write !== undefined) return write.kind === "put" ? write.value : undefined;
    const read = this.#reads.get(name) ?? this.#read(key, name);
    this.#reads.set(name, read);
    return read;
  }

  async #read(key: Uint8Array, name: string): Promise<Uint8Array | undefined> {
    const request = { kind: "getWithRevision", key, consistency: "linearizable" } as const;
    try {
      const found =
        this.#snapshot.get(name) ??
        (await this.#keys.run(request, REVISED_VALUE, { slot: this.#keys.slotOf(key) }));
      this.#comparisons.push(unchanged(key, found));
      return found.value;
    } catch (error) {
      this.#failedRead ??= error;
      throw error;
    }
  }

  #parse<T>(method: string, parse: (method: string) => T): T {
    if (this.#isOver)
      throw new FlotillaError(
        "BAD_REQUEST",
        `${method}: the transaction has ended; await all work in its function`,
        "notDone",
      );
    try {
      return parse(method);
    } catch (error) {
      throw rejectionFor(method, error);
    }
  }
}

function unchanged(key: Uint8Array, { value, revision }: RevisedValue): KeyComparison {
  // A stored key has no revision until its group has applied its first record of effects.
  if (value !== undefined && revision === 0) return { kind: "value", key, value };
  return { kind: "revision", key, revisions: [revision] };
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key).toString("latin1");
}
