import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";

export const DATABASE_COLUMN = "db";

/** Reads the column or field of a file that holds the number of each key's Redis database. */
export class DatabaseColumn {
  readonly #job: Job;
  #first: string | undefined;

  constructor(job: Job) {
    this.#job = job;
  }

  /**
   * The `keyspace` of an item. The keyspace that the user chose receives the file's first database, and the
   * keys of other databases throw `Refusal`. A cell that is not a number may be the user's own data.
   */
  keyspaceOf(cell: unknown, line: number): string | undefined {
    if (cell === undefined || cell === "") return undefined;
    const text = typeof cell === "string" ? cell : JSON.stringify(cell);
    const number = /^\s*(?:db)?0*(\d{1,9})(?:\.0+)?\s*$/i.exec(text)?.[1];
    if (number === undefined) {
      const reason = `"${shorten(text)}" is not the number of a database, so it is not imported, and such keys all go into one keyspace`;
      this.#job.omissions.hold("file: database", "skipped", { line }, reason);
      return undefined;
    }
    if (this.#job.keyspace === undefined) return number === "0" ? DEFAULT_KEYSPACE : number;
    this.#first ??= number;
    if (number === this.#first) return undefined;
    throw new Refusal(
      `the key belongs to database ${number}, but --keyspace already receives database ${this.#first}; omit --keyspace to keep the databases apart`,
    );
  }
}
