/**
 * Shows and edits a JSON document. The document stays text throughout, because JavaScript's objects would
 * round its integers and reorder its members.
 */
import type { JSX } from "preact";
import { useCallback, useState } from "preact/hooks";
import { bytes } from "../../health/figures.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { indentJson } from "../../lib/json-text.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { EDITABLE_BYTES_MAX } from "../bytes.ts";
import { Failure, Loaded } from "../controls.tsx";
import { useAction } from "../use-action.ts";
import { useRequest } from "../use-request.ts";
import { REPLACE_DOCUMENT, runEdit } from "./edit-scripts.ts";
import { KEY_CHANGED, type Store } from "./store.ts";
import { rowsFor } from "./string-editor.tsx";
import { useUnsaved } from "./unsaved.ts";

interface Props {
  readonly store: Store;
  readonly name: Uint8Array;
  readonly onWrite: () => void;
}

interface Document {
  /** The text as the node returns it. `null`: the key does not exist. */
  readonly stored: string | null;
  readonly formatted: string;
  readonly isTooLong: boolean;
}

interface Edit {
  /** The document when the editing began. */
  readonly base: Document;
  readonly text: string;
  readonly isSaved?: true;
}

export function DocumentEditor({ store, name, onWrite }: Props): JSX.Element {
  const request = useRequest(useCallback(() => readDocument(store, name), [store, name]));
  const [edit, setEdit] = useState<Edit | undefined>(undefined);
  const action = useAction(store);
  const isChanged = edit !== undefined && edit.text !== edit.base.formatted;
  useUnsaved(isChanged);
  const save = async (): Promise<void> => {
    if (!isChanged) return;
    await writeDocument(store, name, edit);
    // The node normalizes the text, and the next save must compare with that form.
    const base = await readDocument(store.consistent, name);
    setEdit({ base, text: base.formatted, isSaved: true });
    onWrite();
  };
  const formOf = ({ base, text, isSaved }: Edit): JSX.Element => (
    <form class="stack" onSubmit={action.onSubmit(save)}>
      <textarea
        class="data"
        aria-label="Document"
        placeholder='{"name": "Ada"}'
        rows={rowsFor(text)}
        spellcheck={false}
        readOnly={base.isTooLong || action.isRunning}
        value={text}
        onInput={({ currentTarget }) => setEdit({ base, text: currentTarget.value })}
      />
      <Failure error={action.error} />
      {base.isTooLong ? (
        <p class="muted">
          These are the first {bytes(EDITABLE_BYTES_MAX)}. To change a longer document, use JSON.SET with a
          path in the command box.
        </p>
      ) : (
        <div class="row">
          <button type="submit" class="primary" aria-disabled={!isChanged} aria-busy={action.isRunning}>
            {base.stored === null ? "Create" : "Save"}
          </button>
          <span class="ok" role="status">
            {isSaved && "Saved"}
          </span>
        </div>
      )}
    </form>
  );
  if (edit !== undefined) return formOf(edit);
  return <Loaded request={request}>{(base) => formOf({ base, text: base.formatted })}</Loaded>;
}

async function readDocument(store: Store, key: Uint8Array): Promise<Document> {
  const stored = await store.run<string | null>(["JSON.GET", key]);
  const encoded = utf8(stored ?? "");
  const isTooLong = encoded.length > EDITABLE_BYTES_MAX;
  // In JSON, the escape of an invisible character means the same as the character.
  const text = escapeControls(isTooLong ? fromUtf8(encoded.subarray(0, EDITABLE_BYTES_MAX)) : (stored ?? ""));
  return { stored, formatted: indentJson(text) ?? text, isTooLong };
}

/** Keeps the TTL. Throws an error for the user if the key has changed since `base` was read. */
async function writeDocument(store: Store, key: Uint8Array, { base, text }: Edit): Promise<void> {
  if (base.stored !== null) await runEdit(store, key, REPLACE_DOCUMENT, [base.stored, text], KEY_CHANGED);
  else if ((await store.run(["JSON.SET", key, "$", text, "NX"])) === null) throw new Error(KEY_CHANGED);
}
