import type { Transaction } from "./transaction.ts";

/** Counts the read of a key's value as a use for eviction, unless the client has sent CLIENT NO-TOUCH ON. */
export function noteRead(transaction: Transaction, key: Uint8Array): void {
  if (!transaction.scope.isNoTouch) transaction.touch(key);
}
