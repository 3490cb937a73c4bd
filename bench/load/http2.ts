/**
 * HTTP/2 frames (RFC 9113), as far as a gRPC client needs them to measure a server: each call is one HEADERS
 * and one DATA frame, and its reply ends with a frame that ends the stream. Replies' headers are not decoded:
 * only a successful call has a DATA frame.
 */
import type { ByteWriter } from "../../protocol/cbor.ts";
import { utf8 } from "../../src/lib/bytes.ts";

export const DATA = 0;
const HEADERS = 1;
export const RST_STREAM = 3;
const SETTINGS = 4;
const PING = 6;
export const GOAWAY = 7;
const WINDOW_UPDATE = 8;

/** Flag of DATA and HEADERS, and of SETTINGS and PING. */
export const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;

const HEAD_BYTES = 9;
/** The largest window: the server may send 2 GiB before it needs an update, which no measurement reaches. */
const WINDOW_MAX = 2 ** 31 - 1;
const WINDOW_DEFAULT = 65_535;
const SETTINGS_INITIAL_WINDOW_SIZE = 4;

/** Appends a frame's head. The payload of `length` bytes follows. */
function writeHead(writer: ByteWriter, length: number, type: number, flags: number, stream: number): void {
  writer.u32(length * 256 + type);
  writer.u8(flags);
  writer.u32(stream);
}

/** What a client sends first. */
export function writePreface(writer: ByteWriter): void {
  writer.append(utf8("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
  writeHead(writer, 6, SETTINGS, 0, 0);
  writer.u16(SETTINGS_INITIAL_WINDOW_SIZE);
  writer.u32(WINDOW_MAX);
  writeHead(writer, 4, WINDOW_UPDATE, 0, 0);
  writer.u32(WINDOW_MAX - WINDOW_DEFAULT);
}

/** The headers of all calls of `path`, without use of HPACK's dynamic table (RFC 7541). */
export function callHeaders(path: string, authority: string): Uint8Array {
  const text = (value: string): number[] => [value.length, ...utf8(value)];
  // Indexes of the static table: 3 `:method: POST`, 6 `:scheme: http`, 4 `:path`, 1 `:authority`, 31
  // `content-type`.
  return Uint8Array.from([
    0x83,
    0x86,
    ...[0x04, ...text(path)],
    ...[0x01, ...text(authority)],
    ...[0x0f, 31 - 15, ...text("application/grpc")],
    ...[0x00, ...text("te"), ...text("trailers")],
  ]);
}

/** Appends a call with a message that is not compressed. */
export function writeCall(
  writer: ByteWriter,
  stream: number,
  headers: Uint8Array,
  message: Uint8Array,
): void {
  writeHead(writer, headers.length, HEADERS, END_HEADERS, stream);
  writer.append(headers);
  writeHead(writer, 5 + message.length, DATA, END_STREAM, stream);
  writer.u8(0);
  writer.u32(message.length);
  writer.append(message);
}

/** Receives the frames of a stream. */
export interface FrameListener {
  frame(type: number, flags: number, stream: number, payload: Uint8Array): void;
}

/** Cuts what arrives into frames. Answers settings and pings by itself. */
export class FrameParser {
  #rest: Uint8Array = new Uint8Array(0);

  push(bytes: Uint8Array, listener: FrameListener, replies: ByteWriter): void {
    const all = this.#rest.length === 0 ? Buffer.from(bytes) : Buffer.concat([this.#rest, bytes]);
    let at = 0;
    while (at + HEAD_BYTES <= all.length) {
      const end = at + HEAD_BYTES + all.readUIntBE(at, 3);
      if (end > all.length) break;
      const type = all[at + 3]!;
      const flags = all[at + 4]!;
      const payload = all.subarray(at + HEAD_BYTES, end);
      if (type === SETTINGS || type === PING) {
        if ((flags & ACK) === 0) acknowledge(replies, type, payload);
      } else if (type !== WINDOW_UPDATE) {
        listener.frame(type, flags, all.readUInt32BE(at + 5), payload);
      }
      at = end;
    }
    this.#rest = all.subarray(at);
  }
}

function acknowledge(replies: ByteWriter, type: number, payload: Uint8Array): void {
  const echoed = type === PING ? payload : new Uint8Array(0);
  writeHead(replies, echoed.length, type, ACK, 0);
  replies.append(echoed);
}
