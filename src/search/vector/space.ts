/** The vectors of a field: how they are encoded, and how far apart they are. */
import { dot } from "../../data/vector-sets/vectors.ts";
import { SearchError } from "../errors.ts";
import type { Words } from "../words.ts";

export const DIMENSIONS_MAX = 32_768;

const ARRAYS = {
  FLOAT32: Float32Array,
  FLOAT64: Float64Array,
  FLOAT16: Float16Array,
  // The upper half of a 32-bit float.
  BFLOAT16: Uint16Array,
  INT8: Int8Array,
  UINT8: Uint8Array,
} as const;
type NumberType = keyof typeof ARRAYS;

const TUNING = (
  "M EF_CONSTRUCTION EF_RUNTIME EPSILON INITIAL_CAP BLOCK_SIZE COMPRESSION CONSTRUCTION_WINDOW_SIZE " +
  "GRAPH_MAX_DEGREE SEARCH_WINDOW_SIZE TRAINING_THRESHOLD REDUCE"
).split(" ");

export interface Space {
  readonly numberType: NumberType;
  readonly dimensions: number;
  readonly metric: "L2" | "IP" | "COSINE";
  /** With any other than `FLAT`, a search for neighbors may miss one. */
  readonly algorithm: string;
  /** These only tune Redis. FT.INFO repeats them. */
  readonly tuning: ReadonlyMap<string, string>;
}

/** Parses what follows `VECTOR` in FT.CREATE. */
export function parseSpace(words: Words): Space {
  const algorithm = words.oneOf(["FLAT", "HNSW", "SVS-VAMANA"]);
  const attributes = words.nested();
  const tuning = new Map<string, string>();
  let numberType: NumberType | undefined;
  let dimensions: number | undefined;
  let metric: Space["metric"] | undefined;
  while (!attributes.isDone) {
    const name = attributes.option();
    if (name === "TYPE") numberType = attributes.oneOf(Object.keys(ARRAYS) as NumberType[]);
    else if (name === "DIM") dimensions = attributes.integer(1, DIMENSIONS_MAX);
    else if (name === "DISTANCE_METRIC") metric = attributes.oneOf(["L2", "IP", "COSINE"]);
    else if (TUNING.includes(name)) tuning.set(name, attributes.next());
    else throw attributes.unknownOption();
  }
  if (numberType === undefined || dimensions === undefined || metric === undefined)
    throw new SearchError("Missing mandatory parameter: a vector field needs TYPE, DIM and DISTANCE_METRIC");
  return { numberType, dimensions, metric, algorithm, tuning };
}

export function blobBytesOf({ numberType, dimensions }: Space): number {
  return dimensions * ARRAYS[numberType].BYTES_PER_ELEMENT;
}

/** Rounds the numbers of a JSON array to the type of the field. Returns `undefined` if one does not fit. */
export function blobOf(numbers: readonly number[], { numberType }: Space): Uint8Array | undefined {
  if (numberType === "BFLOAT16") {
    const bits = new Uint32Array(new Float32Array(numbers).buffer);
    return new Uint8Array(
      Uint16Array.from(bits, (each) => (each + 0x7fff + ((each >>> 16) & 1)) >>> 16).buffer,
    );
  }
  const array = new ARRAYS[numberType](numbers);
  const fits = !numberType.endsWith("INT8") || numbers.every((number, at) => number === array[at]);
  return fits ? new Uint8Array(array.buffer) : undefined;
}

/** Without these buffers, a build would leave several times the size of its vectors as garbage. */
let scratch: { readonly aligned: Uint8Array<ArrayBuffer>; readonly numbers: Float64Array } | undefined;

/**
 * Decodes a blob of the right size. For the cosine, the result has the length 1, or else 0. It is borrowed
 * until the next call.
 */
export function vectorOf(blob: Uint8Array, { numberType, metric, dimensions }: Space): Float64Array {
  scratch ??= { aligned: new Uint8Array(8 * DIMENSIONS_MAX), numbers: new Float64Array(DIMENSIONS_MAX) };
  scratch.aligned.set(blob);
  const numbers = new ARRAYS[numberType](scratch.aligned.buffer, 0, dimensions);
  const vector = scratch.numbers.subarray(0, dimensions);
  vector.set(
    numberType === "BFLOAT16"
      ? new Float32Array(Uint32Array.from(numbers, (half) => half << 16).buffer)
      : numbers,
  );
  if (metric === "COSINE") {
    const factor = 1 / (Math.sqrt(dot(vector, vector)) || 1);
    for (let at = 0; at < vector.length; at++) vector[at]! *= factor;
  }
  return vector;
}

/** As in Redis, L2 is the square of the Euclidean distance. An undefined distance counts as infinite. */
export function distanceOf(a: Float64Array, b: Float64Array, { numberType, metric }: Space): number {
  let distance = 0;
  if (metric !== "L2") distance = 1 - dot(a, b);
  else for (let at = 0; at < a.length; at++) distance += (a[at]! - b[at]!) * (a[at]! - b[at]!);
  if (Number.isNaN(distance)) return Number.POSITIVE_INFINITY;
  // Rounding errors must not put a vector at a distance from itself.
  if (metric === "COSINE" && distance < 1e-14) return 0;
  return numberType === "FLOAT64" ? distance : Math.fround(distance);
}
