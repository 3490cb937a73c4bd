/** The option HIGHLIGHT, which marks the matching words in the text fields of a reply. */
import type { Charge } from "../time/time-budget.ts";
import type { Field } from "./definition.ts";
import { InvalidDocument } from "./document.ts";
import { tokenizerFor } from "./pair-tokenizer.ts";
import { expand } from "./query/patterns.ts";
import { type Query, wordsIn } from "./query/query.ts";
import { TermColumn } from "./segment/term-column.ts";
import type { Words } from "./words.ts";

const TAG_BYTES_MAX = 256;
/** Marking cannot pause, and its result can be many times as long as the text. */
const TEXT_BYTES_MAX = 256 * 1024;
const WORD_US = 0.2;

export interface Highlight {
  /** By default, all text fields. */
  readonly names: readonly string[] | undefined;
  readonly tags: readonly [open: Buffer, close: Buffer];
}

export function parseHighlight(words: Words): Highlight {
  let names: readonly string[] | undefined;
  let tags = ["<b>", "</b>"];
  for (;;) {
    if (words.take("FIELDS")) names = words.list();
    else if (words.take("TAGS")) tags = [words.next(), words.next()];
    else break;
  }
  if (tags.some(({ length }) => length > TAG_BYTES_MAX))
    words.fail(`a tag may have at most ${TAG_BYTES_MAX} bytes`);
  return { names, tags: [Buffer.from(tags[0]!, "latin1"), Buffer.from(tags[1]!, "latin1")] };
}

/** Returns the parts of the marked text. It indexes the text alone, so that words match as in a search. */
export function highlighted(
  text: Uint8Array,
  field: Field,
  query: Query,
  { tags: [open, close] }: Highlight,
  { seed, charge }: { readonly seed: number; readonly charge: Charge },
): readonly Uint8Array[] {
  if (text.length > TEXT_BYTES_MAX)
    throw new InvalidDocument(`HIGHLIGHT takes texts of up to ${TEXT_BYTES_MAX} bytes`);
  const column = new TermColumn(seed, field.flags.has("NOSTEM") ? undefined : field.language);
  const token = tokenizerFor(field.language!);
  if (text.length === 0 && field.flags.has("INDEXEMPTY")) column.add(text, 0, 0, 0);
  for (token.begin(text); token.next(); charge(WORD_US)) column.add(token.word, token.length, 0, 0);
  const found: number[] = [];
  for (const { fields, patterns } of wordsIn(query))
    for (const pattern of fields.includes(field) ? patterns : []) {
      charge(WORD_US);
      for (const cost of expand(pattern, column, found, charge)) charge(cost);
    }
  if (text.length === 0) return found.length > 0 ? [open, close] : [];
  const matching = new Set(found);
  const parts: Uint8Array[] = [];
  let written = 0;
  for (token.begin(text); token.next(); charge(WORD_US)) {
    if (!matching.has(column.terms.find(token.word, token.length))) continue;
    // Pairs of characters overlap, and then share their tags.
    if (token.start < written) parts.splice(-1, 0, text.subarray(written, token.end));
    else parts.push(text.subarray(written, token.start), open, text.subarray(token.start, token.end), close);
    written = token.end;
  }
  parts.push(text.subarray(written));
  return parts;
}
