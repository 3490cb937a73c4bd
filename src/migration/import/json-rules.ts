import { quoteKey } from "../../../protocol/quote-key.ts";
import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import type { JsonFields } from "./json-fields.ts";
import type { JsonRecord } from "./json-pages.ts";
import { bytesOf } from "./json-values.ts";
import type { SourceOptions } from "./source.ts";
import { expiryOf } from "./time-to-live.ts";

/** U+FFFD in JSON text, as it is or escaped. */
const REPLACEMENT_CHARACTER = /\ufffd|(?<!\\)(?:\\\\)*\\ufffd/i;
const NAMED_KEYS_MAX = 20;

/**
 * The rules for keys, nulls and times to live in one JSON file. A result that may surprise the user causes a
 * notice at its first line.
 */
export class JsonRules {
  readonly omitsNulls: boolean;
  omittedNulls = 0;
  readonly #job: Job;
  readonly #options: SourceOptions;
  readonly #notices = new Set<string>();
  #damagedKeys = 0;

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
  expiryOf(fields: JsonFields, line: number): number | undefined {
    const { ttlColumn } = this.#options;
    if (ttlColumn === undefined) return undefined;
    const name = plainName(ttlColumn);
    if (!fields.has(name))
      this.notice("ttl", line, `the record has no field "${ttlColumn}", so it gets no time to live`);
    const value = fields.get(name) ?? "";
    return expiryOf(typeof value === "string" ? value : JSON.stringify(value), this.#job);
  }

  /** Warns if the tool that has dumped a key seems to have replaced bytes that are not UTF-8. */
  noteDamage(key: Uint8Array, { json, line }: JsonRecord): void {
    if (!REPLACEMENT_CHARACTER.test(json)) return;
    if (++this.#damagedKeys > NAMED_KEYS_MAX) this.notice("damage", line, "more keys contain U+FFFD");
    else
      this.#job.warn(
        `line ${line}: the key ${quoteKey(key)} contains U+FFFD, so the dump has probably lost binary data; an RDB file has the exact bytes`,
      );
  }

  /** Warns only once of each kind. */
  notice(kind: string, line: number, text: string): void {
    if (this.#notices.has(kind)) return;
    this.#notices.add(kind);
    this.#job.warn(`line ${line}: ${text}`);
  }
}
