import type { StepLimits } from "../../../protocol/step-limits.ts";
import { remedyFor } from "../../../protocol/step-limits.ts";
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
export function checkLength(bytes: number, limits: StepLimits): void {
  if (bytes > limits.bulkBytesMax)
    throw new CommandError(
      `ERR string exceeds maximum allowed size (proto-max-bulk-len)${remedyFor(bytes, limits)}`,
    );
}
