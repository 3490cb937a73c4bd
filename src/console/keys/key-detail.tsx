import type { JSX } from "preact";
import { useCallback, useState } from "preact/hooks";
import { bytes } from "../../health/figures.ts";
import { parseLine, previewOf } from "../bytes.ts";
import { Failure, Loaded } from "../controls.tsx";
import { useAction } from "../use-action.ts";
import { useRequest } from "../use-request.ts";
import { CollectionEditor } from "./collection-editor.tsx";
import { COLLECTIONS } from "./collections.ts";
import { Expiry } from "./expiry.tsx";
import { Explained } from "./explained.tsx";
import type { Explanation, Store } from "./store.ts";
import { type Draft, StringEditor } from "./string-editor.tsx";
import { mayLeave, useUnsaved } from "./unsaved.ts";

interface Props {
  readonly store: Store;
  /** The key, as `lineOf` writes it. */
  readonly name: string;
  readonly closeLink: string;
  readonly onWrite: () => void;
}

/** A key with its editor. A key that does not exist can be created here. */
export function KeyDetail(props: Props): JSX.Element {
  const { store, name } = props;
  const load = useCallback(async () => {
    const key = parseLine(name);
    return { key, explanation: await store.explain(key) };
  }, [store, name]);
  const opened = useRequest(load);
  // The editor is unmounted while the key cannot be read, and the typed text must outlast that.
  const [draft, setDraft] = useState<Draft | undefined>(undefined);
  useUnsaved(draft !== undefined);
  const onWrite = (): void => {
    opened.reload();
    props.onWrite();
  };
  return (
    <section class="card key-detail" aria-label="Key">
      <a class="back" href={props.closeLink}>
        ← All keys
      </a>
      <Loaded request={opened}>
        {({ key, explanation }) => (
          <OpenKey
            {...props}
            bytes={key}
            explanation={explanation}
            draft={draft}
            onDraft={setDraft}
            onWrite={onWrite}
          />
        )}
      </Loaded>
      {opened.error && (
        <div>
          <button type="button" onClick={opened.reload}>
            Try again
          </button>
        </div>
      )}
    </section>
  );
}

function OpenKey(
  props: Props & {
    readonly bytes: Uint8Array;
    readonly explanation: Explanation;
    readonly draft: Draft | undefined;
    readonly onDraft: (draft: Draft | undefined) => void;
  },
): JSX.Element {
  const { store, explanation, draft, onDraft, onWrite } = props;
  // Each reload parses the name again, but the editors must see one key.
  const [key] = useState(props.bytes);
  const [newType, setNewType] = useState("string");
  const [refreshes, setRefreshes] = useState(0);
  const action = useAction();
  const { valueBytes, expiresAtMs } = explanation;
  const exists = valueBytes !== null;
  const type = exists ? (explanation.type ?? "string") : newType;
  const refresh = (): void => {
    if (!mayLeave()) return;
    setRefreshes(refreshes + 1);
    onDraft(undefined);
    onWrite();
  };
  const remove = async (): Promise<void> => {
    if (!confirm(`Delete ${previewOf(key)} from the keyspace ${store.keyspace}?`)) return;
    await store.delete(key);
    onDraft(undefined);
    location.assign(props.closeLink);
    onWrite();
  };
  const editor = { store, name: key, onWrite };
  return (
    <>
      <header>
        <h2 class="data">{previewOf(key)}</h2>
        <div class="aside">
          <button type="button" class="small" onClick={refresh}>
            Refresh
          </button>
          {exists && (
            <button type="button" class="small danger" onClick={() => action.run(remove)}>
              Delete key
            </button>
          )}
        </div>
      </header>
      <Failure error={action.error} />
      {exists ? (
        <div class="row facts">
          <span class={`type ${type}`}>{type}</span>
          <span class="muted">
            {type !== "string" && "about "}
            {bytes(valueBytes)}
          </span>
          <Expiry {...editor} expiresAtMs={expiresAtMs} />
        </div>
      ) : (
        <label class="row">
          This key does not exist. Create it as
          <select value={newType} onChange={({ currentTarget }) => setNewType(currentTarget.value)}>
            {["string", ...(store.conflicts === undefined ? Object.keys(COLLECTIONS) : [])].map((option) => (
              <option key={option}>{option}</option>
            ))}
          </select>
        </label>
      )}
      {type === "string" ? (
        <StringEditor key={refreshes} {...editor} exists={exists} draft={draft} onDraft={onDraft} />
      ) : (
        <CollectionEditor key={`${type} ${refreshes}`} {...editor} collection={COLLECTIONS[type]!} />
      )}
      <Explained explanation={explanation} />
    </>
  );
}
