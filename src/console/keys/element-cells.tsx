/** How the table of a collection shows an element. */
import type { ComponentChildren, JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { fromUtf8 } from "../../lib/bytes.ts";
import { previewOf, previewOfWords } from "../bytes.ts";
import type { Collection, Element } from "./collections.ts";
import { draftOf, indented } from "./draft.ts";

/** Swedish dates are those of ISO 8601. */
const DATE_AND_TIME = new Intl.DateTimeFormat("sv-SE", { dateStyle: "short", timeStyle: "medium" });
/** An application may choose its own IDs, such as 1-0. Only those from the years 2001 to 2286 are taken as times. */
const TIMED_ID = /^\d{13}(?=-)/;

export function cellsOf({ hasWords }: Collection, element: Element): ComponentChildren[] {
  if (hasWords) return [<EntryId key="id" id={fromUtf8(element[0]!)} />, previewOfWords(element.slice(1))];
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

/** JSON unfolds to its indented form. */
function Cell({ bytes }: { readonly bytes: Uint8Array }): ComponentChildren {
  const [isOpen, setOpen] = useState(false);
  const json = useMemo(() => {
    const draft = /^\s*[[{]/.test(fromUtf8(bytes.subarray(0, 16))) ? draftOf(bytes) : undefined;
    return draft?.json ? draft : draft && indented(draft);
  }, [bytes]);
  if (json === undefined) return previewOf(bytes);
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{isOpen ? "JSON" : previewOf(bytes)}</summary>
      {isOpen && <pre>{json.text}</pre>}
    </details>
  );
}
