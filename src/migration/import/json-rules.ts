import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import type { JsonFields } from "./json-fields.ts";
import type { JsonRecord } from "./json-pages.ts";
import { bytesOf } from "./json-values.ts";
import type { SourceOptions } from "./source.ts";
import { type Expiry, expiryOf, NO_EXPIRY } from "./time-to-live.ts";

/** U+FFFD in JSON text, as it is or escaped. */
const REPLACEMENT_CHARACTER = /\ufffd|(?<!\\)(?:\\\\)*\\ufffd/i;

/**
 * The rules for keys, nulls and times to live in one JSON file. A result that may surprise the user causes a
 * notice at its first line, and lost data is an omission.
 */
export class JsonRules {
  readonly omitsNulls: boolean;
  omittedNulls = 0;
  readonly #job: Job;
  readonly #options: SourceOptions;
  readonly #notices = new Set<string>();
  #hasTtlField: boolean | undefined;

  constructor(job: Job, options: SourceOptions) {
    this.#job = job;
    this.#options = options;
    this.omitsNulls = options.omitsNulls === true;
  }

  /** `name` is a `plainName`. Throws `Refusal`. */
  keyOf(fields: JsonFields, name: string, line: number): Uint8Array {
    const parsed = fields.get(name);
    if (parsed === undefined) throw new Refusal("the key is null");
    const key = fields.exact(name, "string");
    if (typeof parsed === "object" && typeof key === "string")
      this.notice(
        "key",
        line,
        `the key is a JSON object or array, so its text becomes the key: ${shorten(key)}`,
      );
    return bytesOf(key);
  }

  /** Whether a value or an element is imported. */
  keeps(value: unknown, line: number): boolean {
    if (value !== null) return true;
    if (this.omitsNulls) this.omittedNulls++;
    else this.notice("null", line, 'a null is stored as the text "null"; --omit-nulls leaves nulls out');
    return !this.omitsNulls;
  }

  /** The expiry time from the field of `--ttl-column`. Throws `Refusal`. */
  expiryOf(fields: JsonFields): Expiry {
    const { ttlColumn } = this.#options;
    if (ttlColumn === undefined) return NO_EXPIRY;
    const name = plainName(ttlColumn);
    this.#hasTtlField ||= fields.has(name);
    return expiryOf(fields.cell(name), this.#job);
  }

  /** Call it after the last record. Only keys that expire need the field of `--ttl-column`. */
  finish(): void {
    if (this.#hasTtlField !== false) return;
    const reason = `no record has the field "${this.#options.ttlColumn}" of --ttl-column, so no key expires`;
    this.#job.omissions.add("altered", {}, reason);
  }

  /** Reports a key in which the tool that has dumped it seems to have replaced bytes that are not UTF-8. */
  noteDamage(key: Uint8Array, { json, line }: JsonRecord): void {
    if (!REPLACEMENT_CHARACTER.test(json) || this.#job.exclusions?.hasName(key)) return;
    const reason =
      "it contains U+FFFD, so the dump has probably lost binary data; an RDB file has the exact bytes";
    this.#job.omissions.add("altered", { line, key }, reason);
  }

  /** Reports a loss that may concern many keys, at the first of them. */
  noteLoss(line: number, reason: string): void {
    this.#job.omissions.hold(`file: ${reason}`, "altered", { line }, reason);
  }

  /** Warns only once of each kind. */
  notice(kind: string, line: number, text: string): void {
    if (this.#notices.has(kind)) return;
    this.#notices.add(kind);
    this.#job.warn(`line ${line}: ${text}`);
  }
}
