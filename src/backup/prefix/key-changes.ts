/** Lists when an archive saw some keys change, so that a user can choose the time for a restore. */
import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../../protocol/ids.ts";
import { isKeyMutation } from "../../../protocol/log/mutations.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { startsWith } from "../../lib/bytes.ts";
import { checkpoints, type Job } from "../../migration/job.ts";
import { isFollowed } from "../format/backups.ts";
import { writesUntil } from "../restore/moment.ts";
import { beginReading, type Verified } from "../verify-all.ts";
import { joinBursts } from "./bursts.ts";

export interface KeyFilter {
  readonly keyspace: string;
  readonly prefix: Uint8Array;
  /** Whether only the key that equals the prefix counts. */
  readonly isExact: boolean;
}

/** One change, or several of the same kind in a short time. */
export interface KeyChanges {
  /** The name of the keyspace event, `flush` or `drop`. */
  readonly event: string;
  /** The key and the time of the first one. A flush or a drop has no key. */
  readonly key: Uint8Array | undefined;
  readonly timeMs: number;
  readonly lastMs: number;
  /** A restore to this time has none of them. */
  readonly beforeMs: number;
  readonly count: number;
}

/**
 * An event has a row for each millisecond up to this many rows. Then it has one for each second, and beyond
 * `ROWS_MAX` for longer periods.
 */
const PREFIX_EXACT_ROWS_MAX = 10;
const ROWS_MAX = 1000;
/** The search for bursts needs short periods. With this many rows, those of a day last a second. */
const BURST_SEARCH_ROWS_MAX = 100_000;
const SECOND_MS = 1000;

/** The changes that a restore from this backup can undo, the earliest first. Throws `JobError`. */
export async function findKeyChanges(job: Job, verified: Verified, filter: KeyFilter): Promise<KeyChanges[]> {
  const { backup, report } = verified;
  const { keyspace: name, prefix, isExact } = filter;
  const named = report.keyspaces.filter((keyspace) => keyspace.name === name);
  const ids = new Set<KeyspaceId | undefined>(
    name === DEFAULT_KEYSPACE ? [undefined] : named.map(({ id }) => id),
  );
  if (ids.size === 0) job.warn(`the backup ${backup.manifest.id} has no keyspace ${JSON.stringify(name)}`);
  if (isFollowed(backup) && named.some(({ mode }) => mode === "quorum"))
    job.omissions.hold(
      "leaderless",
      "unchecked",
      { keyspace: name },
      "it is leaderless, so its writes are not archived",
    );
  const byEvent = new Map<string, EventRows>();
  const hasBursts = (event: string): boolean => !isExact && event === "del";
  const checkpoint = checkpoints(job);
  const onBytes = beginReading(job, backup, `searching ${backup.manifest.id}`);
  onBytes(backup.bytes - (backup.archive?.bytes ?? 0));
  for await (const writes of writesUntil(backup, { lastMs: backup.untilMs }, onBytes)) {
    for (const { mutations, timeMs } of writes) {
      if (timeMs <= backup.fromMs) continue;
      for (const mutation of mutations) {
        if (!isKeyMutation(mutation) || mutation.event === NO_EVENT || !ids.has(mutation.keyspace)) continue;
        const { key, event } = mutation;
        if (!startsWith(key, prefix) || (isExact && key.length > prefix.length)) continue;
        if (!byEvent.has(event))
          byEvent.set(
            event,
            new EventRows(
              isExact ? ROWS_MAX : PREFIX_EXACT_ROWS_MAX,
              hasBursts(event) ? BURST_SEARCH_ROWS_MAX : ROWS_MAX,
            ),
          );
        byEvent.get(event)!.add({ event, key, timeMs, lastMs: timeMs, beforeMs: timeMs - 1, count: 1 });
      }
    }
    await checkpoint();
  }
  const deletions = [
    ...report.flushes
      .filter(({ keyspace }) => ids.has(keyspace))
      .map(({ timeMs }) => ({ kind: "flush", timeMs })),
    ...report.events.filter(({ kind, keyspaces }) => kind === "drop" && keyspaces.includes(name)),
  ]
    .filter(({ timeMs }) => backup.fromMs <= timeMs && timeMs <= backup.untilMs)
    // A restore leaves out a flush or a drop at exactly its time.
    .map(({ kind, timeMs }) => ({
      event: kind,
      key: undefined,
      timeMs,
      lastMs: timeMs,
      beforeMs: timeMs,
      count: 1,
    }));
  const changes = [...byEvent].flatMap(([event, rows]) =>
    hasBursts(event) ? withBursts(rows.all(), backup.fromMs) : rows.all(),
  );
  return [...changes, ...deletions].sort((a, b) => a.timeMs - b.timeMs);
}

/** A row for each burst, and the usual rows for the other deletes. */
function withBursts(deletes: readonly KeyChanges[], fromMs: number): KeyChanges[] {
  const { bursts, others } = joinBursts(deletes, fromMs, ROWS_MAX);
  const rows = new EventRows(PREFIX_EXACT_ROWS_MAX, ROWS_MAX);
  for (const row of others) rows.add(row);
  return [...bursts, ...rows.all()];
}

/**
 * The changes with one event. Each event has its own period, so that frequent writes do not blur the time of
 * a rare deletion.
 */
class EventRows {
  readonly #exactRowsMax: number;
  readonly #rowsMax: number;
  #periodMs = 1;
  #rows = new Map<number, { -readonly [Field in keyof KeyChanges]: KeyChanges[Field] }>();

  constructor(exactRowsMax: number, rowsMax: number) {
    this.#rowsMax = rowsMax;
    this.#exactRowsMax = exactRowsMax;
  }

  /** Borrows the key. */
  add(changes: KeyChanges): void {
    this.#merge(changes);
    while (this.#rows.size > (this.#periodMs === 1 ? this.#exactRowsMax : this.#rowsMax)) {
      const rows = this.all();
      this.#rows = new Map();
      this.#periodMs = Math.max(SECOND_MS, 2 * this.#periodMs);
      for (const row of rows) this.#merge(row);
    }
  }

  all(): KeyChanges[] {
    return [...this.#rows.values()];
  }

  /** The times of different groups interleave, so the first change of a period may come last. */
  #merge(changes: KeyChanges): void {
    const period = Math.floor(changes.timeMs / this.#periodMs);
    const row = this.#rows.get(period);
    const count = changes.count + (row?.count ?? 0);
    const lastMs = Math.max(changes.lastMs, row?.lastMs ?? 0);
    if (row !== undefined && row.timeMs <= changes.timeMs) {
      row.count = count;
      row.lastMs = lastMs;
    } else this.#rows.set(period, { ...changes, key: new Uint8Array(changes.key!), count, lastMs });
  }
}
