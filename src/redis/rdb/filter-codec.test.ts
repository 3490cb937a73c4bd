import { expect, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { encodeLayout, grownLayout, newLayout } from "../../data/bloom/layout.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { ArraySource } from "./byte-source.ts";
import { FOOTER_BYTES, resultOf } from "./dump-payload.ts";
import { FILTER_CODEC } from "./filter-codec.ts";
import { decompress, decompressInParts } from "./lzf.ts";
import { RdbInput } from "./primitives.ts";
import { RdbError, type ValueChunk } from "./value.ts";

/** RedisBloom 8.8.0 wrote this payload. The filter follows the type and the module id. */
const OF_REDIS = (await Bun.file(`${import.meta.dir}/testdata/redisbloom-8.8.dump`).bytes()).subarray(
  10,
  -FOOTER_BYTES,
);
/** One subfilter of 144 bytes. */
const LAYOUT = newLayout({ capacity: 100, errorRate: 0.01, expansion: 2, isScaling: true })!;
const HEADER = { iterator: 1, data: encodeLayout(LAYOUT) };

function read(bytes: Uint8Array, encoding = 4, expandedBytesMax = 1_000_000): ValueChunk[] {
  return [...FILTER_CODEC.readRdb(new RdbInput(new ArraySource(bytes), expandedBytesMax), encoding)];
}

function write(chunks: readonly ValueChunk[]): Uint8Array {
  const writer = new ByteWriter(64);
  const filter = FILTER_CODEC.rdbWriter();
  for (const chunk of chunks) resultOf(filter.write(writer, [chunk]));
  resultOf(filter.end(writer));
  return writer.copy();
}

const ones = (start: number, end: number): ValueChunk => ({
  iterator: end + 1,
  data: new Uint8Array(end - start).fill(1),
});

test("the writer fills the gaps between chunks, and the reader leaves out zeros", () => {
  const header = { iterator: 1, data: encodeLayout(grownLayout(LAYOUT)!) };
  expect(read(write([header]))).toEqual([header]);
  const data = new Uint8Array(144).fill(1, 10, 20);
  expect(read(write([header, ones(10, 15), ones(15, 20)]))).toEqual([header, { iterator: 145, data }]);
  expect(read(write(read(OF_REDIS)))).toEqual(read(OF_REDIS));
});

test.each([
  ["no header", [ones(0, 8)]],
  ["overlapping chunks", [HEADER, ones(0, 8), ones(7, 9)]],
  ["a chunk that leaves its subfilter", [HEADER, ones(140, 150)]],
  ["a chunk after the last subfilter", [HEADER, ones(144, 200)]],
  ["an empty chunk", [HEADER, ones(144, 144)]],
])("the writer refuses %s", (_what, chunks) => {
  expect(() => write(chunks)).toThrow(RdbError);
});

test("encoding 3 has no expansion, and encoding 1 has no options either", () => {
  const bytes = write([HEADER]);
  // The first four items have two bytes each.
  const without = (start: number): Uint8Array => concatBytes([bytes.subarray(0, start), bytes.subarray(8)]);
  expect(read(without(6), 3)).toEqual([HEADER]);
  expect(read(without(4), 1)[0]!.data).toEqual(encodeLayout({ ...LAYOUT, options: 0 }));
  expect(() => read(bytes, 5)).toThrow("encoding 5");
});

test("compressed bits count toward the limit of expansion", () => {
  expect(() => read(OF_REDIS, 4, 50_000)).toThrow("expands to more than 50000 bytes");
});

test("a damaged filter is refused, or can be written again", () => {
  const random = seededRandom(testSeed("damaged filters"));
  let refusals = 0;
  for (let round = 0; round < 500; round++) {
    const damaged = OF_REDIS.slice(0, round % 10 === 0 ? random.below(OF_REDIS.length) : undefined);
    damaged[random.below(round % 2 === 0 ? 120 : OF_REDIS.length)] = random.below(256);
    let chunks: ValueChunk[];
    try {
      chunks = read(damaged);
    } catch (error) {
      expect(error).toBeInstanceOf(RdbError);
      refusals++;
      continue;
    }
    expect(read(write(chunks))).toEqual(chunks);
  }
  expect(refusals).toBeWithin(100, 500);
});

test.each([100, 16_384])("LZF in parts of %d bytes equals LZF at once", (partBytes) => {
  const random = seededRandom(testSeed("LZF in parts"));
  const packed: number[] = [];
  let length = 0;
  while (length < 100_000) {
    const literal = Array.from({ length: 1 + random.below(32) }, () => random.below(256));
    const count = random.below(2) === 0 ? 3 + random.below(6) : 9 + random.below(256);
    const farthest = Math.min(8192, length + literal.length) - 1;
    const back = random.below(2) === 0 ? farthest : random.below(farthest + 1);
    const control = (Math.min(count - 2, 7) << 5) | (back >> 8);
    packed.push(literal.length - 1, ...literal, control, ...(count < 9 ? [] : [count - 9]), back & 255);
    length += literal.length + count;
  }
  const bytes = Uint8Array.from(packed);
  const parts = [...decompressInParts(new ArraySource(bytes), length, partBytes)];
  expect(concatBytes(parts)).toEqual(decompress(bytes, length));
});
