/**
 * Writes values in the plainest encodings that Redis 7.0 reads, or Redis 7.4 if a field has a deadline. Redis
 * compacts them when it loads them.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { isModuleType } from "../../../protocol/key-types.ts";
import { ID_BYTES, MIN_ID, type StreamId } from "../../data/stream/id.ts";
import { NODE_BYTES_MAX, NODE_ENTRIES_MAX } from "../../data/stream/stream.ts";
import { assert, unreachable } from "../../lib/assert.ts";
import type { Resumable } from "../command.ts";
import { FilterWriter } from "./filter-codec.ts";
import { isDisputed } from "./listpack.ts";
import { writeDocumentItems, writeModuleId } from "./module-codec.ts";
import { writeCount, writeLittleEndian, writeString, writeUint64 } from "./primitives.ts";
import { encodeNode, halvesOf } from "./stream-node.ts";
import { RDB_TYPE, type RdbEntry, type RdbGroup, type RdbValue } from "./value.ts";

/** The RDB versions of Redis 7.0 and 7.2. Only the second stores when a consumer was last active. */
export type RdbVersion = 10 | 11;

/** The RDB version of Redis 7.4. */
const VERSION_WITH_FIELD_DEADLINES = 12;

type RdbCollection = Exclude<RdbValue, { type: "string" }>;

/** Writes the type of a value, and the value. It yields after each element, but not within a string. */
export function* writeValue(writer: ByteWriter, value: RdbValue, version: RdbVersion): Resumable {
  const type = typeByteOf(value, version);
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
}

/** The version of a file or payload that holds a value with this result of `typeByteOf`. */
export function versionFor(type: number, version: number): number {
  return type === RDB_TYPE.hashWithDeadlines ? VERSION_WITH_FIELD_DEADLINES : version;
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
  /** See `isDisputed`. */
  hasDisputedString = false;
  readonly hasCount: boolean;
  readonly #hasDeadlines: boolean;
  #filter: FilterWriter | undefined;
  #entries = 0;
  #firstId: StreamId | undefined;

  /** `type`: the result of `typeByteOf`. */
  constructor(type: number) {
    this.hasCount = type !== RDB_TYPE.module;
    this.#hasDeadlines = type === RDB_TYPE.hashWithDeadlines;
  }

  writeStart(writer: ByteWriter): void {
    // Redis stores deadlines relative to the earliest one, which is not known yet. With the base 1, they are
    // absolute.
    if (this.#hasDeadlines) writeLittleEndian(writer, 1, 8);
  }

  *writeElements(writer: ByteWriter, part: RdbCollection): Resumable {
    switch (part.type) {
      case "list":
      case "set":
        return yield* this.#each(part.elements, (element) => writeString(writer, element));
      case "hash":
        return yield* this.#each(part.elements, ([field, content, deadlineMs]) => {
          if (this.#hasDeadlines) writeUint64(writer, BigInt(deadlineMs ?? 0));
          else assert(deadlineMs === undefined, "cannot write the deadline of a field in a plain hash");
          writeString(writer, field);
          writeString(writer, content);
        });
      case "zset": {
        const bytes = Buffer.alloc(8);
        return yield* this.#each(part.elements, ({ member, score }) => {
          writeString(writer, member);
          bytes.writeDoubleLE(score);
          writer.append(bytes);
        });
      }
      case "stream":
        for (const entries of nodesOf(part.elements)) {
          this.count++;
          this.#entries += entries.length;
          this.#firstId ??= entries[0]!.id;
          this.hasDisputedString ||= entries.some(({ fields }) => fields.some(isDisputed));
          writeCount(writer, ID_BYTES);
          writer.append(entries[0]!.id);
          writeString(writer, encodeNode(entries));
          for (let i = 0; i < entries.length; i++) yield;
        }
        return;
      case "json":
        writeModuleId(writer, part.type);
        return yield* this.#each(part.elements, (text) => writeDocumentItems(writer, text));
      case "bloom":
        if (this.#filter === undefined) writeModuleId(writer, part.type);
        this.#filter ??= new FilterWriter();
        return yield* this.#filter.write(writer, part.elements);
      default:
        unreachable(part, "cannot write a value as RDB");
    }
  }

  /** Writes what follows the elements. */
  *writeEnd(writer: ByteWriter, lastPart: RdbCollection, version: RdbVersion): Resumable {
    if (this.#filter !== undefined) yield* this.#filter.end(writer);
    if (lastPart.type !== "stream") return;
    const { lastId, maxDeletedId, entriesAdded, groups } = lastPart.state();
    writeCount(writer, this.#entries);
    for (const id of [lastId, this.#firstId ?? MIN_ID, maxDeletedId]) writeId(writer, id);
    writeUint64(writer, BigInt(entriesAdded));
    writeCount(writer, groups.length);
    for (const group of groups) yield* writeGroup(writer, group, version);
  }

  *#each<Element>(elements: Iterable<Element>, write: (element: Element) => void): Resumable {
    for (const element of elements) {
      write(element);
      this.count++;
      yield;
    }
  }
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

function* nodesOf(entries: Iterable<RdbEntry>): Generator<RdbEntry[], void> {
  let node: RdbEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    node.push(entry);
    for (const item of entry.fields) bytes += item.length;
    if (node.length < NODE_ENTRIES_MAX && bytes < NODE_BYTES_MAX) continue;
    yield node;
    node = [];
    bytes = 0;
  }
  if (node.length > 0) yield node;
}

function* writeGroup(writer: ByteWriter, group: RdbGroup, version: RdbVersion): Resumable {
  writeString(writer, group.name);
  writeId(writer, group.lastId);
  writeUint64(writer, BigInt(group.entriesRead));
  const allPending = group.consumers.flatMap(({ pending }) => pending);
  yield* writeCounted(writer, allPending, (body, { id, deliveredMs, deliveries }) => {
    body.append(id);
    writeLittleEndian(body, deliveredMs, 8);
    writeUint64(body, BigInt(deliveries));
  });
  yield* writeCounted(writer, group.consumers, (body, { name, seenMs, activeMs, pending }) => {
    writeString(body, name);
    writeLittleEndian(body, seenMs, 8);
    if (version > 10) writeLittleEndian(body, activeMs, 8);
    writeCount(body, pending.length);
    for (const { id } of pending) body.append(id);
  });
}

function writeId(writer: ByteWriter, id: StreamId): void {
  for (const half of halvesOf(id)) writeUint64(writer, half);
}
