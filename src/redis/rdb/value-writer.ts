/** Writes values in the plainest encodings that Redis 7.0 reads. Redis chooses a compact one when it loads them. */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { ID_BYTES, MIN_ID, type StreamId } from "../../data/stream/id.ts";
import { unreachable } from "../../lib/assert.ts";
import type { Steps } from "../command.ts";
import { writeCount, writeLittleEndian, writeString, writeUint64 } from "./primitives.ts";
import { encodeNode, halvesOf } from "./stream-node.ts";
import { RDB_TYPE, type RdbEntry, type RdbGroup, type RdbStream, type RdbValue } from "./value.ts";

/** The RDB versions of Redis 7.0 and 7.2. Only the second stores when a consumer was last active. */
export type RdbVersion = 10 | 11;

/** The defaults of Redis' `stream-node-max-entries` and `stream-node-max-bytes`. */
const NODE_ENTRIES_MAX = 100;
const NODE_BYTES_MAX = 4096;

/** Writes the type of a value, and the value. It yields after each element, but not within a string. */
export function* writeValue(writer: ByteWriter, value: RdbValue, version: RdbVersion): Steps {
  const streamType = version === 10 ? RDB_TYPE.streamWithCounters : RDB_TYPE.streamWithActiveTimes;
  writer.u8(value.type === "stream" ? streamType : RDB_TYPE[value.type]);
  switch (value.type) {
    case "string":
      writeString(writer, value.bytes);
      return;
    case "list":
    case "set":
      yield* writeCounted(writer, value.elements, writeString);
      return;
    case "hash":
      yield* writeCounted(writer, value.elements, (body, [field, content]) => {
        writeString(body, field);
        writeString(body, content);
      });
      return;
    case "zset": {
      const bytes = Buffer.alloc(8);
      yield* writeCounted(writer, value.elements, (body, { member, score }) => {
        writeString(body, member);
        bytes.writeDoubleLE(score);
        body.append(bytes);
      });
      return;
    }
    case "stream":
      yield* writeStream(writer, value, version);
      return;
    default:
      unreachable(value, "cannot write a value as RDB");
  }
}

function* writeCounted<Element>(
  writer: ByteWriter,
  elements: Iterable<Element>,
  write: (body: ByteWriter, element: Element) => void,
): Steps {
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

function* writeStream(writer: ByteWriter, stream: RdbStream, version: RdbVersion): Steps {
  let length = 0;
  let firstId: StreamId | undefined;
  const nodes = writeCounted(writer, nodesOf(stream.elements), (body, entries) => {
    length += entries.length;
    firstId ??= entries[0]!.id;
    writeCount(body, ID_BYTES);
    body.append(entries[0]!.id);
    writeString(body, encodeNode(entries));
  });
  for (let reported = 0; !nodes.next().done; ) for (; reported < length; reported++) yield;
  const { lastId, maxDeletedId, entriesAdded, groups } = stream.state();
  writeCount(writer, length);
  for (const id of [lastId, firstId ?? MIN_ID, maxDeletedId]) writeId(writer, id);
  writeUint64(writer, BigInt(entriesAdded));
  writeCount(writer, groups.length);
  for (const group of groups) yield* writeGroup(writer, group, version);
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

function* writeGroup(writer: ByteWriter, group: RdbGroup, version: RdbVersion): Steps {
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
