import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { duration } from "../../health/figures.ts";
import { durationMs } from "../../lib/duration.ts";
import { Failure } from "../controls.tsx";
import { useAction } from "../use-action.ts";
import type { Store } from "./store.ts";

export function Expiry(props: {
  readonly store: Store;
  readonly name: Uint8Array;
  readonly expiresAtMs: number | null;
  readonly onWrite: () => void;
}): JSX.Element {
  const { store, name, expiresAtMs, onWrite } = props;
  const [typed, setTyped] = useState("");
  const action = useAction(store);
  const expire = async (): Promise<void> => {
    if ((await store.run(["PEXPIRE", name, parseTtl(typed)])) === 0)
      throw new Error("the key no longer exists");
    setTyped("");
    onWrite();
  };
  const persist = (): Promise<void> => store.run(["PERSIST", name]).then(onWrite);
  const left =
    expiresAtMs === null ? (
      <span class="muted">No TTL</span>
    ) : (
      <span title={new Date(expiresAtMs).toLocaleString()}>
        Expires in {duration(Math.max(0, expiresAtMs - Date.now()))}
      </span>
    );
  // These keyspaces refuse to change a TTL.
  if (store.conflicts === "siblings" || store.conflicts === "counter") return left;
  return (
    <>
      <form class="row expiry" onSubmit={action.onSubmit(expire)}>
        {left}
        <input
          aria-label="TTL"
          placeholder="15m"
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
        <button type="submit" class="small">
          Set TTL
        </button>
        {expiresAtMs !== null && (
          <button type="button" class="small" onClick={() => action.run(persist)}>
            Remove TTL
          </button>
        )}
      </form>
      <Failure error={action.error} />
    </>
  );
}

/** Returns milliseconds, or throws an error for the user. */
export function parseTtl(typed: string): number {
  const ms = durationMs(typed.replaceAll(" ", "").toLowerCase());
  if (ms === undefined) throw new Error("a TTL needs a number and a unit, such as 90s, 15m, 2h or 7d");
  return ms;
}
