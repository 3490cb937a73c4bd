import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { getStringEntry } from "../../data/string.ts";
import type { Transaction } from "../../data/transaction.ts";
import { CommandError } from "../errors.ts";

/**
 * The value of a key, borrowed until the transaction is used again. Throws `DataError` if the key holds a
 * collection.
 */
export function getString(transaction: Transaction, key: Uint8Array): Uint8Array | undefined {
  return getStringEntry(transaction, key)?.value;
}

/** Throws `CommandError` if a string would be too long. */
export function checkLength(bytes: number): void {
  if (bytes > VALUE_BYTES_MAX) {
    throw new CommandError("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
  }
}
