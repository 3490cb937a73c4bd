import type { KeyValue } from "../../../protocol/messages.ts";
import type { KeyRange, ScanPage } from "../../data/transaction.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Engine, Snapshot } from "../../storage/engine.ts";

/**
 * A page ends here, long before the limits of the protocol: a node reads one page without a pause, and other clients wait
 * meanwhile.
 */
export const PAGE_ENTRIES_MAX = 1000;
export const PAGE_BYTES_MAX = 512 * 1024;
const NOTHING = new Uint8Array(0);

/**
 * Reads one page of a scan in a shard. `gte` and `lt` bound the keyspace in the engine; keys are returned without the
 * prefix `gte`. Returns `undefined` if `isOverdue` is true for the deadline of a key: the page may
 * neither hold the key nor leave it out. With `deletedKeysMax`, the page may be empty although there is more: the same
 * request gets further next time.
 */
export function readScanPage(
  engine: Pick<Engine, "iterate">,
  gte: Uint8Array,
  lt: Uint8Array,
  { start, end, limit, keysOnly }: KeyRange,
  as: {
    readonly snapshot?: Snapshot | undefined;
    readonly now: number;
    readonly deletedKeysMax?: number;
  },
  isOverdue: (deadline: number) => boolean,
): ScanPage | undefined {
  const most = Math.min(limit, PAGE_ENTRIES_MAX);
  const entries: KeyValue[] = [];
  let bytes = 0;
  using iterator = engine.iterate({
    gte: start.length === 0 ? gte : concatBytes([gte, start]),
    lt: end === undefined ? lt : concatBytes([gte, end]),
    ...as,
  });
  while (iterator.next()) {
    if (entries.length === most || bytes >= PAGE_BYTES_MAX) return { kind: "entries", entries, more: true };
    if (isOverdue(iterator.expiresAt)) return undefined;
    const key = iterator.key.slice(gte.length);
    const value = keysOnly ? NOTHING : iterator.value.slice();
    bytes += key.length + value.length;
    entries.push({ key, value });
  }
  return { kind: "entries", entries, more: iterator.isInterrupted };
}
