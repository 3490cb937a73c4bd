import type { ShardId } from "../../../protocol/ids.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import { broken } from "../../lib/assert.ts";
import { countGarbage } from "../../lib/garbage.ts";
import type { Definition } from "../../search/definition.ts";
import { DOCUMENT_US, type Document } from "../../search/document.ts";
import { type FrozenSegment, Segment } from "../../search/segment/segment.ts";
import type { View } from "../../search/view.ts";
import type { Snapshot } from "../../storage/engine.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import { type Documents, type Frontier, startOf } from "./documents.ts";
import { type GroupIndex, isFull, type SegmentSettings } from "./group-index.ts";
import { type SearchMemory, WAITS_FOR_MEMORY } from "./search-memory.ts";

const PREPARATIONS_MAX = 256;

/** An index at the moment of this object's creation, when it must have no changed keys. */
export class IndexView implements View {
  readonly definition: Definition;
  readonly charge: Charge;
  readonly frozen: readonly FrozenSegment[];
  readonly #documents: Documents;
  readonly #shards: ShardRange;
  readonly #frontier: Frontier;
  readonly #logMs: number;
  readonly #settings: SegmentSettings;
  readonly #memory: SearchMemory;
  #snapshot: Snapshot | undefined;

  constructor(
    index: GroupIndex,
    shards: ShardRange,
    logMs: number,
    settings: SegmentSettings,
    memory: SearchMemory,
  ) {
    this.definition = index.documents.definition;
    this.charge = settings.charge;
    this.frozen = index.segments.map((segment) => segment.freeze(shards));
    this.#documents = index.documents;
    this.#shards = shards;
    this.#frontier = index.frontier.shard < shards.first ? startOf(shards.first) : index.frontier;
    this.#logMs = logMs;
    this.#settings = settings;
    this.#memory = memory;
  }

  /**
   * Call it before other work may write. A short search needs no snapshot of the engine, and so takes none.
   */
  preserve(): void {
    this.#snapshot ??= this.#documents.data.snapshot();
  }

  release(): void {
    this.#snapshot?.release();
  }

  hold(bytes: number): void {
    this.#memory.hold(bytes);
  }

  tryHold(bytes: number): boolean {
    return this.#memory.tryHold(bytes);
  }

  open(key: Uint8Array, shard: ShardId): Document {
    const document = this.#documents.open({ key, shard }, this.#logMs, this.#snapshot);
    return document ?? broken(`shard ${shard}: a search index has a document that its replica lacks`);
  }

  *segments(visit: (frozen: FrozenSegment, isTemporary: boolean) => Job, isNewestFirst = false): Job {
    for (const frozen of isNewestFirst ? this.frozen.toReversed() : this.frozen) yield* visit(frozen, false);
    if (this.#frontier.shard >= this.#shards.end) return;
    const { segmentBytes } = this.#settings;
    while (!this.#memory.tryHold(segmentBytes)) yield WAITS_FOR_MEMORY;
    yield* this.#indexRest((segment) => visit(segment.freeze(this.#shards), true));
    this.#memory.hold(-segmentBytes);
  }

  /** Indexes the documents beyond the frontier, into one temporary segment after another. */
  *#indexRest(visit: (segment: Segment) => Job): Job {
    const documents = this.#documents;
    const { definition } = this;
    const settings = this.#settings;
    let segment = new Segment(definition, settings.seed);
    for (let frontier = this.#frontier; frontier.shard < this.#shards.end; ) {
      for (let steps = 0; steps < PREPARATIONS_MAX && !documents.prepareList(); steps++) yield DOCUMENT_US;
      const { keys, next } = documents.list(frontier, this.#snapshot);
      frontier = next;
      yield DOCUMENT_US;
      for (const stored of keys) {
        const document = documents.open(stored, this.#logMs, this.#snapshot);
        const content = document && documents.contentOf(stored, document);
        const rest = content && segment.add(stored, document!, content, this.charge);
        if (rest !== undefined) yield* rest;
        yield DOCUMENT_US;
        if (!isFull(segment, settings)) continue;
        yield* visit(segment);
        countGarbage(segment.bytes);
        segment = new Segment(definition, settings.seed);
      }
    }
    yield* visit(segment);
  }
}
