import { type GroupId, logIndex } from "../../../protocol/ids.ts";
import type { FileSystem } from "../../env/env.ts";
import { type HardState, NO_FLOOR } from "../../raft/types.ts";
import { LogStore } from "../../replica/log/log-store.ts";
import { NO_BACKGROUND } from "./check-log.ts";
import { type KeptLog, lastOf } from "./kept-log.ts";
import type { SalvagedLog } from "./salvage-raft-log.ts";

const RECORD_BYTES = 4 * 1024 * 1024;

/** Writes a new Raft log durably. It keeps the terms, votes and floors of the old one. */
export function writeLog(
  fs: FileSystem,
  directory: string,
  old: SalvagedLog,
  kept: ReadonlyMap<GroupId, KeptLog>,
): void {
  const options = { segmentBytes: Number.POSITIVE_INFINITY, cacheBytes: 0 };
  const store = LogStore.open({ fs, background: NO_BACKGROUND }, directory, options);
  try {
    for (const [group, { hardState, floor, mustClear }] of old.groups) {
      if (floor !== NO_FLOOR) {
        store.restart(group, floor.index, floor.term);
        store.drop(group);
        if (!mustClear) store.cleared(group);
      }
      const log = kept.get(group);
      if (log !== undefined) store.restart(group, log.start.index, log.start.term);
      for (const entry of log?.entries ?? []) {
        store.append(group, undefined, [entry]);
        if (store.gatheredBytes > RECORD_BYTES) store.flushNow();
      }
      store.append(group, log === undefined ? hardState : fitted(hardState, log), []);
    }
    store.flushNow();
  } finally {
    store.close();
  }
}

/** The last readable hard state may be older than the entries, or may commit entries that are lost. */
function fitted({ term, votedFor, commit }: HardState, log: KeptLog): HardState {
  const last = lastOf(log);
  const vote = last.term > term ? { term: last.term, votedFor: undefined } : { term, votedFor };
  return { ...vote, commit: logIndex(Math.min(commit, last.index)) };
}
