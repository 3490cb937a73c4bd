import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import { type ChunkedType, KEY_TYPE_ROWS } from "../../../protocol/key-types.ts";
import { Loaded, Stat } from "../controls.tsx";
import { count } from "../format.ts";
import { useRequest } from "../use-request.ts";
import type { Store } from "./store.ts";

interface Props {
  readonly store: Store;
  readonly name: Uint8Array;
  readonly type: ChunkedType;
}

/** Shows the reply of a command such as BF.INFO. */
export function ValueInfo({ store, name, type }: Props): JSX.Element {
  const load = useCallback(
    () => store.run<Readonly<Record<string, unknown>>>([KEY_TYPE_ROWS[type].infoCommand, name]),
    [store, name, type],
  );
  return (
    <Loaded request={useRequest(load)}>
      {(info) => (
        <dl class="stats value-info">
          {Object.entries(info).map(([label, value]) => (
            <Stat key={label} label={label}>
              {textOf(value)}
            </Stat>
          ))}
        </dl>
      )}
    </Loaded>
  );
}

function textOf(value: unknown): string {
  if (value === null) return "none";
  if (Number.isSafeInteger(value)) return count(value as number);
  return typeof value === "string" ? value : JSON.stringify(value);
}
