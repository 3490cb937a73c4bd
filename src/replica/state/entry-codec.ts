/**
 * The data of a `commands` entry: a header, and the commands that arrived for the group during one turn of
 * the event loop. Packing many commands into one entry lets them share Raft's overhead per entry.
 *
 * The header holds the leader's time, by which sessions and keys expire. It also holds `replicatedIndex`, an
 * index that every member had in its log when the entry was made. Replicas may compact their logs up to that
 * index.
 */

import { type ByteWriter, CborReader, UNCOPIED_BYTES } from "../../../protocol/cbor.ts";
import { INDEX_ZERO, type LogIndex, logIndex } from "../../../protocol/ids.ts";
import { PEER_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import {
  decodeLogCommand,
  encodeLogCommand,
  type LogCommand,
  type Split,
} from "../../../protocol/log/log-command.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { patchU64, readU64 } from "../log/log-segment.ts";

const HEADER_BYTES = 16;
/**
 * An entry must fit into a frame between nodes, and leave this much for the rest of its message. It must hold
 * the largest step after 1 MiB of other requests and 512 KiB of earlier steps.
 */
const MESSAGE_BYTES = 1024 * 1024;

/** An entry that holds a split is never longer than this, so `splitIn` need not decode longer entries. */
export const SPLIT_ENTRY_BYTES_MAX = 32;

/** The split that an entry of a data group holds, if any. */
export function splitIn({ kind, data }: Entry): Split | undefined {
  if (data.length > SPLIT_ENTRY_BYTES_MAX || data.length <= HEADER_BYTES || kind !== "commands")
    return undefined;
  const command = decodeLogCommand(new CborReader(data.subarray(HEADER_BYTES)));
  return command.kind === "split" ? command : undefined;
}

interface BufferPool {
  lend(): ByteWriter;
  giveBack(writer: ByteWriter): void;
  copy(bytes: Uint8Array): Uint8Array;
}

export class EntryEncoder {
  readonly #buffers: BufferPool;
  /** Exists while the entry is not empty. */
  #writer: ByteWriter | undefined;
  #commands: LogCommand[] = [];

  constructor(buffers: BufferPool) {
    this.#buffers = buffers;
  }

  get byteLength(): number {
    return this.#writer?.length ?? HEADER_BYTES;
  }

  /** The commands of the entry, kept so that the leader need not decode its own entry. */
  get commands(): readonly LogCommand[] {
    return this.#commands;
  }

  /** Makes room for a command of about `bytes`, with a margin. Pages that stay unused take no memory. */
  expect(bytes: number): void {
    if (bytes > UNCOPIED_BYTES) this.#begun().reserve(Math.ceil(1.25 * bytes));
  }

  /**
   * Adds a command. Returns `false` if the entry would not fit into a frame. If this returns `false` or
   * throws, the entry is unchanged.
   */
  add(request: LogCommand, frameBytesMax = PEER_FRAME_BYTES_MAX): boolean {
    const writer = this.#begun();
    const { length } = writer;
    try {
      encodeLogCommand(writer, request);
    } catch (error) {
      writer.truncate(length);
      throw error;
    }
    if (writer.length > frameBytesMax - MESSAGE_BYTES) {
      writer.truncate(length);
      return false;
    }
    this.#commands.push(request);
    return true;
  }

  /** Adds an encoded command. It must be the only one in its entry. */
  addRaw(bytes: Uint8Array): void {
    this.#begun().append(bytes);
  }

  /** Returns the entry's data, owned by the caller, and empties the entry. */
  take(timeMs: number, replicatedIndex: LogIndex): Uint8Array {
    const writer = this.#begun();
    patchU64(writer, 0, timeMs);
    patchU64(writer, 8, replicatedIndex);
    const data = writer.length < UNCOPIED_BYTES ? this.#buffers.copy(writer.view()) : writer.take();
    this.clear();
    return data;
  }

  clear(): void {
    if (this.#writer === undefined) return;
    this.#buffers.giveBack(this.#writer);
    this.#writer = undefined;
    this.#commands = [];
  }

  #begun(): ByteWriter {
    if (this.#writer !== undefined) return this.#writer;
    const writer = this.#buffers.lend();
    for (let at = 0; at < HEADER_BYTES; at += 4) writer.u32(0);
    this.#writer = writer;
    return writer;
  }
}

/** Reads the data of a `commands` entry. Reusable. */
export class EntryReader {
  readonly #reader = new CborReader(new Uint8Array(0));
  #data: Uint8Array = new Uint8Array(0);
  #decoded: readonly LogCommand[] | undefined;
  #position = 0;
  /**
   * The leader's time, in Unix milliseconds. It may be earlier than the previous entry's, after a change of
   * leader. The log time then stays where it is.
   */
  timeMs = 0;
  /** Every member has the log up to this index. */
  replicatedIndex: LogIndex = INDEX_ZERO;

  /** Starts to read an entry. A caller that already has the entry's commands passes them as `decoded`. */
  open(data: Uint8Array, decoded?: readonly LogCommand[]): void {
    this.#decoded = decoded;
    this.#position = 0;
    this.timeMs = readU64(data, 0);
    this.replicatedIndex = logIndex(readU64(data, 8));
    this.#data = data;
    this.#reader.reset(data, HEADER_BYTES, data.length);
  }

  /**
   * Returns the bytes after the header. The system group uses this, because its commands have their own
   * encoding.
   */
  rest(): Uint8Array {
    return this.#data.subarray(HEADER_BYTES);
  }

  /**
   * Returns the next command, or `undefined` at the end. The command's bytes may be views of the entry's
   * data.
   */
  next(): LogCommand | undefined {
    if (this.#position < (this.#decoded?.length ?? 0)) return this.#decoded![this.#position++];
    if (this.#decoded === undefined && this.#reader.remaining > 0) return decodeLogCommand(this.#reader);
    // The reader must not keep a large entry in memory.
    if (this.#data.length > UNCOPIED_BYTES) this.open(this.#data.slice(0, HEADER_BYTES));
    return undefined;
  }
}
