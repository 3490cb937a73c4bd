/** A string value while it is shown in a text area, and the bytes that saving it would store. */

import { indentJson, type JsonLayout, joinJson, layoutOf } from "../../lib/json-text.ts";
import {
  bytesOfText,
  EDITABLE_BYTES_MAX,
  type EditableText,
  editableText,
  escapedText,
  isSame,
} from "../bytes.ts";

export interface Draft extends EditableText {
  /** The stored value when the editing began. `undefined`: the key did not exist. */
  readonly base: Uint8Array | undefined;
  /**
   * Present while the text is indented JSON. Without a layout, the indentation cannot be undone, so the text
   * is read-only.
   */
  readonly json?: { readonly plain: string; readonly layout: JsonLayout | undefined };
}

/** JSON on one line is indented. */
export function draftOf(base: Uint8Array | undefined): Draft {
  const draft = { ...editableText(base?.subarray(0, EDITABLE_BYTES_MAX) ?? new Uint8Array(0)), base };
  return draft.text.trim().includes("\n") ? draft : (indented(draft) ?? draft);
}

/** `undefined`: the text is no JSON object or array. */
export function indented(draft: Draft): Draft | undefined {
  const text = draft.hasEscapes ? undefined : indentJson(draft.text);
  if (text === undefined) return undefined;
  return { ...draft, text, json: { plain: draft.text, layout: layoutOf(draft.text) } };
}

/** Text that is no longer valid JSON stays as it is. */
export function unindented({ json, ...draft }: Draft): Draft {
  if (json === undefined) return draft;
  return { ...draft, text: json.layout ? (joinJson(draft.text, json.layout) ?? draft.text) : json.plain };
}

/** Throws an error for the user if the bytes need escapes. */
export function withEscapesToggled(draft: Draft): Draft {
  const next = (draft.hasEscapes ? editableText : escapedText)(bytesOfText(unindented(draft)));
  if (next.hasEscapes === draft.hasEscapes) throw new Error("this value has bytes that need escapes");
  return { ...next, base: draft.base };
}

/** Throws an error for the user if an escape or indented JSON has become invalid. */
export function bytesOfDraft(draft: Draft): Uint8Array {
  const layout = draft.json?.layout;
  if (layout && joinJson(draft.text, layout) === undefined)
    throw new Error('not saved: the text is not valid JSON; turn off "Format JSON" to save it as it is');
  return bytesOfText(unindented(draft));
}

export function isChanged(draft: Draft): boolean {
  const base = draft.base?.subarray(0, EDITABLE_BYTES_MAX) ?? new Uint8Array(0);
  try {
    return !isSame(bytesOfText(unindented(draft)), base);
  } catch {
    // Only an edit can produce a malformed escape. Saving reports it.
    return true;
  }
}
