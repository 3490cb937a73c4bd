import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import { utf8 } from "../../lib/bytes.ts";
import { isSame } from "../bytes.ts";
import { Loaded, Stat } from "../controls.tsx";
import { count } from "../format.ts";
import { useRequest } from "../use-request.ts";
import type { Store } from "./store.ts";

const MAGIC = utf8("HYLL");
const HEADER_BYTES = 16;

/** The magic bytes are followed by the encoding: 0 for dense, 1 for sparse. */
export function isHyperLogLog(value: Uint8Array): boolean {
  return (
    value.length >= HEADER_BYTES &&
    isSame(value.subarray(0, MAGIC.length), MAGIC) &&
    value[MAGIC.length]! <= 1
  );
}

export function HyperLogLog({
  store,
  name,
}: {
  readonly store: Store;
  readonly name: Uint8Array;
}): JSX.Element {
  const load = useCallback(() => store.run<number | string>(["PFCOUNT", name]), [store, name]);
  return (
    <Loaded request={useRequest(load)}>
      {(estimate) => (
        <dl class="stats">
          <Stat label="HyperLogLog" note="distinct elements, estimated">
            {count(Number(estimate))}
          </Stat>
        </dl>
      )}
    </Loaded>
  );
}
