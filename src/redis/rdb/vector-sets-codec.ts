/**
 * Vector sets in RDB. Redis' encoding 0 has the dimensions, the number of elements, M and the quantization,
 * flags, and the matrix of REDUCE. Each element then has its name, attributes, codes and links.
 *
 * Redis would load a value without links, and then find almost no neighbors. So Flotilla writes an encoding
 * that Redis refuses: the iterator and the data of each chunk, and then 0. A chunk repeats the header, and
 * has the elements up to the row that is its iterator less 2.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import {
  areValid,
  DEFAULT_LINKS,
  decodeElement,
  decodeSettings,
  type Element,
  encodedBytesOf,
  encodeElement,
  encodeSettings,
  excessOf,
  HEADER_BYTES,
  type Settings,
  VectorSet,
} from "../../data/vector-sets/vector-set.ts";
import {
  CODES_AT,
  QUANTIZATIONS,
  RANGE_AT,
  valuesOf,
  vectorBytesOf,
} from "../../data/vector-sets/vectors.ts";
import { equalBytes, utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { viewOf } from "./byte-source.ts";
import type { ChunkCodec, StoredChunks } from "./chunk-codec.ts";
import {
  beginString,
  expectEncoding,
  readUnsigned,
  unsupportedParameters,
  writeUnsigned,
} from "./module-items.ts";
import type { RdbInput } from "./primitives.ts";
import { BAD_POSITION, HEADER_ITERATOR, MODULE_TAG, malformed, RdbError, type ValueChunk } from "./value.ts";

const NOUN = "vector set";
const OWN_ENCODING = 1000;
const [HAS_MATRIX, HAS_ATTRIBUTES] = [1, 2];
/** An export adds the elements of a chunk to Redis in one transaction, and each takes milliseconds there. */
const CHUNK_BYTES = 64 * 1024;
const OPTIONS = { f32: "NOQUANT", int8: "Q8", bin: "BIN" } as const;
const NO_BYTES = new Uint8Array(0);

export const VECTOR_SET_CODEC: ChunkCodec = {
  encoding: OWN_ENCODING,
  readRdb: (input, encoding) => {
    if (encoding === OWN_ENCODING) return readChunks(input);
    expectEncoding(NOUN, encoding, 0, 0);
    return readGraph(input);
  },
  rdbWriter: () => ({
    *write(writer, chunks) {
      for (const { iterator, data } of chunks) {
        writeUnsigned(writer, iterator);
        beginString(writer, data.length);
        yield writer.append(data);
      }
    },
    *end(writer) {
      writeUnsigned(writer, 0);
      yield writer.u8(MODULE_TAG.end);
    },
  }),
  open: (transaction, key) => storedOf(VectorSet.open(transaction, key)!),
  create: (transaction, key, header, deadline) =>
    storedOf(VectorSet.create(transaction, key, settingsIn(header), deadline)),
  declaredBytes: () => 0,
  digest: ({ iterator, data }, addRounded) => {
    if (iterator === HEADER_ITERATOR) return xxh64(data);
    const settings = settingsIn(data);
    return elementsIn(data).reduce((sum, element) => sum + digestOf(element, settings, addRounded), 0n);
  },
  commandsForRedis: (key, data) => {
    const settings = settingsIn(data);
    if (settings.inputDimensions > 0)
      throw new RdbError(
        "unsupported",
        "Redis needs the vectors from before REDUCE, which the set does not keep",
      );
    const [add, format] = [utf8("VADD"), utf8("FP32")];
    const options = [OPTIONS[settings.quantization], "M", `${settings.links}`].map(utf8);
    return elementsIn(data).map(({ name, vector, attributes }) => {
      const values = new Uint8Array(valuesOf(vector, settings).buffer);
      return [
        add,
        key,
        format,
        values,
        name,
        ...options,
        ...(attributes.length > 0 ? [utf8("SETATTR"), attributes] : []),
      ];
    });
  },
};

function settingsIn(data: Uint8Array): Settings {
  return decodeSettings(data) ?? unsupportedParameters(NOUN);
}

function elementsIn(data: Uint8Array): Element[] {
  const settings = settingsIn(data);
  const elements: Element[] = [];
  for (let at = HEADER_BYTES; at < data.length; at += encodedBytesOf(elements.at(-1)!))
    elements.push(checked(decodeElement(data.subarray(at), settings) ?? malformed(BAD_POSITION)));
  return elements;
}

function checked(element: Element): Element {
  const excess = excessOf(element);
  if (excess !== undefined) throw new RdbError("unsupported", excess);
  return element;
}

/** Redis scales each vector that it gets from an export again. That keeps codes and bits, but not floats. */
function digestOf(
  { name, vector, attributes }: Element,
  settings: Settings,
  addRounded: Parameters<ChunkCodec["digest"]>[1],
): bigint {
  const { quantization } = settings;
  const hash = xxh64(attributes, xxh64(name));
  if (quantization !== "bin") {
    const values = valuesOf(vector, settings);
    const largest = values.reduce((most, value) => Math.max(most, Math.abs(value)), 0);
    const parts = quantization === "f32" ? values.map((value) => value / largest) : [];
    addRounded(hash, [Math.log(largest), ...parts]);
  }
  return quantization === "f32" ? hash : xxh64(vector.subarray(CODES_AT), hash);
}

function* readChunks(input: RdbInput): Generator<ValueChunk, void> {
  for (let iterator = readUnsigned(input); iterator !== 0; iterator = readUnsigned(input))
    yield { iterator, data: input.tagged(MODULE_TAG.string).string().slice() };
  input.tagged(MODULE_TAG.end);
}

/** Whether Redis has written the value without attributes. `input` follows the module id. */
export function lacksAttributes(input: RdbInput, encoding: number): boolean {
  const flags = encoding === 0 && Array.from({ length: 4 }, () => readUnsigned(input))[3]!;
  return flags !== false && !(flags & HAS_ATTRIBUTES);
}

function readGraph(input: RdbInput): Iterable<ValueChunk> {
  const [dimensions, size] = [readUnsigned(input), readUnsigned(input)];
  const [configuration, flags] = [readUnsigned(input), readUnsigned(input)];
  const settings = {
    quantization: QUANTIZATIONS[configuration & 0xff]!,
    links: (configuration >> 8) & 0xffff || DEFAULT_LINKS,
    dimensions,
    inputDimensions: flags & HAS_MATRIX ? readUnsigned(input) : 0,
  };
  if (!areValid(settings)) unsupportedParameters(NOUN);
  if (flags & HAS_MATRIX) expectUsualMatrix(input, settings);
  function* elements(): Generator<Element, void> {
    for (let left = size; left > 0; left--)
      yield readElement(input, settings, (flags & HAS_ATTRIBUTES) !== 0);
  }
  function* chunks(): Generator<ValueChunk, void> {
    yield { iterator: HEADER_ITERATOR, data: encodeSettings(settings) };
    yield* chunksOf(settings, elements().map(encodeElement), 0);
    input.tagged(MODULE_TAG.end);
  }
  return chunks();
}

/** The set does not store its matrix, so that must be the one of `project`. */
function expectUsualMatrix(input: RdbInput, { dimensions, inputDimensions }: Settings): void {
  const matrix = viewOf(input.tagged(MODULE_TAG.string).string());
  if (matrix.byteLength !== 4 * dimensions * inputDimensions) malformed("the matrix has the wrong length");
  for (let at = 0; 4 * at < matrix.byteLength; at++) {
    let expected = 1 / Math.sqrt(inputDimensions);
    for (let bits = Math.floor(at / inputDimensions) & (at % inputDimensions); bits !== 0; bits &= bits - 1)
      expected = -expected;
    if (!(Math.abs(matrix.getFloat32(4 * at, true) - expected) < 1e-6))
      throw new RdbError("unsupported", "the vector set has an unknown matrix for REDUCE");
  }
}

function readElement(input: RdbInput, settings: Settings, hasAttributes: boolean): Element {
  const string = (): Uint8Array => input.tagged(MODULE_TAG.string).string().slice();
  const [name, attributes, codes] = [string(), hasAttributes ? string() : NO_BYTES, string()];
  const vector = new Uint8Array(vectorBytesOf(settings));
  const count = readUnsigned(input);
  if (CODES_AT + codes.length !== vector.length || count === 0) malformed("a vector has the wrong length");
  vector.set(codes, CODES_AT);
  // The numbers describe the links, except that the last one has the norm and the range.
  for (let left = count; left > 1; left--) readUnsigned(input);
  viewOf(vector).setBigUint64(0, input.tagged(MODULE_TAG.unsigned).uint64(), true);
  // Redis leaves the range of the other quantizations uninitialized.
  if (settings.quantization !== "int8") vector.fill(0, RANGE_AT, CODES_AT);
  return checked({ name, vector, attributes });
}

function* chunksOf(
  settings: Settings,
  elements: Iterable<Uint8Array>,
  firstRow: number,
): Generator<ValueChunk, undefined> {
  const writer = new ByteWriter();
  let iterator = HEADER_ITERATOR + firstRow;
  for (const element of elements) {
    if (writer.length === 0) writer.append(encodeSettings(settings));
    writer.append(element);
    iterator++;
    if (writer.length >= CHUNK_BYTES) yield { iterator, data: writer.take() };
  }
  if (writer.length > 0) yield { iterator, data: writer.take() };
}

function storedOf(set: VectorSet): StoredChunks {
  const header = encodeSettings(set.settings);
  function* elementsFrom(row: number): Generator<Uint8Array, void> {
    for (const rows = set.rows(row, set.size); rows.next(); ) yield rows.value();
  }
  return {
    bytes: set.collection.bytes,
    header,
    chunkAfter: (iterator) => {
      const row = iterator - HEADER_ITERATOR;
      return chunksOf(set.settings, elementsFrom(row), row).next().value;
    },
    load: ({ data }) => {
      if (!equalBytes(data.subarray(0, HEADER_BYTES), header)) malformed("the chunk belongs to another set");
      for (const element of elementsIn(data)) set.set(element);
    },
    save: (event) => set.save(event),
  };
}
