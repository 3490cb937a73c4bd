/**
 * Writes databases 0 to 15 and the function libraries as an RDB file of version 10, which Redis 7.0 and later
 * and Valkey load. If a field of a hash has a deadline, the file gets version 12 of Redis 7.4 when it is
 * finished. Idempotent producers of a stream give it version 13 of Redis 8.6.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { DATABASES, isDatabase } from "../../../protocol/databases.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import type { FileHandle } from "../../env/env.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { Resumable } from "../../redis/command.ts";
import { CHECKSUM_BYTES } from "../../redis/rdb/crc64.ts";
import { OPCODE } from "../../redis/rdb/file-header.ts";
import { checksumOfFile } from "../../redis/rdb/file-source.ts";
import { writeCount, writeLittleEndian, writeString, writeWideCount } from "../../redis/rdb/primitives.ts";
import { RDB_TYPE } from "../../redis/rdb/value.ts";
import {
  CollectionWriter,
  typeByteOf,
  VERSION_WITH_PRODUCERS,
  versionFor,
} from "../../redis/rdb/value-writer.ts";
import { type Collection, type KeyItem, type KeyspaceItem, type LibraryItem, Refusal } from "../items.ts";
import { checkpoints, type Job } from "../job.ts";
import type { ExportedKey, Output } from "./output.ts";

const VERSION = 10;
const BUFFER_BYTES = 1024 * 1024;

const headerOf = (version: number): string => `REDIS00${version}`;

export class RdbOutput implements Output {
  readonly #file: FileHandle;
  readonly #job: Job;
  readonly #buffer = new ByteWriter(2 * BUFFER_BYTES);
  readonly #checkpoint: () => Promise<void> | undefined;
  #flushedBytes = 0;
  #version: number = VERSION;
  #keyspace: string | undefined;

  constructor(file: FileHandle, job: Job) {
    this.#file = file;
    this.#job = job;
    this.#checkpoint = checkpoints(job);
    this.#buffer.ascii(headerOf(VERSION));
  }

  reasonToOmit({ name }: Keyspace): string | undefined {
    return isDatabase(name) ? undefined : `an RDB file holds only the databases 0 to ${DATABASES - 1}`;
  }

  write(item: ExportedKey | KeyspaceItem | LibraryItem): void | Promise<void> {
    const buffer = this.#buffer;
    if (buffer.length >= BUFFER_BYTES) this.#flush();
    if (item.kind === "keyspace") return;
    if (item.kind === "library") {
      buffer.u8(OPCODE.library);
      writeString(buffer, item.code);
      return;
    }
    if (item.siblings !== undefined)
      throw new Refusal("the key has concurrent values, which only JSON Lines can hold");
    this.#select(item.keyspace ?? "default");
    const { value } = item;
    if (value.type === "string") {
      this.#beginKey(item, RDB_TYPE.string);
      writeString(buffer, value.bytes);
    } else return this.#writeCollection(item, value);
  }

  /**
   * The version and the counts are filled in afterwards, so the checksum comes from a second pass over the
   * file.
   */
  async finish(): Promise<void> {
    const { progress } = this.#job;
    this.#buffer.u8(OPCODE.end);
    this.#flush();
    if (this.#version !== VERSION) {
      const header = utf8(headerOf(this.#version));
      this.#file.write(header, 0, header.length, 0);
      this.#job.warn(
        this.#version === VERSION_WITH_PRODUCERS
          ? "the file has streams with idempotent producers, so it needs Redis 8.6 or later; Valkey cannot load it"
          : "the file has hash fields that expire, so it needs Redis 7.4 or later; Valkey cannot load it",
      );
    }
    progress.begin("computing the checksum", "bytes", this.#flushedBytes);
    const resumable = checksumOfFile(this.#file, this.#flushedBytes);
    let next = resumable.next();
    for (; !next.done; next = resumable.next()) {
      progress.advance(next.value);
      await this.#checkpoint();
    }
    writeLittleEndian(this.#buffer, next.value, CHECKSUM_BYTES);
    this.#flush();
  }

  #select(keyspace: string): void {
    if (keyspace === this.#keyspace) return;
    this.#keyspace = keyspace;
    this.#buffer.u8(OPCODE.database);
    writeCount(this.#buffer, isDatabase(keyspace) ? Number(keyspace) : 0);
  }

  /** Returns the position of the type. */
  #beginKey({ key, expiresAtMs }: KeyItem, type: number): number {
    if (expiresAtMs !== undefined) {
      this.#buffer.u8(OPCODE.deadlineMs);
      writeLittleEndian(this.#buffer, expiresAtMs, 8);
    }
    const position = this.#position();
    this.#buffer.u8(type);
    writeString(this.#buffer, key);
    return position;
  }

  async #writeCollection(item: KeyItem, value: Collection): Promise<void> {
    const start = this.#position();
    const type = typeByteOf(value, VERSION);
    const collection = new CollectionWriter(type);
    const typePosition = this.#beginKey(item, type);
    collection.writeStart(this.#buffer);
    const countPosition = this.#position();
    if (collection.hasCount) writeWideCount(this.#buffer, 0);
    try {
      await this.#drain(collection.writeElements(this.#buffer, value));
      await this.#drain(collection.writeEnd(this.#buffer, value, VERSION));
    } catch (error) {
      this.#truncate(start);
      throw error;
    }
    this.#version = versionFor(collection.type, this.#version);
    if (collection.type !== type) this.#overwrite(typePosition, Uint8Array.of(collection.type));
    if (collection.hasDisputedString) {
      this.#job.warn(
        `the stream ${quoteKey(item.key)} has a field or value of 16,378 or 2,097,146 bytes, which Redis 7.0 to 8.6 read, ` +
          "but which can crash Redis 8.8 and Valkey 9.1",
      );
    }
    if (!collection.hasCount) return;
    const count = new ByteWriter(8);
    writeWideCount(count, collection.count);
    this.#overwrite(countPosition, count.view());
  }

  #overwrite(position: number, bytes: Uint8Array): void {
    if (position < this.#flushedBytes) this.#file.write(bytes, 0, bytes.length, position);
    else this.#buffer.view().set(bytes, position - this.#flushedBytes);
  }

  /**
   * Runs a function that writes into the buffer, and flushes the buffer whenever it is full. A filter
   * may stand for gigabytes of zeros.
   */
  async #drain(writing: Resumable): Promise<void> {
    for (const _ of writing) {
      if (this.#buffer.length < BUFFER_BYTES) continue;
      this.#flush();
      await this.#checkpoint();
    }
  }

  #position(): number {
    return this.#flushedBytes + this.#buffer.length;
  }

  #truncate(position: number): void {
    if (position < this.#flushedBytes) {
      this.#file.truncate(position);
      this.#flushedBytes = position;
    }
    this.#buffer.truncate(position - this.#flushedBytes);
  }

  #flush(): void {
    this.#file.write(this.#buffer.view(), 0, this.#buffer.length, this.#flushedBytes);
    this.#flushedBytes += this.#buffer.length;
    this.#buffer.reset();
  }
}
