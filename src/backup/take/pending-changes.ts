import { ByteWriter } from "../../../protocol/cbor.ts";
import { logIndex } from "../../../protocol/ids.ts";
import type { LoggedRecord } from "../../../protocol/log/logged-record.ts";
import type { LogPage } from "../../watch/log-reader.ts";
import { type Change, encodeChange } from "../format/blocks.ts";
import type { ArchivePosition } from "../format/manifest.ts";

interface Group {
  readonly position: ArchivePosition;
  readonly completeMs: number;
  /** The beginning of an entry whose rest is in the next page. */
  readonly partial: readonly LoggedRecord[];
}

const BLOCK_BYTES = 1024 * 1024;

/**
 * The changes that wait for the archive's next file. They are whole log entries, so a file never ends inside
 * a record.
 */
export class PendingChanges {
  /** The time of the latest change that was added. */
  lastMs = 0;
  /** The latest commit time of a transaction across groups that was added. */
  commitMs = 0;
  /** By first shard. */
  readonly #groups = new Map<number, Group>();
  readonly #writer = new ByteWriter();
  #blocks: Uint8Array[] = [];
  #blockBytes = 0;

  constructor(positions: readonly ArchivePosition[], completeMs: number) {
    for (const position of positions)
      this.#groups.set(position.shards.first, { position, completeMs, partial: [] });
  }

  get byteLength(): number {
    return this.#blockBytes + this.#writer.length;
  }

  /** Every write with a log time up to this one was added. */
  get completeMs(): number {
    return Math.min(...[...this.#groups.values()].map(({ completeMs }) => completeMs));
  }

  addPage({ completeMs, from, next, records }: LogPage): void {
    const group = this.#groups.get(from.shards.first)!;
    const all = joined(group.partial, records);
    const partial = all.filter(({ index }) => index >= next[0]!.index);
    let { timeMs } = group.position;
    for (const record of all.slice(0, all.length - partial.length)) {
      // A new leader's clock may be behind. A restore up to a time must get a prefix of each log.
      timeMs = Math.max(timeMs, record.timeMs);
      if (record.mutations.length === 0) continue;
      // All parts of a transaction across groups get the same time. Later writes before a part in its log
      // have other keys, because of its locks.
      this.add({
        ...record,
        kind: "effects",
        index: logIndex(record.index),
        timeMs: record.commitMs ?? timeMs,
      });
      this.commitMs = Math.max(this.commitMs, record.commitMs ?? 0);
    }
    const untilMs = Math.max(
      group.completeMs,
      partial.reduce((ms, record) => Math.min(ms, (record.commitMs ?? record.timeMs) - 1), completeMs),
    );
    for (const { shards, index } of next) {
      const position = { shards, index: logIndex(index), timeMs: Math.max(timeMs, untilMs) };
      this.#groups.set(shards.first, { position, completeMs: untilMs, partial });
    }
  }

  add(change: Change): void {
    encodeChange(this.#writer, change);
    this.lastMs = Math.max(this.lastMs, change.kind === "catalog" ? change.catalog.timeMs : change.timeMs);
    if (this.#writer.length >= BLOCK_BYTES) this.#endBlock();
  }

  /** Removes the changes, and returns them with the positions after them. */
  take(): { readonly blocks: readonly Uint8Array[]; readonly positions: readonly ArchivePosition[] } {
    if (this.#writer.length > 0) this.#endBlock();
    const blocks = this.#blocks;
    this.#blocks = [];
    this.#blockBytes = 0;
    const positions = [...this.#groups.values()].map(({ position }) => position);
    return { blocks, positions: positions.sort((a, b) => a.shards.first - b.shards.first) };
  }

  #endBlock(): void {
    this.#blockBytes += this.#writer.length;
    this.#blocks.push(this.#writer.take());
  }
}

/** Joins the two parts of a record that a page has cut. */
function joined(earlier: readonly LoggedRecord[], later: readonly LoggedRecord[]): readonly LoggedRecord[] {
  const [last, first] = [earlier.at(-1), later[0]];
  if (last === undefined) return later;
  if (last.revision !== first?.revision) return [...earlier, ...later];
  return [
    ...earlier.slice(0, -1),
    { ...last, mutations: [...last.mutations, ...first.mutations] },
    ...later.slice(1),
  ];
}
