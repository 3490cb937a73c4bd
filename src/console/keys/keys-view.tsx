import "./keys.css";
import type { JSX } from "preact";
import { useCallback, useEffect, useMemo, useRef, useState } from "preact/hooks";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { type Api, hasCode } from "../api.ts";
import { Empty, Failure, Loaded } from "../controls.tsx";
import { linkTo, type Place } from "../location.ts";
import { useRequest } from "../use-request.ts";
import { CommandBox } from "./command-box.tsx";
import { KeyDetail } from "./key-detail.tsx";
import { KeyList } from "./key-list.tsx";
import { Store } from "./store.ts";

const KEYSPACES_POLL_MS = 5000;

export function KeysView(props: {
  readonly api: Api;
  readonly parameters: Place["parameters"];
  readonly onLoginLost: (() => void) | undefined;
}): JSX.Element {
  const { api, onLoginLost } = props;
  const load = useCallback(
    () => api.json<{ keyspaces: Keyspace[] }>("v1/keyspaces", { query: { consistency: "stale" } }),
    [api],
  );
  const keyspaces = useRequest(load, KEYSPACES_POLL_MS);
  useEffect(() => {
    if (hasCode(keyspaces.error, "UNAUTHENTICATED")) onLoginLost?.();
  }, [keyspaces.error, onLoginLost]);
  // Neither a failed poll nor a renewed login must discard what the user is typing.
  const last = useRef(keyspaces.value);
  last.current = keyspaces.value ?? last.current;
  const request = last.current ? { ...keyspaces, value: last.current, error: undefined } : keyspaces;
  return <Loaded request={request}>{(loaded) => <Browser {...props} keyspaces={loaded.keyspaces} />}</Loaded>;
}

function Browser(props: {
  readonly api: Api;
  readonly keyspaces: readonly Keyspace[];
  readonly parameters: Place["parameters"];
}): JSX.Element {
  const { api, keyspaces, parameters } = props;
  const { keyspace = DEFAULT_KEYSPACE, key } = parameters;
  const selected = keyspaces.find(({ name }) => name === keyspace);
  const conflicts = selected?.quorum?.conflicts;
  const [readsStale, setReadsStale] = useState(false);
  /** Counts the writes of this page, after which the list is read again. */
  const [writes, setWrites] = useState(0);
  const onWrite = (): void => setWrites((last) => last + 1);
  const store = useMemo(
    () => new Store(api, keyspace, conflicts, readsStale),
    [api, keyspace, conflicts, readsStale],
  );
  const open = (changes: Place["parameters"]): string => linkTo("keys", { ...parameters, ...changes });
  return (
    <>
      <div class="row toolbar">
        <label class="row">
          Keyspace
          <select
            value={keyspace}
            onChange={({ currentTarget }) => {
              location.assign(linkTo("keys", { keyspace: currentTarget.value }));
              // The user may still decide to stay.
              currentTarget.value = keyspace;
            }}
          >
            {keyspaces.map(({ name, quorum }) => (
              <option key={name} value={name}>
                {quorum === undefined ? name : `${name} (leaderless, ${quorum.conflicts})`}
              </option>
            ))}
          </select>
        </label>
        <label
          class="row"
          title="Read from one replica. This works without a majority, but may miss recent writes."
        >
          <input type="checkbox" checked={readsStale} onChange={() => setReadsStale(!readsStale)} />
          Stale reads
        </label>
      </div>
      {selected === undefined ? (
        <Failure error={new Error(`there is no keyspace "${keyspace}", or the user may not use it`)} />
      ) : (
        <>
          <div class={`browser ${key === undefined ? "" : "has-key"}`}>
            <KeyList store={store} parameters={parameters} writes={writes} open={open} />
            {key === undefined ? (
              <section class="card placeholder">
                <Empty>Select a key to see and edit its value.</Empty>
              </section>
            ) : (
              <KeyDetail
                key={`${keyspace} ${key}`}
                store={store}
                name={key}
                closeLink={open({ key: undefined })}
                onWrite={onWrite}
              />
            )}
          </div>
          <CommandBox store={store} onWrite={onWrite} />
        </>
      )}
    </>
  );
}
