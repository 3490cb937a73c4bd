import type { Item } from "../items.ts";
import type { Job } from "../job.ts";

/**
 * Reads a file or a server. A source begins its own phase of `job.progress`, and throws `JobError` or
 * `FileError` if it cannot go on. The importer ends the iteration early after a failure, so a source closes
 * its resources in `finally`.
 */
export type Source = (
  location: string,
  job: Job,
  options: SourceOptions,
) => Iterable<ItemPage> | AsyncIterable<ItemPage>;

/** Items come in pages, because a promise for each would be slow. */
export type ItemPage = Iterable<Item>;

export interface SourceOptions {
  /** The names of the columns of CSV, or of the fields of JSON records. */
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
  /** The column or field that says when a key expires. */
  readonly ttlColumn?: string | undefined;
  /** A JSON null is left out, instead of being stored as text. */
  readonly omitsNulls?: boolean | undefined;
  /** Each row or record becomes a hash of all its columns or fields. */
  readonly hasWholeRows?: boolean | undefined;
  /** The separator of CSV. */
  readonly delimiter?: string | undefined;
  /** The encoding of a text file. */
  readonly encoding?: string | undefined;
}

/** If the user has named the column of the keys or values, a column such as `type` is the user's own data. */
export function hasNamedColumns({ keyColumn, valueColumn }: SourceOptions): boolean {
  return keyColumn !== undefined || valueColumn !== undefined;
}

/**
 * Whether a file without a column `value` is imported in whole rows: the user has named only the column of
 * the keys.
 */
export function mayHaveRows({ keyColumn, valueColumn }: SourceOptions): boolean {
  return keyColumn !== undefined && valueColumn === undefined;
}
