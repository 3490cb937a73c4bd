/** The arguments that VADD and VSIM share. */
import { DIMENSIONS_MAX, type Settings } from "../../data/vector-sets/vector-set.ts";
import { encodeVector, project } from "../../data/vector-sets/vectors.ts";
import { type Arguments, optionName, parseCount, parseDouble } from "../arguments.ts";
import { fail } from "./module-parts.ts";

export const BAD_VECTOR = "ERR invalid vector specification";
export const EF_MAX = 1_000_000;

/** Parses `FP32 bytes` or `VALUES count number ...` at the index `at`. `end` is the index after them. */
export function parseVector(args: Arguments, at: number): { values: Float32Array; end: number } {
  const [format, first = fail(BAD_VECTOR)] = [optionName(args[at]!), args[at + 1]];
  const count = format === "FP32" ? first.length / 4 : format === "VALUES" ? (parseCount(first) ?? 0) : 0;
  if (!Number.isInteger(count) || count < 1 || count > DIMENSIONS_MAX) fail(BAD_VECTOR);
  if (format === "FP32") return { values: new Float32Array(new Uint8Array(first).buffer), end: at + 2 };
  const end = at + 2 + count;
  if (end > args.length) fail(BAD_VECTOR);
  const values = new Float32Array(count);
  for (let i = 0; i < count; i++) values[i] = parseDouble(args[at + 2 + i]!) ?? fail(BAD_VECTOR);
  return { values, end };
}

/** Converts a client's vector to the stored form. `isProjected`: it has the dimensions before REDUCE. */
export function storedVector(values: Float32Array, settings: Settings, isProjected: boolean): Uint8Array {
  const { dimensions, inputDimensions } = settings;
  if (isProjected && values.length !== inputDimensions)
    fail(
      `ERR Input dimension mismatch for projection - got ${values.length} but projection expects ${inputDimensions}`,
    );
  if (!isProjected && values.length !== dimensions) wrongDimensions(values, settings);
  return encodeVector(isProjected ? project(values, dimensions) : values, settings);
}

export function wrongDimensions({ length }: Float32Array, { dimensions }: Settings): never {
  return fail(`ERR Vector dimension mismatch - got ${length} but set has ${dimensions}`);
}

/** Parses the value of the option `name`. */
export function optionValue(name: string, argument: Uint8Array, min: number, max: number): number {
  const value = parseCount(argument) ?? 0;
  return value >= min && value <= max ? value : fail(`ERR invalid ${name}`);
}
