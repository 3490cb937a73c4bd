import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { concatBytes, utf8 } from "../src/lib/bytes.ts";
import { cpuMsOf } from "../test/support/cpu-time.ts";
import { ByteWriter } from "./cbor.ts";
import { ProtocolError } from "./errors.ts";
import { beginExtendedFrame, beginFrame, endFrame, type Frame, FrameReader } from "./frame.ts";

function frameBytes(type: number, flags: number, requestId: number, body: Uint8Array): Uint8Array {
  const writer = new ByteWriter();
  const mark = beginFrame(writer, type, flags, requestId);
  writer.append(body);
  endFrame(writer, mark);
  return writer.copy();
}

function all(reader: FrameReader): Frame[] {
  const frames: Frame[] = [];
  for (let frame = reader.next(); frame !== undefined; frame = reader.next()) frames.push(frame);
  return frames;
}

function failure(bytes: Uint8Array, bytesMax = 1000): ProtocolError {
  const reader = new FrameReader(bytesMax);
  reader.push(bytes);
  try {
    reader.next();
  } catch (error) {
    if (error instanceof ProtocolError) return error;
    throw error;
  }
  throw new Error("nothing was thrown");
}

const EXTENDED = 192;
const anyFrame = fc.record({
  type: fc.nat(255).filter((type) => type !== EXTENDED),
  flags: fc.nat(255),
  requestId: fc.nat(0xffff_ffff),
  body: fc.uint8Array({ maxLength: 200 }),
});

describe("frames", () => {
  test("have the documented bytes", () => {
    // From type to body the bytes are "123456789", whose CRC-32 is the published check value cbf43926.
    const bytes = frameBytes(0x31, 0x32, 0x33343536, utf8("789"));
    expect(Buffer.from(bytes).toString("hex")).toBe("0000000d313233343536373839cbf43926");
  });

  test("arrive as they were sent, however the stream is split", () => {
    fc.assert(
      fc.property(
        fc.array(anyFrame, { maxLength: 20 }),
        fc.array(fc.integer({ min: 1, max: 400 }), { minLength: 1 }),
        fc.boolean(),
        (frames, sizes, drainEarly) => {
          const stream = concatBytes(
            frames.map((frame) => frameBytes(frame.type, frame.flags, frame.requestId, frame.body)),
          );
          const reader = new FrameReader(1000);
          const arrived: Frame[] = [];
          for (let at = 0, i = 0; at < stream.length; i++) {
            const size = sizes[i % sizes.length]!;
            reader.push(stream.slice(at, at + size));
            at += size;
            if (drainEarly) arrived.push(...all(reader));
          }
          arrived.push(...all(reader));
          expect(arrived).toEqual(frames);
          expect(reader.bufferedBytes).toBe(0);
        },
      ),
    );
  });

  test("of any type may have an extension field", () => {
    fc.assert(
      fc.property(anyFrame, fc.uint8Array({ maxLength: 700, size: "max" }), (frame, extension) => {
        const writer = new ByteWriter();
        const mark = beginExtendedFrame(writer, frame.type, frame.flags, frame.requestId, extension);
        writer.append(frame.body);
        endFrame(writer, mark);
        const reader = new FrameReader(1000);
        reader.push(writer.copy());
        expect(all(reader)).toEqual([{ ...frame, extension }]);
      }),
    );
  });

  test("within one chunk are views of it", () => {
    const chunk = concatBytes([
      frameBytes(1, 0, 7, Uint8Array.of(1, 2)),
      frameBytes(2, 0, 8, Uint8Array.of(3)),
    ]);
    const reader = new FrameReader(1000);
    reader.push(chunk);
    for (const frame of all(reader)) expect(frame.body.buffer).toBe(chunk.buffer);
  });

  test("that span chunks are not overwritten by later chunks", () => {
    const one = frameBytes(1, 0, 1, new Uint8Array(50).fill(1));
    const two = frameBytes(2, 0, 2, new Uint8Array(50).fill(2));
    const reader = new FrameReader(1000);
    const frames: Frame[] = [];
    for (const byte of concatBytes([one, two])) {
      reader.push(Uint8Array.of(byte));
      frames.push(...all(reader));
    }
    expect(frames.map((frame) => frame.body)).toEqual([
      new Uint8Array(50).fill(1),
      new Uint8Array(50).fill(2),
    ]);
  });

  test("bufferedBytes counts bytes that were not returned", () => {
    const bytes = frameBytes(1, 0, 1, new Uint8Array(50));
    const reader = new FrameReader(1000);
    reader.push(bytes.subarray(0, 30));
    expect(all(reader)).toEqual([]);
    reader.push(bytes.subarray(30, 40));
    reader.push(bytes.subarray(40, 45));
    expect(reader.bufferedBytes).toBe(45);
    expect(all(reader)).toEqual([]);
    expect(reader.bufferedBytes).toBe(45);
    reader.push(bytes.subarray(45));
    expect(all(reader)).toHaveLength(1);
    expect(reader.bufferedBytes).toBe(0);
  });
});

describe("a malformed stream is refused", () => {
  test("if a frame is too long", () => {
    const error = failure(Uint8Array.of(0, 0, 0x03, 0xe9));
    expect(error.error).toBe("TOO_LARGE");
    expect(error.message).toBe("a frame has 1001 bytes, at most 1000 are allowed");
  });

  test("if a length is too small", () => {
    const error = failure(Uint8Array.of(0, 0, 0, 9, 0));
    expect(error.error).toBe("BAD_FRAME");
    expect(error.message).toBe("a frame has a length of 9, at least 10 is required");
  });

  test.each([[[]], [[1, 0]], [[1, 0, 2, 0]]])("if a frame ends within its extension field: %j", (body) => {
    const error = failure(frameBytes(EXTENDED, 0, 1, Uint8Array.from(body)));
    expect([error.error, error.message]).toEqual(["BAD_FRAME", "a frame ends within its extension field"]);
  });

  test("if any bit after the length is flipped", () => {
    const good = frameBytes(1, 0, 5, utf8("body"));
    for (let bit = 32; bit < good.length * 8; bit++) {
      const bad = good.slice();
      bad[bit >> 3]! ^= 1 << (bit & 7);
      const error = failure(bad);
      expect(error.error).toBe("BAD_FRAME");
      expect(error.message).toContain("has checksum");
    }
  });

  test("an announced length allocates no memory", () => {
    const before = process.memoryUsage().external;
    const readers: FrameReader[] = [];
    for (let i = 0; i < 200; i++) {
      const reader = new FrameReader(0x7fff_ffff);
      reader.push(Uint8Array.of(0x7f, 0xff, 0xff, 0xff, 1));
      expect(reader.next()).toBeUndefined();
      reader.push(new Uint8Array(100));
      expect(reader.next()).toBeUndefined();
      readers.push(reader);
    }
    expect(process.memoryUsage().external - before).toBeLessThan(100 * 1024 * 1024);
    expect(readers).toHaveLength(200);
  });

  test("a frame that arrives byte by byte takes linear time", () => {
    const bytes = frameBytes(1, 0, 1, new Uint8Array(1024 * 1024).fill(7));
    const reader = new FrameReader(bytes.length);
    let frames = 0;
    const cpuMs = cpuMsOf(() => {
      for (let at = 0; at < bytes.length; at++) {
        reader.push(bytes.subarray(at, at + 1));
        if (reader.next() !== undefined) frames++;
      }
      expect(frames).toBe(1);
    });
    // This takes about 0.2 s. Copying everything at each byte would take minutes.
    expect(cpuMs).toBeLessThan(10_000);
  });
});

test("bodies are plain Uint8Arrays, whose slice copies, even if the socket delivers Buffers", () => {
  const reader = new FrameReader(1000);
  reader.push(Buffer.from(frameBytes(1, 0, 1, Uint8Array.of(1, 2))));
  expect(reader.next()!.body.constructor).toBe(Uint8Array);
});
