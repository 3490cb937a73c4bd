/**
 * Time series in RDB: a head (`time-series-head.ts`), and then chunks of samples, which are plain or
 * compressed. Only plain ones are written.
 *
 * A `ValueChunk` has an i64 timestamp and an f64 value for each sample, as a plain chunk of Redis does. Its
 * iterator is 1 plus the number of samples up to its end. Expired samples are left out.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { NO_TIME, type Sample, TIME_MAX } from "../../data/time-series/accumulator.ts";
import { encodeLabels } from "../../data/time-series/labels.ts";
import { oldestTimeOf, Series } from "../../data/time-series/series.ts";
import { nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import type { Resumable } from "../command.ts";
import { BUILT_ELEMENTS_MAX } from "./build-limit.ts";
import { viewOf } from "./byte-source.ts";
import type { ChunkCodec, RdbChunkWriter, StoredChunks } from "./chunk-codec.ts";
import { decodeGorilla } from "./gorilla.ts";
import { beginString, expectEncoding, readDouble, readUnsigned, writeUnsigned } from "./module-items.ts";
import type { RdbInput } from "./primitives.ts";
import {
  decodeHead,
  ENCODING,
  encodeHead,
  NOUN,
  readBits,
  readHead,
  SAMPLE_BYTES,
  SINCE,
} from "./time-series-head.ts";
import { HEADER_ITERATOR, MODULE_TAG, malformed, NO_HEADER, RdbError, type ValueChunk } from "./value.ts";

const CHUNK_SAMPLES = 8192;
/** Redis' default size. */
const RDB_CHUNK_SAMPLES = 256;
const WRONG_COUNT = "the time series declares a wrong number of samples";

export const TIME_SERIES_CODEC: ChunkCodec = {
  encoding: ENCODING,
  readRdb: (input, encoding) => {
    expectEncoding(NOUN, encoding, 0, ENCODING);
    return readChunks(input, encoding, readHead(input, encoding));
  },
  rdbWriter: () => new SeriesWriter(),
  open: (transaction, key) => storedOf(Series.open(transaction, key)!),
  create: (transaction, key, header, deadline) => {
    const head = decodeHead(header);
    const series = Series.create(transaction, key, head.settings, head.labels, deadline);
    series.link(head, head.name);
    return storedOf(series);
  },
  declaredBytes: (header) => SAMPLE_BYTES * decodeHead(header).count,
  // The links do not count, because the DUMP of Redis lacks them.
  digest: (chunk) => {
    if (chunk.iterator === HEADER_ITERATOR) {
      const { settings, labels } = decodeHead(chunk.data);
      const { retention, policy, ignoredTime, ignoredValue } = settings;
      return xxh64(encodeLabels(labels), xxh64(utf8([retention, policy, ignoredTime, ignoredValue].join())));
    }
    let sum = 0n;
    for (const { time, value } of samplesIn(chunk.data)) sum += xxh64(utf8(`${time} ${value}`));
    return sum;
  },
};

export function* samplesIn(data: Uint8Array): Generator<Sample, void> {
  if (data.length % SAMPLE_BYTES !== 0) malformed("a chunk of samples has a wrong length");
  const view = viewOf(data);
  for (let at = 0; at < data.length; at += SAMPLE_BYTES) {
    const time = view.getBigInt64(at, true);
    yield {
      time: time < 0n ? malformed("a timestamp is negative") : time,
      value: view.getFloat64(at + 8, true),
    };
  }
}

/** Takes the next samples of `samples`. `before`: how many precede them. */
function nextChunk(samples: Iterator<Sample>, before: number): ValueChunk | undefined {
  const taken: Sample[] = [];
  for (let next = samples.next(); !next.done; next = samples.next())
    if (taken.push(next.value) === CHUNK_SAMPLES) break;
  const view = new DataView(new ArrayBuffer(SAMPLE_BYTES * taken.length));
  for (const [at, { time, value }] of taken.entries()) {
    view.setBigInt64(SAMPLE_BYTES * at, time, true);
    view.setFloat64(SAMPLE_BYTES * at + 8, value, true);
  }
  const iterator = HEADER_ITERATOR + before + taken.length;
  return taken.length === 0 ? undefined : { iterator, data: new Uint8Array(view.buffer) };
}

function* readChunks(
  input: RdbInput,
  encoding: number,
  head: ReturnType<typeof readHead>,
): Generator<ValueChunk, void> {
  let { last, count } = head;
  let stored: Iterable<Sample> = readSamples(input, head.hasPlainChunks);
  if (encoding < SINCE.chunks) {
    const all: Sample[] = [];
    for (count = readUnsigned(input); all.length < count; )
      all.push({ time: readBits(input), value: readDouble(input) });
    [stored, last] = [all, all.at(-1) ?? last];
  }
  const oldestTime = oldestTimeOf(head.settings, last.time);
  let previous = NO_TIME;
  const samples = Iterator.from(stored).filter(({ time }) => {
    if (time <= previous || time > TIME_MAX) malformed("the samples are out of order");
    input.work.chargeBytes();
    previous = time;
    if (time < oldestTime) count--;
    return time >= oldestTime;
  });
  // The expired samples come first, so the count is final after one chunk.
  let chunk = nextChunk(samples, 0);
  yield { iterator: HEADER_ITERATOR, data: encodeHead({ ...head, last, count: Math.max(0, count) }) };
  let read = 0;
  for (; chunk !== undefined; chunk = nextChunk(samples, read)) {
    read = chunk.iterator - HEADER_ITERATOR;
    yield chunk;
  }
  // Redis keeps the last timestamp of a destination when a late sample adds a later bucket to it.
  if (read !== count || (count > 0 && previous < last.time)) malformed(WRONG_COUNT);
  input.tagged(MODULE_TAG.end);
}

function* readSamples(input: RdbInput, isPlain: boolean): Generator<Sample, void> {
  for (let chunks = readUnsigned(input); chunks > 0; chunks--) {
    const [, count, , firstValue, firstTime] = Array.from({ length: isPlain ? 3 : 10 }, () =>
      readBits(input),
    );
    const bytes = input.tagged(MODULE_TAG.string).string();
    if (isPlain) yield* samplesIn(bytes.subarray(0, SAMPLE_BYTES * Number(count)));
    else yield* decodeGorilla(bytes, Number(count), firstTime!, firstValue!);
  }
}

class SeriesWriter implements RdbChunkWriter {
  /** The samples that are still to be written. */
  #left: number | undefined;
  #pending: Uint8Array = new Uint8Array(0);

  *write(writer: ByteWriter, chunks: Iterable<ValueChunk>): Resumable {
    for (const { iterator, data } of chunks) {
      if (iterator === HEADER_ITERATOR) {
        this.#left = decodeHead(data).count;
        writer.append(data);
        // An empty series has an empty chunk.
        writeUnsigned(writer, Math.max(1, Math.ceil(this.#left / RDB_CHUNK_SAMPLES)));
        if (this.#left === 0) this.#writeChunk(writer, 0);
      } else this.#pending = Buffer.concat([this.#pending, data]);
      for (;;) {
        const count = Math.min(RDB_CHUNK_SAMPLES, this.#left ?? malformed(NO_HEADER));
        if (count === 0 || this.#pending.length < SAMPLE_BYTES * count) break;
        yield this.#writeChunk(writer, count);
      }
    }
  }

  *end(writer: ByteWriter): Resumable {
    if (this.#left !== 0 || this.#pending.length > 0) malformed(WRONG_COUNT);
    yield writer.u8(MODULE_TAG.end);
  }

  #writeChunk(writer: ByteWriter, count: number): void {
    const bytes =
      count === 0 ? new Uint8Array(SAMPLE_BYTES) : this.#pending.subarray(0, SAMPLE_BYTES * count);
    writeUnsigned(writer, viewOf(bytes).getBigInt64(0, true), count, bytes.length);
    beginString(writer, bytes.length);
    writer.append(bytes);
    this.#pending = this.#pending.subarray(SAMPLE_BYTES * count);
    this.#left! -= count;
  }
}

function storedOf(series: Series): StoredChunks {
  let loaded = 0;
  return {
    bytes: series.collection.bytes,
    get header(): Uint8Array {
      const { key, settings, labels, links } = series;
      const last = series.samples(0n, TIME_MAX, true).next().value ?? { time: 0n, value: 0 };
      return encodeHead({ name: nameOfBytes(key), settings, labels, ...links, last, count: series.count() });
    },
    chunkAfter: (iterator) => {
      const before = iterator - HEADER_ITERATOR;
      return nextChunk(series.samples(0n, TIME_MAX, false, before), before);
    },
    load: ({ data }) => {
      loaded += data.length / SAMPLE_BYTES;
      if (loaded > BUILT_ELEMENTS_MAX)
        throw new RdbError(
          "tooLarge",
          `the value has more than ${BUILT_ELEMENTS_MAX} samples; nothing was changed`,
        );
      for (const sample of [...samplesIn(data)]) series.set(sample);
    },
    save: (event) => series.save(event),
  };
}
