import type { ShardId } from "../../../protocol/ids.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { mayChangeLabels } from "../../search/label-index.ts";
import { SEGMENT_ROWS_MAX } from "../../search/segment/arrays.ts";
import { Segment, type StoredKey } from "../../search/segment/segment.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import { type Documents, type Frontier, isBefore, startOf } from "./documents.ts";

/** What the indexes of a node share. */
export interface SegmentSettings {
  readonly seed: number;
  /** A segment is sealed when it has grown to this size. */
  readonly segmentBytes: number;
  readonly charge: Charge;
}

/** The memory of a changed key, besides its bytes. */
const CHANGE_BYTES = 96;
/** A segment that is mostly dead is sealed at this size, so that it can be replaced. */
const CHURNED = { rows: 1024, bytes: 2 * 1024 * 1024 } as const;
/** A steady stream of writes must not keep a listing from starting. */
const PREPARATIONS_MAX = 256;

/**
 * One index on one replica. It holds the documents before its `frontier`, apart from the changed keys, which
 * it has yet to read again. Each method does one short step, and `NodeIndexes` decides when.
 */
export class GroupIndex {
  readonly documents: Documents;
  segments: Segment[] = [];
  frontier: Frontier;
  readonly #settings: SegmentSettings;
  readonly #logMs: () => number;
  /** The shard of each changed key, in the order of the changes. */
  #changed = new Map<string, ShardId>();
  /** Kept between steps, because a new iterator would have to skip the deleted entries. */
  #nextChange: Iterator<[string, ShardId], undefined> | undefined;
  #changedBytes = 0;
  #sealedBytes = 0;
  /** The sealed segments that are half dead, each with the next row to move out of it. */
  readonly #sparse = new Map<Segment, number>();
  #preparations = 0;
  /** Adds the rest of a large document to the last segment. */
  #unfinished: Job | undefined;

  constructor(documents: Documents, settings: SegmentSettings, logMs: () => number) {
    this.documents = documents;
    this.#settings = settings;
    this.#logMs = logMs;
    this.frontier = startOf(documents.data.shards.first);
  }

  get isComplete(): boolean {
    return this.frontier.shard >= this.documents.data.shards.end;
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0 || this.#unfinished !== undefined;
  }

  get hasSparseSegments(): boolean {
    return this.#sparse.size > 0;
  }

  get bytes(): number {
    const last = this.segments.at(-1);
    return this.#sealedBytes + (last?.isSealed === false ? last.bytes : 0) + this.#changedBytes;
  }

  /** The number of documents, including those whose row is not live. */
  get size(): number {
    return this.segments.reduce((sum, { currentRows }) => sum + currentRows, 0);
  }

  /** Frees everything. The index must then be built again. */
  clear(): void {
    this.segments = [];
    this.frontier = startOf(this.documents.data.shards.first);
    this.#changed = new Map();
    this.#nextChange = this.#unfinished = undefined;
    this.#sparse.clear();
    this.#changedBytes = this.#sealedBytes = 0;
  }

  /** The key has a prefix of the index. Returns whether it is to be read again, and was not before. */
  noteChange(mutation: KeyMutation): boolean {
    if (this.documents.areLabels && !mayChangeLabels(mutation, this.#revisionOf)) return false;
    return isBefore(mutation, this.frontier) && this.#mark(mutation);
  }

  /**
   * Treats the rows whose deadline has passed as changed. Keys and fields are hidden before they are deleted.
   */
  noteExpired(): void {
    const logMs = this.#logMs();
    for (const segment of this.segments)
      if (segment.firstDeadline <= logMs) for (const stored of segment.takeDue(logMs)) this.#mark(stored);
  }

  /** Moves the frontier past the next few documents, which count as changed. */
  extend(): void {
    if (!this.documents.prepareList() && ++this.#preparations < PREPARATIONS_MAX) return;
    this.#preparations = 0;
    const { keys, next } = this.documents.list(this.frontier);
    for (const stored of keys) this.#mark(stored);
    this.frontier = next;
  }

  /** Indexes the oldest changed key, or a part of it. If that throws, the key stays changed. */
  indexChange(): void {
    if (this.#unfinished !== undefined) {
      if (!this.#unfinished.next().done) return;
      this.#unfinished = undefined;
      this.#review(this.segments.at(-1)!);
      return;
    }
    const changes = this.#nextChange ?? this.#changed.entries();
    const [name, shard] = changes.next().value!;
    this.#nextChange = undefined;
    this.#index({ key: bytesOfName(name), shard });
    this.#changed.delete(name);
    this.#changedBytes -= CHANGE_BYTES + name.length;
    if (this.#changed.size > 0) this.#nextChange = changes;
  }

  /** Indexes a document of a sparse segment again. That frees the segment in the end, so none are merged. */
  compact(): void {
    const [segment, first] = this.#sparse.entries().next().value!;
    let row = first;
    while (!segment.isCurrent(row)) row++;
    this.#sparse.set(segment, row);
    this.#index(segment.storedKeyOf(row));
  }

  readonly #revisionOf = (key: Uint8Array): number | undefined => {
    const hash = this.segments[0]?.keys.hashOf(key, 0, key.length);
    for (const segment of this.segments) {
      const row = segment.find(key, hash!);
      if (row >= 0) return segment.revisionOf(row);
    }
    return undefined;
  };

  #mark({ key, shard }: StoredKey): boolean {
    const { size } = this.#changed;
    if (this.#changed.set(nameOfBytes(key), shard).size === size) return false;
    this.#changedBytes += CHANGE_BYTES + key.length;
    return true;
  }

  #index(stored: StoredKey): void {
    const { key } = stored;
    const { definition } = this.documents;
    const document = this.documents.open(stored, this.#logMs());
    const content = document && this.documents.contentOf(stored, document);
    const hash = this.segments[0]?.keys.hashOf(key, 0, key.length);
    for (let at = this.segments.length - 1; at >= 0; at--) {
      const segment = this.segments[at]!;
      const row = segment.find(key, hash!);
      if (row < 0) continue;
      if (content !== undefined && !this.#sparse.has(segment) && segment.hasContent(row, content)) {
        segment.renew(row, document!);
        return;
      }
      segment.remove(row);
      this.#review(segment);
      break;
    }
    if (content === undefined) return;
    if (this.segments.at(-1)?.isSealed !== false)
      this.segments.push(new Segment(definition, this.#settings.seed));
    const segment = this.segments.at(-1)!;
    this.#unfinished = segment.add(stored, document!, content, this.#settings.charge);
    if (this.#unfinished === undefined) this.#review(segment);
  }

  #review(segment: Segment): void {
    const { isSparse } = segment;
    if (!segment.isSealed) {
      if (
        !isFull(segment, this.#settings) &&
        !(isSparse && (segment.rows >= CHURNED.rows || segment.bytes >= CHURNED.bytes))
      )
        return;
      segment.seal();
      this.#sealedBytes += segment.bytes;
    }
    if (segment.currentRows === 0) {
      this.segments = this.segments.filter((other) => other !== segment);
      this.#sparse.delete(segment);
      this.#sealedBytes -= segment.bytes;
    } else if (isSparse && !this.#sparse.has(segment)) this.#sparse.set(segment, 0);
  }
}

export function isFull(segment: Segment, { segmentBytes }: SegmentSettings): boolean {
  return segment.rows === SEGMENT_ROWS_MAX || segment.bytes >= segmentBytes;
}
