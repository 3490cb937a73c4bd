/** The Lua libraries of Redis' FUNCTION commands, as the system group stores them and nodes send them. */
import { list, oneOf, optional, type RecordOf, record, text } from "../schema.ts";
import { indexesSchema } from "./search-indexes.ts";

/**
 * Limits for one library and for all together. Bytes count the code, and the names and descriptions of
 * functions.
 */
export const LIBRARY_BYTES_MAX = 1024 * 1024;
export const LIBRARIES_BYTES_MAX = 4 * 1024 * 1024;
export const LIBRARIES_MAX = 1000;
export const FUNCTIONS_MAX = 10_000;
export const FUNCTION_NAME_BYTES_MAX = 256;

/**
 * For this long after it has asked for the libraries, a node may use the response, unless the system group's
 * leader revokes it.
 */
export const FUNCTION_LEASE_MS = 500;

export interface RegisteredFunction extends RecordOf<typeof registeredFunction> {}
const registeredFunction = {
  /** Unique among all libraries, regardless of case. */
  name: text,
  description: optional<string | undefined>(text),
  flags: list(text),
};

/** In `code` and `description`, each character stands for one byte. */
export interface FunctionLibrary extends RecordOf<typeof functionLibrary> {}
const functionLibrary = {
  name: text,
  code: text,
  functions: list(record<RegisteredFunction>(registeredFunction)),
};
export const librariesSchema = list(record<FunctionLibrary>(functionLibrary));

export interface FunctionCatalog extends RecordOf<typeof functionCatalog> {}
const functionCatalog = {
  /** Made from the tokens of the last changes; empty before the first one. */
  version: text,
  libraries: librariesSchema,
  /** Missing until the first change of a search index. */
  indexes: optional(indexesSchema),
};
export const functionCatalogSchema = record<FunctionCatalog>(functionCatalog);

export interface FunctionChange extends RecordOf<typeof functionChange> {}
const functionChange = {
  /** Identifies the change, so that it is applied once however often it is sent. */
  token: text,
  /**
   * What happens to existing libraries. `load` and `append` refuse a name that exists, with different errors.
   * `ensure` accepts it if the code is the same. `replace` deletes the libraries of the same names, and
   * `flush` all. `delete` deletes `name`, which must exist; `discard` deletes it if it exists.
   */
  action: oneOf("load", "append", "ensure", "replace", "flush", "delete", "discard"),
  name: optional<string | undefined>(text),
  /** The libraries to add. */
  libraries: librariesSchema,
};
export const functionChangeSchema = record<FunctionChange>(functionChange);

/** The message for libraries that exceed a limit, or `undefined`. */
export function validateLibrarySizes(libraries: readonly FunctionLibrary[]): string | undefined {
  if (libraries.length > LIBRARIES_MAX) return `at most ${LIBRARIES_MAX} libraries are allowed`;
  let [totalBytes, count] = [0, 0];
  for (const { code, functions } of libraries) {
    let bytes = code.length;
    for (const { name, description = "" } of functions) bytes += name.length + description.length;
    if (bytes > LIBRARY_BYTES_MAX) return `a library may have at most ${LIBRARY_BYTES_MAX} bytes`;
    totalBytes += bytes;
    count += functions.length;
  }
  if (count > FUNCTIONS_MAX) return `at most ${FUNCTIONS_MAX} functions are allowed`;
  return totalBytes > LIBRARIES_BYTES_MAX
    ? `all libraries together may have at most ${LIBRARIES_BYTES_MAX} bytes`
    : undefined;
}
