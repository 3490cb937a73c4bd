/**
 * Schemas check received plain data field by field, and return it with its type. The error names the path of
 * the wrong field. The result omits fields that the schema does not know, so that a newer node may send more.
 *
 * A message that is a CBOR map lists its fields once, and its type follows from them:
 *
 *     export interface Disk extends RecordOf<typeof disk> {}
 *     const disk = { freeBytes: number, model: optional(text) };
 *     export const diskSchema = record<Disk>(disk);
 */

import { ProtocolError } from "./errors.ts";
import { isNodeId, type KeyspaceId, keyspaceId, type NodeId } from "./ids.ts";
import { KEYSPACE_ID_MAX } from "./limits.ts";

/** Returns `value` as a T. Throws `ProtocolError` (BAD_REQUEST) that names `path`. */
export type Schema<T> = (value: unknown, path: string) => T;

type Fields = Readonly<Record<string, Schema<unknown>>>;
type Optional = { readonly isOptional: true };

/** The type of an object with these fields. */
export type RecordOf<F extends Fields> = {
  readonly [Name in keyof F as F[Name] extends Optional ? never : Name]: ReturnType<F[Name]>;
} & { readonly [Name in keyof F as F[Name] extends Optional ? Name : never]?: ReturnType<F[Name]> };

export const text: Schema<string> = (value, path) =>
  typeof value === "string" ? value : refuse(value, path, "text");

/** Decoders return integers of eight bytes as BigInts. */
export const number: Schema<number> = (value, path) => {
  if (typeof value === "number") return value;
  const converted = typeof value === "bigint" ? Number(value) : Number.NaN;
  return Number.isSafeInteger(converted) ? converted : refuse(value, path, "a number");
};

export const boolean: Schema<boolean> = (value, path) =>
  typeof value === "boolean" ? value : refuse(value, path, "true or false");

export const node: Schema<NodeId> = (value, path) =>
  typeof value === "string" && isNodeId(value) ? value : refuse(value, path, "a node id");

export const keyspaceIdSchema: Schema<KeyspaceId> = (value, path) =>
  keyspaceId(whole(1, KEYSPACE_ID_MAX)(value, path));

/** A whole number from `min` to `max`. */
export function whole(min: number, max: number): Schema<number> {
  return (value, path) => {
    const found = number(value, path);
    return Number.isInteger(found) && found >= min && found <= max
      ? found
      : refuse(value, path, `a whole number from ${min} to ${max}`);
  };
}

export function oneOf<const T extends string>(...allowed: readonly T[]): Schema<T> {
  return (value, path) =>
    allowed.find((candidate) => candidate === value) ?? refuse(value, path, `one of ${allowed.join(", ")}`);
}

export function nullable<T>(schema: Schema<T>): Schema<T | null> {
  return (value, path) => (value === null ? null : schema(value, path));
}

export function list<T>(schema: Schema<T>): Schema<readonly T[]> {
  return (value, path) =>
    Array.isArray(value)
      ? value.map((item, index) => schema(item, `${path}[${index}]`))
      : refuse(value, path, "an array");
}

/** A field that may be missing. */
export function optional<T>(schema: Schema<T>): Schema<T> & Optional {
  const check: Schema<T> = (value, path) => (value === undefined ? (undefined as T) : schema(value, path));
  return Object.assign(check, { isOptional: true } as const);
}

/** An object with any number of fields. `name` checks their names, `schema` their values. */
export function dictionary<T>(name: Schema<string>, schema: Schema<T>): Schema<Readonly<Record<string, T>>> {
  return (value, path) => {
    if (typeof value !== "object" || value === null || Array.isArray(value) || value instanceof Uint8Array) {
      return refuse(value, path, "a map");
    }
    for (const [key, item] of Object.entries(value)) {
      name(key, path);
      schema(item, `${path}.${key}`);
    }
    return value as Record<string, T>;
  };
}

/** An object with these fields. Its type is `T` if that is given, and otherwise follows from the fields. */
export function record<F extends Fields>(fields: F): Schema<RecordOf<F>>;
export function record<T>(fields: { readonly [Name in keyof T]-?: Schema<T[Name]> }): Schema<T>;
export function record<T>(fields: { readonly [Name in keyof T]-?: Schema<T[Name]> }): Schema<T> {
  const names = Object.keys(fields) as (keyof T & string)[];
  return (value, path) => {
    if (typeof value !== "object" || value === null || Array.isArray(value) || value instanceof Uint8Array) {
      return refuse(value, path, "a map");
    }
    const result: Partial<T> = {};
    for (const name of names) {
      const field = fields[name]((value as Record<string, unknown>)[name], `${path}.${name}`);
      if (field !== undefined) result[name] = field as T[typeof name];
    }
    return result as T;
  };
}

function refuse(value: unknown, path: string, wanted: string): never {
  const found = value === undefined ? "nothing" : value === null ? "null" : describe(value);
  throw new ProtocolError("BAD_REQUEST", `malformed body: ${path} is ${found} instead of ${wanted}`);
}

function describe(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.slice(0, 64));
  if (typeof value === "object") return Array.isArray(value) ? "an array" : "a map or bytes";
  return String(value);
}
