import type { JSX } from "preact";
import { useCallback, useRef, useState } from "preact/hooks";
import { isChunkedType, type KeyType } from "../../../protocol/key-types.ts";
import { bytes } from "../../health/figures.ts";
import { parseLine, previewOf } from "../bytes.ts";
import { Failure } from "../controls.tsx";
import { useAction } from "../use-action.ts";
import { useRequest } from "../use-request.ts";
import { CollectionEditor } from "./collection-editor.tsx";
import { COLLECTIONS } from "./collections.ts";
import { ConsumerGroups } from "./consumer-groups.tsx";
import { DocumentEditor } from "./document-editor.tsx";
import { type Draft, isChanged } from "./draft.ts";
import { Expiry } from "./expiry.tsx";
import { Explained } from "./explained.tsx";
import type { Explanation, Store } from "./store.ts";
import { StringEditor } from "./string-editor.tsx";
import { mayLeave, useUnsaved } from "./unsaved.ts";
import { ValueInfo } from "./value-info.tsx";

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
  // The editors stay while the key is read again or cannot be read, because they may hold typed text.
  const last = useRef(opened.value);
  last.current = opened.value ?? last.current;
  const onWrite = (): void => {
    opened.reload();
    props.onWrite();
  };
  return (
    <section class="card key-detail" aria-label="Key">
      <a class="back" href={props.closeLink}>
        ← All keys
      </a>
      <Failure error={opened.error} />
      {opened.error && (
        <div>
          <button type="button" onClick={opened.reload}>
            Try again
          </button>
        </div>
      )}
      {last.current ? (
        <OpenKey
          {...props}
          bytes={last.current.key}
          explanation={last.current.explanation}
          onWrite={onWrite}
        />
      ) : (
        !opened.error && <p class="empty loading">Loading…</p>
      )}
    </section>
  );
}

function OpenKey(
  props: Props & {
    readonly bytes: Uint8Array;
    readonly explanation: Explanation;
  },
): JSX.Element {
  const { store, explanation, onWrite } = props;
  // Each reload parses the name again, but the editors must see one key.
  const [key] = useState(props.bytes);
  const storedType = (explanation.type ?? "string") as KeyType;
  // A collection vanishes with its last element. Its editor stays, because it may hold typed text. A
  // value such as a Bloom filter has no editor that could create it again.
  const [newType, setNewType] = useState<KeyType>(isChunkedType(storedType) ? "string" : storedType);
  const [refreshes, setRefreshes] = useState(0);
  const [draft, setDraft] = useState<Draft | undefined>(undefined);
  useUnsaved(draft !== undefined && isChanged(draft));
  const action = useAction(store);
  const { valueBytes, expiresAtMs } = explanation;
  const exists = valueBytes !== null;
  const type = exists ? storedType : newType;
  const resetEditors = (): void => {
    setRefreshes(refreshes + 1);
    setDraft(undefined);
  };
  const refresh = (): void => {
    if (!mayLeave()) return;
    resetEditors();
    onWrite();
  };
  const chooseType = (select: HTMLSelectElement): void => {
    if (mayLeave()) {
      resetEditors();
      setNewType(select.value as KeyType);
    } else select.value = newType;
  };
  const remove = async (): Promise<void> => {
    if (!confirm(`Delete ${previewOf(key)} from the keyspace ${store.keyspace}?`)) return;
    const { hash } = location;
    await store.delete(key);
    resetEditors();
    // The user may have gone elsewhere meanwhile.
    if (location.hash === hash) location.assign(props.closeLink);
    onWrite();
  };
  const editor = { store, name: key, exists, onWrite };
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
          <select value={newType} onChange={({ currentTarget }) => chooseType(currentTarget)}>
            {["string", ...(store.conflicts === undefined ? [...Object.keys(COLLECTIONS), "json"] : [])].map(
              (option) => (
                <option key={option}>{option}</option>
              ),
            )}
          </select>
        </label>
      )}
      {type === "string" ? (
        <StringEditor key={refreshes} {...editor} draft={draft} onDraft={setDraft} />
      ) : type === "json" ? (
        <DocumentEditor key={refreshes} {...editor} />
      ) : isChunkedType(type) ? (
        <ValueInfo key={refreshes} {...editor} type={type} />
      ) : (
        <CollectionEditor key={`${type} ${refreshes}`} {...editor} type={type} />
      )}
      {exists && type === "stream" && <ConsumerGroups store={store} name={key} version={explanation} />}
      <Explained explanation={explanation} />
    </>
  );
}
