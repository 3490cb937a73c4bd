/**
 * What `flotilla/engine` is on Node: the same names, and a sentence instead of an error about a missing
 * `bun:` module.
 */
export const open = undefined;
export const compareBytes = undefined;
export const Store = undefined;
export const StorageError = undefined;

throw new Error(
  "flotilla/engine needs Bun: start the program with bun, and bundle it with --target=bun. The client library (flotilla) also runs on Node.",
);
