/**
 * The stored form of a vector. It is scaled to the length 1 and quantized with the arithmetic of Redis, in
 * 32-bit floats, so that both servers store the same bytes for the same command.
 *
 *     vector = f32 norm, f32 range, codes
 *     codes  = for each dimension an f32, an i8 in steps of range / 127, or a bit that is set if it is positive
 */
import { hadamard } from "../../lib/hadamard.ts";

/** In the order of their numbers in RDB. */
export const QUANTIZATIONS = ["f32", "int8", "bin"] as const;
export type Quantization = (typeof QUANTIZATIONS)[number];

export interface Shape {
  readonly quantization: Quantization;
  readonly dimensions: number;
}

export const [NORM_AT, RANGE_AT, CODES_AT] = [0, 4, 8];
export const DISTANCE_MAX = 2;
const CODE_MAX = 127;
const { fround } = Math;

export function vectorBytesOf({ quantization, dimensions }: Shape): number {
  if (quantization === "bin") return CODES_AT + 8 * Math.ceil(dimensions / 64);
  return CODES_AT + (quantization === "f32" ? 4 : 1) * dimensions;
}

export function encodeVector(values: Float32Array, shape: Shape): Uint8Array {
  const vector = new Uint8Array(vectorBytesOf(shape));
  const norm = normOf(values);
  const { length } = values;
  let range = 0;
  if (shape.quantization === "f32") {
    const codes = new Float32Array(vector.buffer, CODES_AT);
    for (let at = 0; at < length; at++) codes[at] = values[at]! / norm;
  } else if (shape.quantization === "bin") {
    for (let at = 0; at < length; at++)
      vector[CODES_AT + (at >> 3)]! |= Number(fround(values[at]! / norm) > 0) << (at & 7);
  } else {
    for (let at = 0; at < length; at++) if (Math.abs(values[at]!) > range) range = Math.abs(values[at]!);
    range = fround(range / norm) || 0;
    const scale = fround(CODE_MAX / range);
    for (let at = 0; at < length; at++) {
      const scaled = fround(fround(values[at]! / norm) * scale);
      vector[CODES_AT + at] = scaled + Math.sign(scaled) / 2;
    }
  }
  new Float32Array(vector.buffer, 0, 2).set([norm, range]);
  return vector;
}

export function floatAt(vector: Uint8Array, offset: number): number {
  return viewOf(vector).getFloat32(offset, true);
}

/** About the numbers that were added. Bits give 1 and -1. */
export function valuesOf(vector: Uint8Array, shape: Shape): Float32Array {
  const codes = codesOf(vector, shape, new Float64Array(shape.dimensions), 1);
  const [norm, range] = [floatAt(vector, NORM_AT), floatAt(vector, RANGE_AT)];
  const values = new Float32Array(codes);
  if (shape.quantization === "bin") return values;
  for (let at = 0; at < values.length; at++)
    values[at] =
      norm * (shape.quantization === "f32" ? codes[at]! : fround(fround(codes[at]! * range) / CODE_MAX));
  return values;
}

/** Writes a vector of about the length 1 to `out`. A distance is about 1 less the product of two of these. */
export function directionOf(vector: Uint8Array, shape: Shape, out: Float64Array): Float64Array {
  const { quantization, dimensions } = shape;
  const step = quantization === "int8" ? floatAt(vector, RANGE_AT) / CODE_MAX : 1;
  return codesOf(vector, shape, out, quantization === "bin" ? dimensions ** -0.5 : step);
}

/** Returns a function that gives the distance from `query`. An undefined one counts as `DISTANCE_MAX`. */
export function distanceFrom(query: Uint8Array, shape: Shape): (vector: Uint8Array) => number {
  const { quantization, dimensions } = shape;
  const own = codesOf(query, shape, new Float64Array(dimensions), 1);
  const other = new Float64Array(dimensions);
  const step = fround(floatAt(query, RANGE_AT) / CODE_MAX);
  return (vector) => {
    let product = dot(own, codesOf(vector, shape, other, 1));
    if (quantization === "bin") return fround(1 - product / dimensions);
    if (quantization === "int8")
      product = fround(product) * fround(step * fround(floatAt(vector, RANGE_AT) / CODE_MAX));
    const distance = fround(1 - fround(product));
    return distance < DISTANCE_MAX ? Math.max(0, distance) : DISTANCE_MAX;
  };
}

/** The projection of REDUCE. Its matrix is the upper left corner of a Hadamard matrix. */
export function project(values: Float32Array, dimensions: number): Float32Array {
  const padded = new Float64Array(2 ** (32 - Math.clz32(values.length - 1)));
  padded.set(values);
  hadamard(padded, 0, padded.length);
  return Float32Array.from(padded.subarray(0, dimensions), (sum) => sum / Math.sqrt(values.length));
}

export function dot(a: Float64Array, b: Float64Array): number {
  let sum = 0;
  for (let at = 0; at < a.length; at++) sum += a[at]! * b[at]!;
  return sum;
}

function codesOf(vector: Uint8Array, shape: Shape, out: Float64Array, factor: number): Float64Array {
  const { length } = out;
  if (shape.quantization === "f32") {
    const view = viewOf(vector);
    for (let at = 0; at < length; at++) out[at] = view.getFloat32(CODES_AT + 4 * at, true);
  } else if (shape.quantization === "int8")
    for (let at = 0; at < length; at++) out[at] = factor * ((vector[CODES_AT + at]! << 24) >> 24);
  else
    for (let at = 0; at < length; at++)
      out[at] = factor * (2 * ((vector[CODES_AT + (at >> 3)]! >> (at & 7)) & 1) - 1);
  return out;
}

/** The rounding depends on the order of the additions, and Redis adds four squares at a time. */
function normOf(values: Float32Array): number {
  const grouped = values.length & ~3;
  let [sum, group] = [0, 0];
  for (let at = 0; at < values.length; at++) {
    group = fround(group + fround(values[at]! * values[at]!));
    if (at < grouped && (at & 3) !== 3) continue;
    sum = fround(sum + group);
    group = 0;
  }
  return sum === 0 ? 1 : fround(Math.sqrt(sum));
}

function viewOf(vector: Uint8Array): DataView {
  return new DataView(vector.buffer, vector.byteOffset, vector.length);
}
