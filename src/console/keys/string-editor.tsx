import type { JSX } from "preact";
import { useCallback, useMemo, useState } from "preact/hooks";
import { bytes } from "../../health/figures.ts";
import { EDITABLE_BYTES_MAX } from "../bytes.ts";
import { Failure, Loaded } from "../controls.tsx";
import { useAction } from "../use-action.ts";
import { useRequest } from "../use-request.ts";
import {
  bytesOfDraft,
  type Draft,
  draftOf,
  indented,
  isChanged,
  unindented,
  withEscapesToggled,
} from "./draft.ts";
import { HyperLogLog, isHyperLogLog } from "./hyperloglog.tsx";
import { Siblings } from "./siblings.tsx";
import type { Store } from "./store.ts";

interface Props {
  readonly store: Store;
  readonly name: Uint8Array;
  readonly exists: boolean;
  readonly draft: Draft | undefined;
  readonly onDraft: (draft: Draft | undefined) => void;
  readonly onWrite: () => void;
}

const ROWS_MIN = 9;
const ROWS_MAX = 18;

export function StringEditor(props: Props): JSX.Element {
  const { store, name, exists } = props;
  const request = useRequest(
    useCallback(
      async () => ({ stored: exists ? (await store.get(name)).body : undefined }),
      [store, name, exists],
    ),
  );
  const [saved, setSaved] = useState<Draft | undefined>(undefined);
  return (
    <Loaded request={request}>
      {({ stored }) => {
        // `stored` is outdated until it has been read again, so further edits start from the saved bytes.
        const onSaved = (value: Uint8Array): void => {
          const draft = draftOf(value);
          props.onDraft(draft);
          setSaved(draft);
          request.reload();
          props.onWrite();
        };
        const isSaved = saved !== undefined && props.draft === saved;
        const form = <ValueForm {...props} stored={stored} isSaved={isSaved} onSaved={onSaved} />;
        if (stored === undefined || !isHyperLogLog(stored)) return form;
        return (
          <>
            <HyperLogLog store={store} name={name} />
            <details open={props.draft !== undefined || undefined}>
              <summary>Stored bytes</summary>
              {form}
            </details>
          </>
        );
      }}
    </Loaded>
  );
}

function ValueForm(
  props: Props & {
    readonly stored: Uint8Array | undefined;
    readonly isSaved: boolean;
    readonly onSaved: (value: Uint8Array) => void;
  },
): JSX.Element {
  const { store, name, exists, stored, draft, onDraft } = props;
  const action = useAction(store);
  const shown = useMemo(() => draft ?? draftOf(stored), [draft, stored]);
  const { text, hasEscapes, json } = shown;
  const toggledJson = useMemo(() => (shown.json ? unindented : indented)(shown), [shown]);
  const limit = limitOf(store, shown.base);
  const isViewOnly = json !== undefined && json.layout === undefined;
  // Saving an unchanged value replaces its siblings.
  const maySave = !exists || store.conflicts === "siblings" || (draft !== undefined && isChanged(draft));
  const save = async (): Promise<void> => {
    if (!maySave) return;
    const value = bytesOfDraft(shown);
    await store.put(name, value, shown.base);
    props.onSaved(value);
  };
  return (
    <form class="stack" onSubmit={action.onSubmit(save)}>
      <textarea
        class="data"
        aria-label="Value"
        rows={rowsFor(text)}
        spellcheck={false}
        readOnly={limit !== undefined || isViewOnly || action.isRunning}
        value={text}
        onInput={({ currentTarget }) => onDraft({ ...shown, text: currentTarget.value })}
      />
      {hasEscapes && limit === undefined && (
        <p class="notice accent">
          A backslash begins an escape here. To store one, type <code>\\</code>.
        </p>
      )}
      {stored && store.conflicts === "siblings" && <Siblings store={store} name={name} shown={stored} />}
      <Failure error={action.error} />
      {limit !== undefined ? (
        <p class="muted">{limit}</p>
      ) : (
        <div class="row">
          <button type="submit" class="primary" aria-disabled={!maySave} aria-busy={action.isRunning}>
            {exists ? "Save" : "Create"}
          </button>
          {toggledJson && (
            <label class="row">
              <input type="checkbox" checked={json !== undefined} onChange={() => onDraft(toggledJson)} />
              Format JSON
            </label>
          )}
          <label class="row">
            <input
              type="checkbox"
              checked={hasEscapes}
              onChange={() => action.run(async () => onDraft(withEscapesToggled(shown)))}
            />
            Escapes, such as <code>\x00</code>
          </label>
          <span class="ok" role="status">
            {props.isSaved && "Saved"}
          </span>
        </div>
      )}
      {json && limit === undefined && (
        <p class="muted">
          {isViewOnly
            ? "Turn off the formatting to edit this value."
            : "The value is saved without this formatting."}
        </p>
      )}
      {store.conflicts !== undefined && limit === undefined && (
        <p class="muted">
          In a leaderless keyspace, saving is not atomic: it can overwrite a simultaneous write.
        </p>
      )}
    </form>
  );
}

/** The height of a text area for this text. */
export function rowsFor(text: string): number {
  return Math.max(ROWS_MIN, text.split("\n", ROWS_MAX).length);
}

/** Why a value cannot be edited here, if it cannot. */
function limitOf(store: Store, value: Uint8Array | undefined): string | undefined {
  if (store.conflicts === "counter") return "To change a counter, use INCRBY in the command box.";
  if (value === undefined || value.length <= EDITABLE_BYTES_MAX) return undefined;
  return `These are the first ${bytes(EDITABLE_BYTES_MAX)}. The console does not edit longer values.`;
}
