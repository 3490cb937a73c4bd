import type { Word } from "../support/server/resp-client.ts";

type Commands = readonly (readonly Word[])[];

/** A row of `module-samples.ts`. */
export interface ModuleSample {
  /** Creates a missing key, which the samples in `arguments` accept if the element is 7. */
  create(key: Word, element: Word): Commands;
  /** Adds distinct elements, which may be any text, to such a key. */
  add(key: string, elements: readonly string[]): string[][];
  /** Reads all of a key, and fails on a key of another type. A copy of the key has the same replies. */
  read(key: Word): Commands;
  /** See `ARGUMENTS` in `command-samples.ts`. */
  readonly arguments: Readonly<Record<string, readonly string[]>>;
  /** The commands that need a missing key, with the error that their samples get. */
  readonly creating: Readonly<Record<string, RegExp>>;
  /** Inline commands with their replies in RESP2, for each command of the type. They leave no key behind. */
  readonly cases: readonly (readonly [command: string, reply: string])[];
}
