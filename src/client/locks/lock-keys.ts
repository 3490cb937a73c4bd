/** The keys of a lock: their names, and how a client waits for one to change. */

import type { TransactionResult } from "../../../protocol/client/transaction-messages.ts";
import { keyOfLock } from "../../../protocol/lock-keys.ts";
import { FlotillaError } from "../errors.ts";
import type { ConditionalOperations } from "../transactions/compare-and-run.ts";
import type { Watcher, WatchOptions } from "../watch/watcher.ts";

/** The methods of `Client` that locks are built from. */
export interface LockStore {
  getText(key: string): Promise<string | undefined>;
  compareAndRun(request: ConditionalOperations): Promise<TransactionResult>;
  watch(options: WatchOptions): Watcher;
}

/** See `keyOfLock`. Throws `FlotillaError` (BAD_REQUEST). */
export function lockKeyOf(name: string): string {
  const key = keyOfLock(name);
  if (key !== undefined) return key;
  throw new FlotillaError(
    "BAD_REQUEST",
    "lock: name must not be empty, and may have braces only with a {hash tag}",
    "notDone",
  );
}

/** Waits until the key may no longer have `value`, the signal aborts or the client is closed. */
export async function untilReplaced(
  store: LockStore,
  key: string,
  value: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  const watcher = store.watch({ key, signal });
  try {
    await untilAborted(watcher.ready, signal);
    if (signal?.aborted || (await store.getText(key)) !== value) return;
    // A renewal writes the same value again.
    for await (const event of watcher) if (event.valueText !== value) return;
  } catch (error) {
    // The caller reads the key again, so it needs no history.
    if (!signal?.aborted && (error as FlotillaError).code !== "COMPACTED") throw error;
  } finally {
    watcher.close();
  }
}

/** Settles like `work`, or resolves when the signal aborts. */
export function untilAborted(work: Promise<unknown>, signal: AbortSignal | undefined): Promise<unknown> {
  return new Promise((resolve, reject) => {
    signal?.addEventListener("abort", resolve);
    if (signal?.aborted) resolve(undefined);
    work.then(resolve, reject).finally(() => signal?.removeEventListener("abort", resolve));
  });
}
