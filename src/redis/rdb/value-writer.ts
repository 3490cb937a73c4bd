/**
 * Writes values in the plainest encodings that Redis 7.0 reads, or Redis 7.4 if a field has a deadline, or
 * Redis 8.6 if a stream has idempotent producers. Redis compacts them when it loads them.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { isModuleType } from "../../../protocol/key-types.ts";
import { entrySink } from "../../data/sorted-set.ts";
import { encodeFields, streamSink } from "../../data/stream/entry.ts";
import { MIN_ID, type StreamId } from "../../data/stream/id.ts";
import type { ByteSink } from "../../data/tree/fields.ts";
import { assert } from "../../lib/assert.ts";
import type { Resumable } from "../command.ts";
import type { RdbChunkWriter } from "./chunk-codec.ts";
import { CHUNK_CODECS } from "./chunk-codecs.ts";
import { writeDocumentItems, writeModuleId } from "./module-codec.ts";
import { writeCount, writeDouble, writeLittleEndian, writeString, writeUint64 } from "./primitives.ts";
import { halvesOf, NodeWriter } from "./stream-node.ts";
import { type Elements, RDB_TYPE, type RdbGroup, type RdbIdempotence, type RdbValue } from "./value.ts";

/** The RDB versions of Redis 7.0 and 7.2. Only the second stores when a consumer was last active. */
export type RdbVersion = 10 | 11;

/** The RDB versions of Redis 7.4 and 8.6. */
const VERSION_WITH_FIELD_DEADLINES = 12;
export const VERSION_WITH_PRODUCERS = 13;

type RdbCollection = Exclude<RdbValue, { type: "string" }>;

/** Writes the type of a value, and the value. It yields after every few elements, but not within a string. */
export function* writeValue(writer: ByteWriter, value: RdbValue, version: RdbVersion): Resumable {
  const type = typeByteOf(value, version);
  const typeAt = writer.length;
  writer.u8(type);
  if (value.type === "string") return writeString(writer, value.bytes);
  const collection = new CollectionWriter(type);
  collection.writeStart(writer);
  const body = new ByteWriter(64);
  yield* collection.writeElements(body, value);
  if (collection.hasCount) writeCount(writer, collection.count);
  writer.append(body.view());
  body.reset();
  yield* collection.writeEnd(writer, value, version);
  writer.view()[typeAt] = collection.type;
}

/** The version of a file or payload that holds a value of this `RDB_TYPE`. */
export function versionFor(type: number, version: number): number {
  if (type === RDB_TYPE.streamWithProducers) return VERSION_WITH_PRODUCERS;
  return Math.max(version, type === RDB_TYPE.hashWithDeadlines ? VERSION_WITH_FIELD_DEADLINES : 0);
}

export function typeByteOf(value: RdbValue, version: RdbVersion): number {
  if (value.type === "hash" && value.hasDeadlines) return RDB_TYPE.hashWithDeadlines;
  if (isModuleType(value.type)) return RDB_TYPE.module;
  if (value.type !== "stream") return RDB_TYPE[value.type];
  return version === 10 ? RDB_TYPE.streamWithCounters : RDB_TYPE.streamWithActiveTimes;
}

/**
 * Writes one collection, which may come in several parts. If `hasCount` is true, the caller puts `count`
 * between the start and the elements.
 */
export class CollectionWriter {
  /** The elements so far, or the nodes of a stream. */
  count = 0;
  /** `writeEnd` may change it, because only the end of a stream shows whether it has producers. */
  type: number;
  readonly hasCount: boolean;
  readonly #hasDeadlines: boolean;
  #chunks: RdbChunkWriter | undefined;
  #nodes: NodeWriter | undefined;
  #strings = 0;

  /** `type`: the result of `typeByteOf`. */
  constructor(type: number) {
    this.type = type;
    this.hasCount = type !== RDB_TYPE.module;
    this.#hasDeadlines = type === RDB_TYPE.hashWithDeadlines;
  }

  /** See `ListpackWriter`. */
  get hasDisputedString(): boolean {
    return this.#nodes?.hasDisputedString === true;
  }

  writeStart(writer: ByteWriter): void {
    // Redis stores deadlines relative to the earliest one, which is not known yet. With the base 1, they are
    // absolute.
    if (this.#hasDeadlines) writeLittleEndian(writer, 1, 8);
  }

  *writeElements(writer: ByteWriter, part: RdbCollection): Resumable {
    const strings: ByteSink = { bulk: (bytes, start, end) => this.#string(writer, bytes, start, end) };
    switch (part.type) {
      case "list":
      case "set":
        yield* each(part.elements, strings, (element) => strings.bulk(element, 0));
        this.count = this.#strings;
        return;
      case "hash":
        yield* each(part.elements, strings, ([field, content, deadlineMs]) => {
          if (this.#hasDeadlines) writeUint64(writer, deadlineMs ?? 0);
          else assert(deadlineMs === undefined, "cannot write the deadline of a field in a plain hash");
          strings.bulk(field, 0);
          strings.bulk(content, 0);
        });
        this.count = this.#strings / 2;
        return;
      case "zset": {
        const write = (score: number, member: Uint8Array, start: number, end?: number): void => {
          this.#string(writer, member, start, end);
          writeDouble(writer, score);
        };
        yield* each(part.elements, entrySink(true, write), ({ member, score }) => write(score, member, 0));
        this.count = this.#strings;
        return;
      }
      case "stream": {
        this.#nodes ??= new NodeWriter();
        const nodes = this.#nodes;
        const sink = streamSink((id, encoded, start) => nodes.add(writer, id, encoded, start));
        yield* each(part.elements, sink, ({ id, fields }) => nodes.add(writer, id, encodeFields(fields), 0));
        nodes.flush(writer);
        this.count = nodes.nodes;
        return;
      }
      case "json":
        writeModuleId(writer, part.type);
        for (const text of part.elements) yield writeDocumentItems(writer, text);
        return;
      default:
        if (this.#chunks === undefined) writeModuleId(writer, part.type);
        this.#chunks ??= CHUNK_CODECS[part.type].rdbWriter();
        return yield* this.#chunks.write(writer, part.elements);
    }
  }

  /** Writes what follows the elements. */
  *writeEnd(writer: ByteWriter, lastPart: RdbCollection, version: RdbVersion): Resumable {
    if (this.#chunks !== undefined) yield* this.#chunks.end(writer);
    if (lastPart.type !== "stream") return;
    const { lastId, maxDeletedId, entriesAdded, groups, idempotence } = lastPart.state();
    writeCount(writer, this.#nodes!.entries);
    for (const id of [lastId, this.#nodes!.firstId ?? MIN_ID, maxDeletedId]) writeId(writer, id);
    writeUint64(writer, entriesAdded);
    writeCount(writer, groups.length);
    for (const group of groups) yield* writeGroup(writer, group, version > 10 || idempotence !== undefined);
    if (idempotence === undefined) return;
    this.type = RDB_TYPE.streamWithProducers;
    yield* writeIdempotence(writer, idempotence);
  }

  #string(writer: ByteWriter, bytes: Uint8Array, start: number, end: number | undefined): void {
    this.#strings++;
    writeString(writer, bytes, start, end);
  }
}

/** Passes the elements to `sink` if they come from a tree, and otherwise to `write`. */
function* each<Element>(
  elements: Elements<Element>,
  sink: ByteSink,
  write: (element: Element) => void,
): Resumable {
  if (elements.writeLeaf === undefined) for (const element of elements) yield write(element);
  else while (elements.writeLeaf(sink)) yield;
}

function* writeCounted<Element>(
  writer: ByteWriter,
  elements: Iterable<Element>,
  write: (body: ByteWriter, element: Element) => void,
): Resumable {
  const body = new ByteWriter(64);
  let count = 0;
  for (const element of elements) {
    write(body, element);
    count++;
    yield;
  }
  writeCount(writer, count);
  writer.append(body.view());
  body.reset();
}

function* writeGroup(writer: ByteWriter, group: RdbGroup, hasActiveTimes: boolean): Resumable {
  writeString(writer, group.name);
  writeId(writer, group.lastId);
  writeUint64(writer, group.entriesRead);
  const allPending = group.consumers.flatMap(({ pending }) => pending);
  yield* writeCounted(writer, allPending, (body, { id, deliveredMs, deliveries }) => {
    body.append(id);
    writeLittleEndian(body, deliveredMs, 8);
    writeUint64(body, deliveries);
  });
  yield* writeCounted(writer, group.consumers, (body, { name, seenMs, activeMs, pending }) => {
    writeString(body, name);
    writeLittleEndian(body, seenMs, 8);
    if (hasActiveTimes) writeLittleEndian(body, activeMs, 8);
    writeCount(body, pending.length);
    for (const { id } of pending) body.append(id);
  });
}

function* writeIdempotence(writer: ByteWriter, idempotence: RdbIdempotence): Resumable {
  const { durationSeconds, recordsMax, producers, added, duplicates } = idempotence;
  for (const count of [durationSeconds, recordsMax, producers.length]) writeCount(writer, count);
  for (const { name, records } of producers) {
    writeString(writer, name);
    yield* writeCounted(writer, records, (body, record) => {
      writeString(body, record.name);
      writeId(body, record.id);
    });
  }
  for (const count of [added, duplicates]) writeUint64(writer, count);
}

function writeId(writer: ByteWriter, id: StreamId): void {
  for (const half of halvesOf(id)) writeUint64(writer, half);
}
