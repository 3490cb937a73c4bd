import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import { bytes } from "../../health/figures.ts";
import { Loaded, Stat } from "../controls.tsx";
import { count } from "../format.ts";
import { useRequest } from "../use-request.ts";
import type { Store } from "./store.ts";

/** The reply of BF.INFO. */
interface FilterInfo {
  readonly "Number of items inserted": number;
  readonly Capacity: number;
  readonly Size: number;
  readonly "Number of filters": number;
  /** `null`: the filter does not grow. */
  readonly "Expansion rate": number | null;
}

export function BloomFilter({
  store,
  name,
}: {
  readonly store: Store;
  readonly name: Uint8Array;
}): JSX.Element {
  const load = useCallback(() => store.run<FilterInfo>(["BF.INFO", name]), [store, name]);
  return (
    <Loaded request={useRequest(load)}>
      {({ "Expansion rate": expansion, ...info }) => (
        <dl class="stats bloom-filter">
          <Stat label="Items">{count(info["Number of items inserted"])}</Stat>
          <Stat label="Capacity" note={expansion ? `expansion rate ${expansion}` : "does not grow"}>
            {count(info.Capacity)}
          </Stat>
          <Stat label="Subfilters">{count(info["Number of filters"])}</Stat>
          <Stat label="Declared size" note="empty blocks are not stored">
            {bytes(info.Size)}
          </Stat>
        </dl>
      )}
    </Loaded>
  );
}
