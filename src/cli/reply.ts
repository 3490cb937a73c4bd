/** What a command answers: as text for people, as JSON for programs, or as plain bytes. */

import type { KeyValue } from "../../protocol/messages.ts";
import { bytesAsJson } from "../lib/json-bytes.ts";
import { quoteWithin, wrapped } from "./layout.ts";
import type { Look } from "./look.ts";
import { quote, quoteIfNeeded } from "./quoting.ts";
import { GAP, plainTable } from "./table.ts";

export interface Reply {
  /** `false`: the answer is no (no such key, a condition that did not hold); the exit code is 1. */
  readonly ok: boolean;
  /** Replaces the exit code that follows from `ok`. */
  readonly exitCode?: number;
  /** Lines without a final newline. */
  text(look: Look): string;
  /** The text is a value, which can be copied: its lines are not broken. */
  readonly isValue?: true;
  /**
   * Says that the reply is incomplete, or explains it. Printed to standard error, so that it does not mix
   * with the data.
   */
  readonly notice?: string | undefined;
  /** A value for `JSON.stringify`. */
  json(): unknown;
  /** Fetches the next part of a long reply; called once this part was shown. */
  readonly next?: () => Promise<Reply>;
  /** Asks again after a while (`--watch`). */
  readonly again?: { readonly afterMs: number; ask(): Promise<Reply> };
  /** The bytes for `--raw`; without it the text is printed. */
  raw?(): Uint8Array;
}

/** The text of a reply, in lines that fit the terminal. */
export function shownText(reply: Reply, look: Look): string {
  const text = reply.text(look);
  return reply.isValue === true ? text : wrapped(text, look.columns);
}

/** A word or sentence, and the same as JSON. */
export function textReply(ok: boolean, text: string, json: unknown): Reply {
  return { ok, text: () => text, json: () => json };
}

export function valueReply(value: Uint8Array | undefined): Reply {
  return {
    ok: value !== undefined,
    isValue: true,
    text: (look) => (value === undefined ? "(nil)" : valueText(value, look)),
    json: () => ({ found: value !== undefined, value: value === undefined ? null : bytesAsJson(value) }),
    raw: () => value ?? new Uint8Array(),
  };
}

/** A value that would fill more than a terminal is cut. */
function valueText(value: Uint8Array, { columns, rows }: Look): string {
  if (columns === undefined || rows === undefined) return quote(value);
  const shown = quoteWithin(value, columns * Math.max(1, rows - 3));
  return shown.endsWith('"') ? shown : `${shown}\nflotilla get --raw prints all of it.`;
}

export function integerReply(value: bigint): Reply {
  const number = Number(value);
  return {
    ok: true,
    text: () => `(integer) ${value}`,
    // Most JSON parsers would round larger numbers.
    json: () => ({ value: Number.isSafeInteger(number) ? number : String(value) }),
    raw: () => Buffer.from(String(value)),
  };
}

/** `nextKey`: the key that follows the last entry, if there is one. */
export function entriesReply(entries: readonly KeyValue[], keysOnly: boolean, nextKey?: Uint8Array): Reply {
  const more = nextKey !== undefined;
  return {
    ok: true,
    notice: nextKey && continuation(nextKey),
    text: (look) => {
      const lines = look.tables
        ? [entriesTable(entries, keysOnly, look)]
        : entries.map((e) => entryLine(e, keysOnly));
      if (entries.length === 0) lines.splice(0, lines.length, "(no keys)");
      return lines.join("\n");
    },
    json: () => ({
      entries: entries.map(({ key, value, type }) => ({
        key: bytesAsJson(key),
        ...(type !== undefined ? { type } : !keysOnly && { value: bytesAsJson(value) }),
      })),
      more,
    }),
    raw: () =>
      Buffer.concat(
        // A line without a tab is a collection, which has no value.
        entries.flatMap(({ key, value, type }) =>
          keysOnly || type ? [key, NEWLINE] : [key, TAB, value, NEWLINE],
        ),
      ),
  };
}

function continuation(nextKey: Uint8Array): string {
  const word = quoteIfNeeded(nextKey);
  // A shell would read escapes and metacharacters differently, and the scan would skip keys.
  const where = /^([\w:./@=+-]+|"[^\\$`!]*")$/.test(word) ? "" : " at the prompt";
  return `(more keys follow: raise --limit, or continue${where} with --from ${word})`;
}

const NEWLINE = Uint8Array.of(0x0a);
const TAB = Uint8Array.of(0x09);

const entryLine = ({ key, value, type }: KeyValue, keysOnly: boolean): string =>
  keysOnly ? quote(key) : `${quote(key)} ${type ? `(${type})` : quote(value)}`;

/** A line for each entry, however long it is. */
function entriesTable(entries: readonly KeyValue[], keysOnly: boolean, look: Look): string {
  const { columns = Number.POSITIVE_INFINITY } = look;
  const table = plainTable(keysOnly ? ["key"] : ["key", "value"], look);
  const keys = entries.map(({ key }) => quoteWithin(key, keysOnly ? columns : Math.floor(columns / 2)));
  const room = columns - Math.max(...keys.map((key) => Bun.stringWidth(key))) - GAP;
  for (const [at, { value, type }] of entries.entries()) {
    table.push(keysOnly ? [keys[at]!] : [keys[at]!, type ? `(${type})` : quoteWithin(value, room)]);
  }
  return table.toString();
}
