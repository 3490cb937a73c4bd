/**
 * The state of a `KeyValueMachine` outside of the engine's keys, as a group's meta and its snapshots hold it.
 */

import { ProtocolError } from "../../../protocol/errors.ts";
import { list, optional, record, whole } from "../../../protocol/schema.ts";
import { type LocksDump, locksDumpSchema } from "../locks/locks-dump.ts";
import type { CountersDump } from "./key-counters.ts";
import { type ReceiptsDump, receiptsDumpSchema } from "./open-receipts.ts";
import type { GroupRestore } from "./restore-state.ts";

export interface MachineDump {
  /** One table for each shard. So the length is the width of the group. */
  readonly sessions: readonly unknown[];
  readonly latestDeadlineMs: number;
  readonly keyspaces: unknown;
  readonly revision: number;
  /** See `GroupData.withDependents`. */
  readonly withDependents: readonly number[];
  readonly activeRestore?: GroupRestore | undefined;
  /** `undefined`: the group has never heard of a coordinator. */
  readonly locks?: LocksDump | undefined;
  /** Of the keyspaces with a size limit. */
  readonly counters?: CountersDump | undefined;
  readonly receipts?: ReceiptsDump | undefined;
  /** See `GroupData.withChunks`. */
  readonly withChunks?: readonly number[] | undefined;
}

const count = whole(0, Number.MAX_SAFE_INTEGER);
const COUNTER_ITEMS = 7;
/** Later additions are a map at the end. */
const additionsSchema = record({
  counters: list((row, path) => {
    const items = list(count)(row, path);
    if (items.length !== COUNTER_ITEMS) throw new ProtocolError("BAD_REQUEST", "malformed counter");
    return items as CountersDump[number];
  }),
  receipts: optional<ReceiptsDump | undefined>(receiptsDumpSchema),
  withChunks: optional<readonly number[] | undefined>(list(count)),
});

/**
 * A group at revision 0 has the short form of three items. `decodeDump` refuses that revision in a longer
 * one.
 */
export function encodeDump({
  sessions,
  latestDeadlineMs,
  keyspaces,
  revision,
  withDependents,
  activeRestore,
  locks,
  counters = [],
  receipts = [],
  withChunks = [],
}: MachineDump): unknown {
  const short = [sessions[0], latestDeadlineMs, keyspaces];
  const restore = activeRestore === undefined ? [] : [activeRestore.epoch, activeRestore.baseRevision];
  const additions = {
    counters,
    ...(receipts.length > 0 && { receipts }),
    ...(withChunks.length > 0 && { withChunks }),
  };
  return revision === 0
    ? short
    : [
        ...short,
        revision,
        sessions.slice(1),
        // This item held the pin below feature level 10.
        false,
        withDependents,
        ...restore,
        ...(locks ? [locks] : []),
        ...(counters.length + receipts.length + withChunks.length > 0 ? [additions] : []),
      ];
}

/** Throws `ProtocolError` (BAD_REQUEST). Does not validate the sessions and the keyspaces. */
export function decodeDump(dump: unknown): MachineDump {
  const last: unknown = Array.isArray(dump) && dump.length > 7 ? dump.at(-1) : undefined;
  if (typeof last !== "object" || last === null || Array.isArray(last)) return decodeItems(dump);
  return { ...decodeItems((dump as unknown[]).slice(0, -1)), ...additionsSchema(last, "the dump") };
}

function decodeItems(dump: unknown): MachineDump {
  if (!Array.isArray(dump) || ![3, 4, 6, 7, 8, 9, 10].includes(dump.length)) {
    throw new ProtocolError("BAD_REQUEST", "malformed dump");
  }
  const [first, latestDeadlineMs, keyspaces, revision, others = [], , positions = []] = dump as unknown[];
  return {
    sessions: [first, ...list((table) => table)(others, "the session tables")],
    latestDeadlineMs: count(latestDeadlineMs, "the latest deadline"),
    keyspaces,
    revision: dump.length === 3 ? 0 : whole(1, Number.MAX_SAFE_INTEGER)(revision, "the revision"),
    withDependents: list(count)(positions, "the positions with pages or deadlines"),
    ...([8, 10].includes(dump.length) && { locks: locksDumpSchema(dump.at(-1), "the locks") }),
    ...(dump.length >= 9 && {
      activeRestore: {
        epoch: count(dump[7], "the epoch"),
        baseRevision: count(dump[8], "the base revision"),
      },
    }),
  };
}
