import { DEFAULT_KEYSPACE, type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import { LAST_TYPE_OF_LEVEL_9 } from "../../../protocol/key-types.ts";
import { revisionOfId } from "../../../protocol/log/batch-commands.ts";
import { holdsReceipts, ownerOf } from "../../../protocol/log/receipt-keyspaces.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import { usageOf } from "../../data/collection-header.ts";
import { fieldExpiryOf } from "../../data/field-expiry.ts";
import { Stream } from "../../data/stream/stream.ts";
import { damaged } from "../store/store.ts";
import { type Backup, wholeUntilMs } from "./backups.ts";
import type { ArchivedEffects } from "./blocks.ts";
import type { Catalog } from "./catalog.ts";
import { valueBytesOf } from "./manifest.ts";
import { PageCheck } from "./page-check.ts";
import { archivedChanges, leaderlessRecords, type OnBytes, snapshotRows } from "./reader.ts";

export interface BackupReport {
  /** The keys in the snapshots and in leaderless keyspaces. */
  readonly keys: number;
  /** The archived records of effects. */
  readonly writes: number;
  /**
   * The highest revision in the backup, including the revisions from which collections took their ids. A
   * restored cluster continues above it.
   */
  readonly revisionMax: number;
  /** Whether a field of a hash has a deadline. */
  readonly hasFieldDeadlines: boolean;
  readonly hasTypesOfLevel10: boolean;
  /** The size of the longest value, as far as it matters for the limit of a cluster. */
  readonly valueBytes: number;
  /** The earliest first. */
  readonly events: readonly DeletionEvent[];
  /** The flushes of each keyspace, which `events` combines. */
  readonly flushes: readonly Readonly<Pick<Flush, "keyspace" | "timeMs">>[];
  /** The keyspaces of all catalogs, with repetitions. */
  readonly keyspaces: readonly Keyspace[];
  /** The times at which shards were flushed. */
  readonly flushTimes: ReadonlySet<number>;
  /** The catalog at a time that the backup covers. Default: the last one. */
  catalogAt(untilMs?: number): Catalog;
}

/** All keys of some keyspaces were deleted. A restore to `timeMs` or earlier brings them back. */
export interface DeletionEvent {
  readonly kind: "flush" | "drop";
  readonly keyspaces: readonly string[];
  /** When the first and the last shard lost their keys. */
  readonly timeMs: number;
  readonly endMs: number;
}

/**
 * A flush reaches the shards and databases one by one. The same one again, or a longer pause, means another
 * flush.
 */
const FLUSH_SPAN_MS = 10_000;
/**
 * Flushes that are this close count as one: a FLUSHDB just before or after a FLUSHALL must not divide that.
 */
const FLUSH_GAP_MS = 1000;

export function formatEvent({ kind, keyspaces }: DeletionEvent): string {
  return `${kind} of ${keyspaces.length === 1 ? "keyspace" : "keyspaces"} ${keyspaces.join(", ")}`;
}

/** Reads and decodes all files of a backup. Throws `JobError` if one is missing or damaged. */
export async function verifyBackup(backup: Backup, onBytes?: OnBytes): Promise<BackupReport> {
  const { catalog, groups, leaderless } = backup.manifest;
  const live = new Set<KeyspaceId | undefined>([undefined, ...catalog.keyspaces.live.map(({ id }) => id)]);
  const history = new History(catalog);
  let keys = 0;
  for (const group of groups) {
    const pages = new PageCheck(({ key }) => {
      throw damaged(
        backup.files.store,
        group.file.name,
        `lacks a valid page of the collection ${quoteKey(key)}`,
      );
    });
    for await (const rows of snapshotRows(backup, group, onBytes)) {
      for (const row of rows) {
        if (!live.has(ownerOf(row.keyspace))) continue;
        history.valueBytes = Math.max(history.valueBytes, valueBytesOf(row));
        if (holdsReceipts(row.keyspace)) continue;
        if (row.kind === "value") keys++;
        if (row.kind === "value" && row.isCollection) history.addCollection(row.value);
        pages.add(row);
      }
    }
    pages.finish();
  }
  for (const saved of leaderless)
    for await (const { records } of leaderlessRecords(backup, saved, onBytes)) keys += records.length;
  const wholeMs = wholeUntilMs(backup);
  for await (const changes of archivedChanges(backup, onBytes)) {
    for (const change of changes) {
      if (change.kind === "catalog") history.catalogs.push(change.catalog);
      else if (change.timeMs <= wholeMs) history.add(change);
    }
  }
  // After a gap, the archive may end with a catalog that is much later than its writes.
  const endMs = Math.max(backup.untilMs, history.lastWriteMs);
  const drops = history.drops().filter(({ timeMs }) => timeMs <= endMs);
  return {
    keys,
    writes: history.writes,
    revisionMax: Math.max(history.revisionMax, ...groups.map(({ revision }) => revision)),
    hasFieldDeadlines: history.hasFieldDeadlines,
    hasTypesOfLevel10: history.hasTypesOfLevel10,
    valueBytes: history.valueBytes,
    events: [...history.flushEvents(), ...drops].sort((a, b) => a.timeMs - b.timeMs),
    flushes: history.flushes,
    keyspaces: history.keyspaces(),
    flushTimes: history.flushTimes,
    catalogAt: (untilMs = endMs) => history.catalogAt(Math.min(untilMs, endMs)),
  };
}

interface Flush {
  readonly keyspace: KeyspaceId | undefined;
  timeMs: number;
  endMs: number;
  readonly shards: Set<number>;
}

/** What the archived changes say about keyspaces. */
class History {
  readonly catalogs: Catalog[];
  readonly flushTimes = new Set<number>();
  readonly flushes: Flush[] = [];
  writes = 0;
  revisionMax = 0;
  lastWriteMs = 0;
  valueBytes = 0;
  hasFieldDeadlines = false;
  hasTypesOfLevel10 = false;
  readonly #lastFlushes = new Map<KeyspaceId | undefined, Flush>();
  readonly #firstWriteMs = new Map<KeyspaceId, number>();

  constructor(first: Catalog) {
    this.catalogs = [first];
  }

  add({ mutations, revision, timeMs }: ArchivedEffects): void {
    this.writes++;
    this.lastWriteMs = Math.max(this.lastWriteMs, timeMs);
    this.revisionMax = Math.max(this.revisionMax, revision);
    for (const mutation of mutations) {
      const { keyspace, kind, shard } = mutation;
      if (kind === "put" && mutation.isCollection) this.addCollection(mutation.value);
      this.valueBytes = Math.max(this.valueBytes, valueBytesOf(mutation));
      if (kind === "clear") this.#cleared(keyspace, shard, timeMs);
      if (keyspace !== undefined && timeMs < (this.#firstWriteMs.get(keyspace) ?? Number.POSITIVE_INFINITY))
        this.#firstWriteMs.set(keyspace, timeMs);
    }
  }

  /**
   * The coordinator takes the id from the revisions of its own group, whose snapshot may be older than the
   * collection.
   */
  addCollection(value: Uint8Array): void {
    this.revisionMax = Math.max(this.revisionMax, revisionOfId(usageOf(value).id));
    this.hasFieldDeadlines ||= fieldExpiryOf({ value, isCollection: true }) !== undefined;
    this.hasTypesOfLevel10 ||= value[0]! > LAST_TYPE_OF_LEVEL_9 || Stream.needsLevel10(value);
  }

  keyspaces(): Keyspace[] {
    return this.catalogs.flatMap(({ keyspaces }) => keyspaces.live);
  }

  flushEvents(): DeletionEvent[] {
    const names = new Map(this.keyspaces().map(({ id, name }) => [id, name]));
    const events: DeletionEvent[] = [];
    for (const { keyspace, timeMs, endMs } of this.flushes.toSorted((a, b) => a.timeMs - b.timeMs)) {
      const name = keyspace === undefined ? DEFAULT_KEYSPACE : (names.get(keyspace) ?? `#${keyspace}`);
      const last = events.at(-1);
      if (
        last === undefined ||
        timeMs - last.endMs > (last.keyspaces.includes(name) ? FLUSH_GAP_MS : FLUSH_SPAN_MS)
      ) {
        events.push({ kind: "flush", keyspaces: [name], timeMs, endMs });
        continue;
      }
      const keyspaces = [...new Set([...last.keyspaces, name])];
      events[events.length - 1] = { ...last, keyspaces, endMs: Math.max(last.endMs, endMs) };
    }
    return events;
  }

  drops(): DeletionEvent[] {
    return this.catalogs.slice(1).flatMap(({ keyspaces, timeMs }, previous) => {
      const kept = new Set(keyspaces.live.map(({ id }) => id));
      const dropped = this.catalogs[previous]!.keyspaces.live.filter(({ id }) => !kept.has(id));
      return dropped.map(({ name }): DeletionEvent => {
        // The first write to a new keyspace of that name proves the drop, and `catalogAt` has the new one
        // from then on.
        const successor = keyspaces.live.find((keyspace) => keyspace.name === name);
        const replacedMs = (successor && this.#firstWriteMs.get(successor.id)) ?? timeMs;
        const droppedMs = Math.min(timeMs, replacedMs);
        return { kind: "drop", keyspaces: [name], timeMs: droppedMs, endMs: droppedMs };
      });
    });
  }

  /**
   * Changes in quick succession share the time of the last one. So a keyspace exists from its first write on,
   * if that is earlier.
   */
  catalogAt(untilMs: number): Catalog {
    const at = Math.max(
      0,
      this.catalogs.findLastIndex(({ timeMs }) => timeMs <= untilMs),
    );
    const catalog = this.catalogs[at]!;
    const { next, drops, live } = catalog.keyspaces;
    const early = (this.catalogs[at + 1]?.keyspaces.live ?? []).filter(
      ({ id }) => id >= next && (this.#firstWriteMs.get(id) ?? Number.POSITIVE_INFINITY) <= untilMs,
    );
    if (early.length === 0) return catalog;
    const kept = live.filter(({ name }) => !early.some((created) => created.name === name));
    const keyspaces = {
      ...catalog.keyspaces,
      next: keyspaceId(early.at(-1)!.id + 1),
      drops: drops + live.length - kept.length,
      live: [...kept, ...early],
    };
    return { ...catalog, keyspaces };
  }

  #cleared(keyspace: KeyspaceId | undefined, shard: number, timeMs: number): void {
    this.flushTimes.add(timeMs);
    let flush = this.#lastFlushes.get(keyspace);
    if (flush === undefined || flush.shards.has(shard) || Math.abs(timeMs - flush.timeMs) > FLUSH_SPAN_MS) {
      flush = { keyspace, timeMs, endMs: timeMs, shards: new Set() };
      this.flushes.push(flush);
      this.#lastFlushes.set(keyspace, flush);
    }
    flush.shards.add(shard);
    flush.timeMs = Math.min(flush.timeMs, timeMs);
    flush.endMs = Math.max(flush.endMs, timeMs);
  }
}
