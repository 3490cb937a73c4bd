import type { StepLimits } from "../../../protocol/step-limits.ts";
import { remedyFor } from "../../../protocol/step-limits.ts";
import { getStringEntry } from "../../data/string.ts";
import type { KeyEntry, Transaction } from "../../data/transaction.ts";
import { lengthOf, partOf } from "../../data/value-parts.ts";
import type { Work } from "../../data/work-meter.ts";
import { CommandError } from "../errors.ts";

const NOTHING = new Uint8Array(0);

/**
 * The value of a key, borrowed until the transaction is used again. Throws `DataError` if the key holds a
 * collection.
 */
export function getString(transaction: Transaction, key: Uint8Array): Uint8Array | undefined {
  return getStringEntry(transaction, key)?.value;
}

/** A string of which a command reads only the length and some parts. A missing key counts as empty. */
export class StringParts {
  readonly exists: boolean;
  readonly length: number;
  readonly #entry: KeyEntry | undefined;
  readonly #work: Work;

  /** The object is valid until the transaction is used again. Throws as `getString` does. */
  constructor(transaction: Transaction, key: Uint8Array) {
    this.#entry = getStringEntry(transaction, key, false);
    this.#work = transaction.work;
    this.exists = this.#entry !== undefined;
    this.length = this.#entry === undefined ? 0 : lengthOf(this.#entry);
  }

  /** The bytes in [start, end), as far as the string has them. They are borrowed until the next call. */
  read(start: number, end: number): Uint8Array {
    if (this.#entry === undefined) return NOTHING;
    const part = start === 0 && end >= this.length ? this.#entry.value : partOf(this.#entry, start, end);
    if (this.#entry.lacksValue) this.#work.chargeBytes(part.length);
    return part;
  }

  /** A byte beyond the end is 0. */
  at(offset: number): number {
    return (this.#entry?.lacksValue ? this.read(offset, offset + 1)[0] : this.#entry?.value[offset]) ?? 0;
  }
}

/** Throws `CommandError` if a string would be too long. */
export function checkLength(bytes: number, limits: StepLimits): void {
  if (bytes > limits.bulkBytesMax)
    throw new CommandError(
      `ERR string exceeds maximum allowed size (proto-max-bulk-len)${remedyFor(bytes, limits)}`,
    );
}
