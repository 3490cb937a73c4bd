/**
 * After its opening bytes (the preamble), a connection of the binary protocol carries only frames:
 *
 * | u32 length | u8 type | u8 flags | u32 request id | body | u32 checksum |
 *
 * Numbers are big-endian. `length` counts everything after itself. The checksum is CRC-32 (IEEE 802.3, as in
 * zlib) of everything from the type to the body. It finds damage that TCP's checksum misses, for example by
 * broken memory in a router.
 *
 * A frame of any type may have an extension field (`frame-extension.ts`). No flag bit is free, so the type
 * `EXTENDED` marks such a frame, and its real type follows:
 *
 * | u32 length | u8 192 | u8 flags | u32 request id | u8 type | u16 length | extension | body | u32 checksum |
 */
import { crc32, crc32OfAll } from "../src/lib/crc32.ts";
import type { ByteWriter } from "./cbor.ts";
import { ProtocolError } from "./errors.ts";
import { asUint8Array } from "./uint8-array.ts";

/** A received frame. `body` may be a view of a larger receive buffer. */
export interface Frame {
  readonly type: number;
  readonly flags: number;
  /** Chosen by the sender of the request, 0 to 2^32 - 1. The response carries the same id. */
  readonly requestId: number;
  readonly body: Uint8Array;
  readonly extension?: Uint8Array;
}

/**
 * Set on a request that a node forwards for a client. The receiver answers or redirects it, and never
 * forwards it again.
 */
export const FLAG_FORWARDED = 1;
/**
 * Set in addition to `FLAG_FORWARDED` if the sender cannot reach the leader. A receiver that knows the leader
 * then forwards the request one more time.
 */
export const FLAG_RELAY = 2;

/** Set on a forwarded request if the body is followed by a `Caller`: the user who made the request. */
export const FLAG_CALLER = 4;
/**
 * Set if the body is followed by an unsigned integer: the logical clock value that leaderless keyspaces use
 * to order writes (`causal-clock.ts`).
 */
export const FLAG_CLOCK = 8;
/**
 * Set on a leaderless write, in addition to `FLAG_CLOCK`, if a time limit follows the clock value. The limit
 * is the highest timestamp that a replica may give to the write.
 */
export const FLAG_LIMIT = 16;
/** The same bit without `FLAG_CLOCK`: a forwarded stale read comes from a READONLY connection. */
export const FLAG_CATCH_UP = FLAG_LIMIT;
/** Set on a forwarded request whose reads do not count as uses for eviction. */
export const FLAG_NO_TOUCH = 32;
/** Set on a forwarded read that ends with the sender's group and term (`client/read-mark.ts`). */
export const FLAG_READ_MARK = 64;
/** Set on a forwarded request that a busy leader may return unexecuted. */
export const FLAG_MAY_RETURN = 128;

const EXTENDED = 192;
/** The real type of an extended frame, and the length of its extension. */
const EXTENSION_HEADER_BYTES = 3;

export const LENGTH_BYTES = 4;
const HEADER_BYTES = 6;
const CHECKSUM_BYTES = 4;
export const FRAME_LENGTH_MIN = HEADER_BYTES + CHECKSUM_BYTES;
const NOTHING = new Uint8Array(0);
/**
 * A frame that spans chunks is assembled in a buffer of at most `ASSEMBLY_BYTES` at first. When full, the
 * buffer grows to `ASSEMBLY_TIMES_MAX` times the bytes received, or to the frame's size if that is less. The
 * factor is high so that a long frame is copied only a few times.
 */
const ASSEMBLY_BYTES = 64 * 1024;
const ASSEMBLY_TIMES_MAX = 20;

/** Begins a frame. Write its body next, and then pass the result to `endFrame`. */
export function beginFrame(writer: ByteWriter, type: number, flags: number, requestId: number): number {
  const mark = writer.length;
  writer.u32(0);
  writer.u8(type);
  writer.u8(flags);
  writer.u32(requestId);
  return mark;
}

/** Like `beginFrame`, for a frame with an extension field. */
export function beginExtendedFrame(
  writer: ByteWriter,
  type: number,
  flags: number,
  requestId: number,
  extension: Uint8Array,
): number {
  const mark = beginFrame(writer, EXTENDED, flags, requestId);
  writer.u8(type);
  writer.u8(extension.length >>> 8);
  writer.u8(extension.length & 0xff);
  writer.append(extension);
  return mark;
}

/** Ends the frame that began at `mark`: writes its length and its checksum. */
export function endFrame(writer: ByteWriter, mark: number): void {
  const end = writer.length;
  writer.patchU32(mark, end - mark - LENGTH_BYTES + CHECKSUM_BYTES);
  writer.u32(writer.checksum(mark + LENGTH_BYTES, end));
}

/**
 * Like `endFrame`, for a frame that is alone in `writer` and lacks the bytes `inserted` at the offset `at`.
 * Returns the frame in three pieces, so that those bytes are not copied.
 */
export function endFrameAround(writer: ByteWriter, at: number, inserted: Uint8Array): Uint8Array[] {
  writer.patchU32(0, writer.length + inserted.length - LENGTH_BYTES + CHECKSUM_BYTES);
  writer.u32(crc32OfAll([writer.view(LENGTH_BYTES, at), inserted, writer.view(at)]));
  return [writer.view(0, at), inserted, writer.view(at)];
}

/**
 * Splits a byte stream into frames. A frame within one chunk is not copied. A frame that spans chunks is
 * copied to a buffer that grows with the received bytes, not with the announced length, so that a wrong
 * length can't allocate much memory.
 */
export class FrameReader {
  readonly #bytesMax: number;
  /** The received chunks that follow `#chunk`. The next one to read is at the index `#head`. */
  #queue: Uint8Array[] = [];
  #head = 0;
  #chunk: Uint8Array = NOTHING;
  #at = 0;
  /** The first `#partialLength` bytes of this buffer hold the beginning of an incomplete frame. */
  #partial: Uint8Array = NOTHING;
  #partialLength = 0;
  #bufferedBytes = 0;

  /** `bytesMax` is the largest value that a frame's length field may have. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Received bytes that were not returned in frames yet. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** The length of the incomplete frame, or 0 if that is not known yet. */
  get announcedBytes(): number {
    return this.#partialLength < LENGTH_BYTES ? 0 : LENGTH_BYTES + readU32(this.#partial, 0);
  }

  /**
   * Adds received bytes. The caller must not modify or reuse `chunk`, because the returned frames are views
   * of it.
   */
  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#bufferedBytes += chunk.length;
    const bytes = asUint8Array(chunk);
    if (this.#at === this.#chunk.length && this.#head === this.#queue.length) {
      this.#chunk = bytes;
      this.#at = 0;
    } else {
      this.#queue.push(bytes);
    }
  }

  /**
   * The next frame, or `undefined` if it is not complete. Throws `ProtocolError`: TOO_LARGE if the length
   * exceeds the limit, BAD_FRAME if a length or the checksum is wrong. The reader can't be
   * used after that, since it does not know where the next frame begins.
   */
  next(): Frame | undefined {
    while (this.#at < this.#chunk.length || this.#nextChunk()) {
      const chunk = this.#chunk;
      const at = this.#at;
      const available = chunk.length - at;
      if (this.#partialLength === 0 && available >= LENGTH_BYTES) {
        const total = LENGTH_BYTES + this.#checkedLength(chunk, at);
        if (available >= total) {
          this.#at = at + total;
          this.#bufferedBytes -= total;
          return parseFrame(chunk, at, at + total);
        }
      }
      const frame = this.#assemble();
      if (frame !== undefined) return frame;
    }
    // An idle connection must not keep its last chunk in memory.
    this.#chunk = NOTHING;
    this.#at = 0;
    return undefined;
  }

  #nextChunk(): boolean {
    if (this.#head === this.#queue.length) return false;
    this.#chunk = this.#queue[this.#head]!;
    this.#at = 0;
    this.#head++;
    if (this.#head === this.#queue.length) {
      this.#queue = [];
      this.#head = 0;
    }
    return true;
  }

  /** Copies bytes of the current chunk to the partial frame, and returns the frame if it is complete now. */
  #assemble(): Frame | undefined {
    if (this.#partialLength < LENGTH_BYTES) this.#take(LENGTH_BYTES);
    if (this.#partialLength < LENGTH_BYTES) return undefined;
    const total = LENGTH_BYTES + this.#checkedLength(this.#partial, 0);
    this.#take(total);
    if (this.#partialLength < total) return undefined;
    const whole = this.#partial;
    this.#partial = NOTHING;
    this.#partialLength = 0;
    this.#bufferedBytes -= total;
    return parseFrame(whole, 0, total);
  }

  /** Fills the partial frame up to `wanted` bytes, or as far as the current chunk reaches. */
  #take(wanted: number): void {
    const count = Math.min(wanted - this.#partialLength, this.#chunk.length - this.#at);
    const filled = this.#partialLength + count;
    if (filled > this.#partial.length) {
      const larger = new Uint8Array(Math.min(wanted, Math.max(ASSEMBLY_TIMES_MAX * filled, ASSEMBLY_BYTES)));
      larger.set(this.#partial.subarray(0, this.#partialLength));
      this.#partial = larger;
    }
    this.#partial.set(this.#chunk.subarray(this.#at, this.#at + count), this.#partialLength);
    this.#partialLength = filled;
    this.#at += count;
  }

  #checkedLength(bytes: Uint8Array, at: number): number {
    const length = readU32(bytes, at);
    if (length > this.#bytesMax) {
      throw new ProtocolError(
        "TOO_LARGE",
        `a frame has ${length} bytes, at most ${this.#bytesMax} are allowed`,
      );
    }
    if (length < FRAME_LENGTH_MIN) {
      throw new ProtocolError(
        "BAD_FRAME",
        `a frame has a length of ${length}, at least ${FRAME_LENGTH_MIN} is required`,
      );
    }
    return length;
  }
}

function parseFrame(bytes: Uint8Array, start: number, end: number): Frame {
  const from = start + LENGTH_BYTES;
  const bodyEnd = end - CHECKSUM_BYTES;
  const expected = readU32(bytes, bodyEnd);
  const computed = crc32(bytes, from, bodyEnd);
  if (computed !== expected) {
    throw new ProtocolError(
      "BAD_FRAME",
      `a frame of type ${bytes[from]} has checksum ${hex(expected)}, but its bytes have ${hex(computed)}`,
    );
  }
  const frame = {
    type: bytes[from]!,
    flags: bytes[from + 1]!,
    requestId: readU32(bytes, from + 2),
    body: bytes.subarray(from + HEADER_BYTES, bodyEnd),
  };
  return frame.type === EXTENDED ? withExtension(frame) : frame;
}

function withExtension({ flags, requestId, body }: Frame): Frame {
  const end = EXTENSION_HEADER_BYTES + ((body[1]! << 8) | body[2]!);
  if (end > body.length) throw new ProtocolError("BAD_FRAME", "a frame ends within its extension field");
  const extension = body.subarray(EXTENSION_HEADER_BYTES, end);
  return { type: body[0]!, flags, requestId, body: body.subarray(end), extension };
}

function readU32(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

const hex = (value: number): string => value.toString(16).padStart(8, "0");
