import type { JSX } from "preact";
import { isEscaped } from "../bytes.ts";
import { escapeLineBreaks, refuseLineBreaks } from "./pasting.ts";

/**
 * In browsers without the CSS property `field-sizing`, the height of a box is estimated from the length of
 * its text.
 */
const ROW_CHARACTERS = 40;

export interface InputsProps {
  readonly labels: readonly string[];
  readonly lines: readonly string[];
  /** The lines when the editing began. Absent for a new element. */
  readonly original?: readonly string[];
  /** By default, the label. */
  readonly placeholder?: string | undefined;
  readonly hasWords?: boolean | undefined;
  /** A write is running, and its end may clear or close the form. */
  readonly isBusy: boolean;
  readonly onInput: (lines: readonly string[]) => void;
}

/**
 * The boxes of a form for one element, which grow with their text, and a note on how quotes in them are read.
 */
export function ElementInputs(props: InputsProps): JSX.Element {
  const { labels, lines, original, hasWords } = props;
  const escaped = labels.filter((_, at) => isEscaped(lines[at]!, original?.[at]));
  const note = hasWords
    ? lines[0] !== "" && 'Type pairs as in a command, such as name "Ada King"'
    : escaped.length > 0 && `Escapes are on in the ${escaped.join(" and the ").toLowerCase()}`;
  return (
    <>
      {labels.map((label, at) => (
        <textarea
          key={label}
          class="data element-input"
          aria-label={label}
          placeholder={props.placeholder ?? label}
          rows={1 + Math.floor(lines[at]!.length / ROW_CHARACTERS)}
          autocapitalize="off"
          autocomplete="off"
          spellcheck={false}
          readOnly={props.isBusy}
          value={lines[at]}
          onInput={({ currentTarget }) => props.onInput(lines.with(at, currentTarget.value))}
          onKeyDown={submitOnEnter}
          onPaste={hasWords ? refuseLineBreaks : (event) => escapeLineBreaks(event, original?.[at])}
        />
      ))}
      {note && (
        <p class="muted element-note">
          {note}. The outer quotes are not stored. Inside them, type <code>\"</code> for a quote and{" "}
          <code>\\</code> for a backslash.
        </p>
      )}
    </>
  );
}

/** Shift+Enter still inserts a line break. */
function submitOnEnter(event: KeyboardEvent): void {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  (event.currentTarget as HTMLTextAreaElement).form!.requestSubmit();
}
