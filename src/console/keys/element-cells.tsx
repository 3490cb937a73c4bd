/** How the table of a collection shows an element. */
import type { ComponentChildren, JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { fromUtf8 } from "../../lib/bytes.ts";
import { isJsonContainer } from "../../lib/json-text.ts";
import { EDITABLE_BYTES_MAX, previewOf, previewOfWords } from "../bytes.ts";
import type { Collection, Element } from "./collections.ts";
import { draftOf, indented } from "./draft.ts";

/** Swedish dates are those of ISO 8601. */
const DATE_AND_TIME = new Intl.DateTimeFormat("sv-SE", { dateStyle: "short", timeStyle: "medium" });
/**
 * An application may choose its own IDs, such as 1-0. Only those from the years 2001 to 2286 are taken as
 * times.
 */
const TIMED_ID = /^\d{13}(?=-)/;

export function cellsOf({ hasWords }: Collection, element: Element): ComponentChildren[] {
  if (hasWords)
    return [<EntryId key="id" id={fromUtf8(element[0]!)} />, <EntryFields key="fields" entry={element} />];
  return element.map((cell, at) => <Cell key={at} bytes={cell} />);
}

function EntryId({ id }: { readonly id: string }): JSX.Element {
  const ms = TIMED_ID.exec(id)?.[0];
  const date = ms === undefined ? undefined : new Date(Number(ms));
  return (
    <div class="entry-id">
      {id}
      {date && (
        <time class="muted" dateTime={date.toISOString()} title={date.toISOString()}>
          {DATE_AND_TIME.format(date)}
        </time>
      )}
    </div>
  );
}

/** An entry with JSON unfolds to one field per line. */
function EntryFields({ entry }: { readonly entry: Element }): ComponentChildren {
  const hasJson = useMemo(() => entry.some(holdsJson), [entry]);
  const preview = previewOfWords(entry.slice(1));
  return hasJson ? <Folded preview={preview} source={entry} unfold={formattedEntry} /> : preview;
}

/** JSON unfolds to its indented form. */
function Cell({ bytes }: { readonly bytes: Uint8Array }): ComponentChildren {
  const isJson = useMemo(() => holdsJson(bytes), [bytes]);
  const preview = previewOf(bytes);
  return isJson ? <Folded preview={preview} source={bytes} unfold={formatted} /> : preview;
}

/** Calls `unfold` only when the user opens the cell, because indenting a whole page of JSON is expensive. */
function Folded<Source>(props: {
  readonly preview: string;
  readonly source: Source;
  readonly unfold: (source: Source) => string;
}): JSX.Element {
  const { preview, source, unfold } = props;
  const [isOpen, setOpen] = useState(false);
  const text = useMemo(() => isOpen && unfold(source), [isOpen, source, unfold]);
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{isOpen ? "JSON" : preview}</summary>
      {isOpen && <pre>{text}</pre>}
    </details>
  );
}

function holdsJson(bytes: Uint8Array): boolean {
  return bytes.length <= EDITABLE_BYTES_MAX && isJsonContainer(fromUtf8(bytes));
}

function formatted(json: Uint8Array): string {
  const draft = draftOf(json);
  return (draft.json ? draft : (indented(draft) ?? draft)).text;
}

function formattedEntry([, ...words]: Element): string {
  const texts = words.map((word) => (holdsJson(word) ? formatted(word) : previewOfWords([word])));
  return texts.flatMap((text, at) => (at % 2 === 0 ? `${text} ${texts[at + 1]}` : [])).join("\n");
}
