import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { quoteKey } from "../../protocol/quote-key.ts";
import { bytesAsJson } from "../lib/json-bytes.ts";
import { RdbError } from "../redis/rdb/value.ts";
import { Refusal, type RefusedItem } from "./items.ts";
import type { Job } from "./job.ts";
import { isRejection } from "./retries.ts";

/** With `isPart`, the reason names the part of the keyspace that is skipped, such as an index. */
type Subject = Pick<RefusedItem, "keyspace" | "key" | "line"> & { readonly isPart?: boolean };

const LISTED_MAX = 1000;
const LISTED_KEY_BYTES_MAX = 1024;

/**
 * What an import or export cannot carry over. All of it goes to standard error, and the first part also into
 * the JSON result.
 */
export class Refusals {
  count = 0;
  readonly listed: unknown[] = [];
  readonly #job: Job;

  constructor(job: Job) {
    this.#job = job;
  }

  add({ keyspace, key, line, isPart }: Subject, reason: string): void {
    const where = [
      line !== undefined && `line ${line}`,
      keyspace !== undefined &&
        (keyspace !== DEFAULT_KEYSPACE || key === undefined) &&
        `${isPart ? "in " : ""}keyspace ${keyspace}`,
      key !== undefined && `key ${quoteKey(key)}`,
    ].filter(Boolean);
    this.#job.warn(`skipped${where.length === 0 ? "" : ` ${where.join(", ")}`}: ${reason}`);
    if (this.count++ >= LISTED_MAX) return;
    this.listed.push({
      keyspace,
      key: key && bytesAsJson(key.subarray(0, LISTED_KEY_BYTES_MAX)),
      line,
      reason,
    });
  }

  /** Throws `error` again unless it concerns only this subject. */
  addError(subject: Subject, error: unknown): void {
    if (!(error instanceof Refusal || error instanceof RdbError || isRejection(error))) throw error;
    this.add(subject, error.message);
  }
}
