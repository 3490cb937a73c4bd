/** What belongs to the state of a backup at one time. A flush or a drop at exactly that time is left out. */
import type { Job } from "../../migration/job.ts";
import { type Backup, formatTime, wholeUntilMs } from "../format/backups.ts";
import type { ArchivedEffects } from "../format/blocks.ts";
import type { Catalog } from "../format/catalog.ts";
import { archivedChanges, type OnBytes } from "../format/reader.ts";
import type { Verified } from "../verify-all.ts";

export interface ChangesEnd {
  /** The log time of the last writes. */
  readonly lastMs: number;
  /** The first flush at this time ends the writes of that millisecond. */
  readonly flushMs?: number;
}

/**
 * A restore ends at a flush of exactly `untilMs`, and keeps the writes that the archive lists before it. The
 * parts of a transaction across groups may lie on both sides, so with those the whole millisecond is left
 * out.
 */
export function endOfChanges({ backup, report }: Verified, untilMs: number): ChangesEnd {
  const wholeMs = wholeUntilMs(backup);
  if (untilMs > wholeMs) return { lastMs: wholeMs };
  if (!report.flushTimes.has(untilMs)) return { lastMs: untilMs };
  return (backup.archive!.commitMs ?? 0) >= untilMs
    ? { lastMs: untilMs - 1 }
    : { lastMs: untilMs, flushMs: untilMs };
}

export function catalogUntil({ report }: Verified, untilMs: number): Catalog {
  const dropsAtEnd = report.events.some(({ kind, timeMs }) => kind === "drop" && timeMs === untilMs);
  return report.catalogAt(dropsAtEnd ? untilMs - 1 : untilMs);
}

/** An archive lacks the writes of a leaderless keyspace, so that cannot be restored to a later time. */
export function reportLeaderless(job: Job, { fromMs }: Backup, keyspace: string, untilMs: number): void {
  if (untilMs <= fromMs) return;
  const reason = `it is leaderless, so it is as old as the snapshot of ${formatTime(fromMs)}`;
  job.omissions.add("inconsistent", { keyspace }, reason);
}

/** The archived writes up to an end, block by block. */
export async function* writesUntil(
  backup: Backup,
  { lastMs, flushMs }: ChangesEnd,
  onBytes: OnBytes,
): AsyncGenerator<readonly ArchivedEffects[]> {
  for await (const changes of archivedChanges(backup, onBytes)) {
    const writes: ArchivedEffects[] = [];
    for (const change of changes) {
      if (change.kind !== "effects" || change.timeMs > lastMs) continue;
      if (change.timeMs === flushMs && change.mutations.some(({ kind }) => kind === "clear"))
        lastMs = change.timeMs - 1;
      else writes.push(change);
    }
    yield writes;
  }
}
