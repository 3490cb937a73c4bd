import { LOWEST_LIMITS, type StepLimits } from "../../../protocol/step-limits.ts";
import { TransactionAborted } from "../../data/errors.ts";

/**
 * The leader executes no further step of a pipeline once the pipeline has logged `FULL_LOGGED_BYTES`, or has
 * edited values with a total size of `FULL_EDITED_BYTES`.
 */
export const FULL_LOGGED_BYTES = 512 * 1024;
export const FULL_EDITED_BYTES = 16 * 1024 * 1024;
/**
 * Limits the bytes of the pages that one step edits or copies, because each replica rewrites all those pages
 * without yielding to the event loop.
 */
const REWRITTEN_PAGE_BYTES_MAX = 128 * 1024 * 1024;

/** The byte counts of one step. */
interface StepBytes {
  mutations: number;
  reply: number;
  values: number;
  /** The part of `values` in chunks that the edits leave alone. It counts only toward the limit of a step. */
  untouched: number;
  pages: number;
}

export interface SizeMark {
  readonly step: Readonly<StepBytes>;
  readonly writtenPages: number;
}

/**
 * Counts the bytes of a transaction, for its current step and as a whole.
 *
 * The size limit of a step applies to two sums: the bytes that the log must hold, and the length of the
 * edited values, which every replica may have to move. For example, an APPEND of one byte to a large value
 * logs little, but counts with the whole value. A key that is written several times counts only once. Edited
 * and copied pages have a limit of their own.
 */
export class WriteSizes {
  readonly step: StepBytes = { mutations: 0, reply: 0, values: 0, untouched: 0, pages: 0 };
  #limits = LOWEST_LIMITS;
  /** The sums of the earlier steps. */
  #loggedBytes = 0;
  #editedBytes = 0;
  /** The hashes of the pages written so far, so that a page counts only once. */
  #writtenPages: Set<number> | undefined;

  /** About the size of the writes and replies in the log. */
  get loggedBytes(): number {
    return this.#loggedBytes + this.stepLoggedBytes;
  }

  get stepLoggedBytes(): number {
    return this.step.mutations + this.step.reply;
  }

  /** The total size of the values and pages that the transaction edits. */
  get editedBytes(): number {
    return this.#editedBytes + this.step.values - this.step.untouched + this.step.pages;
  }

  /** An approximate upper bound on the bytes that the transaction adds to its keyspace. */
  get addedBytes(): number {
    return this.loggedBytes + this.editedBytes;
  }

  begin(limits: StepLimits): void {
    this.#limits = limits;
    this.#loggedBytes = 0;
    this.#editedBytes = 0;
    this.rollBack();
  }

  nextStep(): void {
    this.#loggedBytes = this.loggedBytes;
    this.#editedBytes = this.editedBytes;
    this.#clearStep();
  }

  rollBack(): void {
    this.#writtenPages = undefined;
    this.#clearStep();
  }

  mark(): SizeMark {
    return { step: { ...this.step }, writtenPages: this.#writtenPages?.size ?? 0 };
  }

  returnTo({ step, writtenPages }: SizeMark): void {
    Object.assign(this.step, step);
    this.#writtenPages &&= new Set(this.#writtenPages.values().take(writtenPages));
  }

  countValue(bytes: number, untouchedBytes = 0): void {
    this.step.untouched += untouchedBytes;
    this.step.values += bytes;
    const { stepBytesMax, remedy } = this.#limits;
    if (this.step.values <= stepBytesMax) return;
    throw new TransactionAborted(
      "TOO_LARGE",
      `the edited values of a transaction may have at most ${stepBytesMax} bytes, and each counts with its full length; nothing was changed${remedy}`,
    );
  }

  /** Counts `bytes` only for the first write of the page with this `hashOfPage`. */
  countPage(hash: number, bytes: number): void {
    this.#writtenPages ??= new Set();
    const { size } = this.#writtenPages;
    if (this.#writtenPages.add(hash).size > size) this.countPages(bytes);
  }

  countPages(bytes: number): void {
    this.step.pages += bytes;
    if (this.step.pages <= REWRITTEN_PAGE_BYTES_MAX) return;
    throw new TransactionAborted(
      "TOO_LARGE",
      `a transaction may rewrite or copy at most ${REWRITTEN_PAGE_BYTES_MAX} bytes of collections; nothing was changed`,
    );
  }

  #clearStep(): void {
    const { step } = this;
    step.mutations = 0;
    step.reply = 0;
    step.values = 0;
    step.untouched = 0;
    step.pages = 0;
  }
}
