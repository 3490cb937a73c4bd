/** Writes JSON Lines. `docs/reference/file-formats.md` describes the records. */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { isModuleType, KEY_TYPE_ROWS, LAST_TYPE_OF_LEVEL_9 } from "../../../protocol/key-types.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { formatId } from "../../data/stream/id.ts";
import type { FileHandle } from "../../env/env.ts";
import { bytesOfName, fromUtf8 } from "../../lib/bytes.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import type { RdbStreamState } from "../../redis/rdb/value.ts";
import type { KeyItem } from "../items.ts";
import { checkpoints, type Job } from "../job.ts";
import { type Chunk, chunksOf, scoreText } from "../values.ts";
import type { Output } from "./output.ts";

export const EXPORT_FORMAT = "flotilla-export";
/**
 * An export has the lowest version that holds its data, so that earlier programs read it if they can, and
 * refuse it otherwise.
 */
export const EXPORT_VERSIONS = {
  first: 1,
  withFieldDeadlines: 2,
  withModuleTypes: 3,
  withIndexes: 4,
  withTypesOfLevel10: 5,
} as const;

const BUFFERED_CHARACTERS = 256 * 1024;

export function jsonLinesOutput(file: FileHandle, job: Job): Output {
  const checkpoint = checkpoints(job);
  const lines = new LineWriter(file);
  const header = { format: EXPORT_FORMAT, version: EXPORT_VERSIONS.first as number };
  lines.add(header);
  return {
    reasonToOmit: () => undefined,
    write: (item) => {
      if (item.kind === "library") return lines.add({ library: bytesAsJson(item.code) });
      if (item.kind === "keyspace")
        return item.name === DEFAULT_KEYSPACE
          ? undefined
          : lines.add({ keyspace: item.name, options: item.options });
      if (item.value.type !== "string") {
        return writeCollection(lines, item, checkpoint).then((version) => {
          header.version = Math.max(header.version, version);
        });
      }
      const { keyspace, key, expiresAtMs } = headOf(item);
      const value = valueAsJson(item.value.bytes);
      return lines.add({ keyspace, key, value, expiresAtMs, siblings: item.siblings?.map(bytesAsJson) });
    },
    writeIndex: ({ keyspace, name, args, added, aliases }) => {
      header.version = Math.max(header.version, EXPORT_VERSIONS.withIndexes);
      lines.add({
        keyspace: keyspace === DEFAULT_KEYSPACE ? undefined : keyspace,
        index: wordAsJson(name),
        args: args.map(wordAsJson),
        added: added.length === 0 ? undefined : added.map((fields) => fields.map(wordAsJson)),
        aliases: aliases.map(wordAsJson),
      });
    },
    finish: () => {
      lines.add({ format: EXPORT_FORMAT, end: true });
      lines.flush();
      // The header has the same length with each version.
      const bytes = Buffer.from(JSON.stringify(header));
      file.write(bytes, 0, bytes.length, 0);
    },
  };
}

function wordAsJson(word: string): unknown {
  return bytesAsJson(bytesOfName(word));
}

function headOf({ keyspace, key, expiresAtMs }: KeyItem) {
  return {
    keyspace: keyspace === DEFAULT_KEYSPACE ? undefined : keyspace,
    key: bytesAsJson(key),
    expiresAtMs,
  };
}

/** Returns the version that the value needs. */
async function writeCollection(
  lines: LineWriter,
  item: KeyItem,
  checkpoint: () => Promise<void> | undefined,
): Promise<number> {
  const head = headOf(item);
  let start: number | undefined;
  let version: number = EXPORT_VERSIONS.first;
  try {
    for await (const chunk of chunksOf(item.value)) {
      const { type, isLast } = chunk;
      if (!isLast) start ??= lines.flush();
      const state = type === "stream" && isLast ? chunk.state() : undefined;
      const stream = state && stateAsJson(state);
      if (type === "json") lines.addWithValue({ ...head, type }, fromUtf8(chunk.elements[0]!));
      else
        lines.add({ ...head, type, value: elementsAsJson(chunk), stream, more: isLast ? undefined : true });
      if (type === "hash" && chunk.hasDeadlines) version = EXPORT_VERSIONS.withFieldDeadlines;
      if (isModuleType(type)) version = EXPORT_VERSIONS.withModuleTypes;
      if (KEY_TYPE_ROWS[type].number > LAST_TYPE_OF_LEVEL_9 || state?.idempotence !== undefined)
        version = EXPORT_VERSIONS.withTypesOfLevel10;
      if (!isLast) await checkpoint();
    }
    return version;
  } catch (error) {
    if (start !== undefined) lines.truncate(start);
    throw error;
  }
}

/** Escaping could make a large text six times as long, and so too long for an import. */
function valueAsJson(bytes: Uint8Array): unknown {
  return bytes.length > VALUE_BYTES_MAX ? { base64: bytes.toBase64() } : bytesAsJson(bytes);
}

function elementsAsJson(chunk: Exclude<Chunk, { type: "json" }>): unknown[] {
  switch (chunk.type) {
    case "list":
    case "set":
      return chunk.elements.map(valueAsJson);
    case "hash":
      return chunk.elements.map(([field, value, ...deadline]) => [
        bytesAsJson(field),
        valueAsJson(value),
        ...deadline,
      ]);
    case "zset":
      return chunk.elements.map(({ member, score }) => [
        bytesAsJson(member),
        Number.isFinite(score) && !Object.is(score, -0) ? score : scoreText(score),
      ]);
    case "stream":
      return chunk.elements.map(({ id, fields }) => [formatId(id), fields.map(bytesAsJson)]);
    default:
      return chunk.elements.map(({ iterator, data }) => [iterator, { base64: data.toBase64() }]);
  }
}

function stateAsJson({ lastId, maxDeletedId, entriesAdded, groups, idempotence }: RdbStreamState): unknown {
  return {
    lastId: formatId(lastId),
    maxDeletedId: formatId(maxDeletedId),
    entriesAdded,
    groups: groups.map((group) => ({
      name: bytesAsJson(group.name),
      lastId: formatId(group.lastId),
      entriesRead: group.entriesRead,
      consumers: group.consumers.map(({ name, seenMs, activeMs, pending }) => ({
        name: bytesAsJson(name),
        seenMs,
        activeMs,
        pending: pending.map(({ id, deliveredMs, deliveries }) => ({
          id: formatId(id),
          deliveredMs,
          deliveries,
        })),
      })),
    })),
    idempotence: idempotence && {
      ...idempotence,
      producers: idempotence.producers.map(({ name, records }) => ({
        name: bytesAsJson(name),
        records: records.map((record) => ({ name: bytesAsJson(record.name), id: formatId(record.id) })),
      })),
    },
  };
}

class LineWriter {
  readonly #file: FileHandle;
  #buffered = "";
  #length = 0;

  constructor(file: FileHandle) {
    this.#file = file;
  }

  add(record: object): void {
    this.#addLine(JSON.stringify(record));
  }

  /**
   * Adds a record with a value that is JSON text already. Parsing it would change numbers and the order of
   * members.
   */
  addWithValue(record: object, json: string): void {
    this.#addLine(`${JSON.stringify(record).slice(0, -1)},"value":${json}}`);
  }

  #addLine(line: string): void {
    this.#buffered += `${line}\n`;
    if (this.#buffered.length >= BUFFERED_CHARACTERS) this.flush();
  }

  /** Returns the length of the file. */
  flush(): number {
    const bytes = Buffer.from(this.#buffered);
    this.#buffered = "";
    this.#file.write(bytes, 0, bytes.length, this.#length);
    this.#length += bytes.length;
    return this.#length;
  }

  truncate(length: number): void {
    this.#buffered = "";
    this.#file.truncate(length);
    this.#length = length;
  }
}
