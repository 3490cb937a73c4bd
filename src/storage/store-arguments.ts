/** Parsers for the options of the embedded store's methods. */
import {
  flag,
  ignoringIndex,
  optionsOf,
  type Parser,
  type Synonyms,
  text,
  unchecked,
} from "../lib/arguments.ts";
import type { KeySpan, ScanRange, WriteOptions } from "./engine.ts";
import { invalid } from "./storage-error.ts";
import { assertBytes } from "./write-batch.ts";

const SYNONYMS: Synonyms = {
  expiresAt: ["expiresatms", "expireat", "expiry", "ttl", "ttlms", "ex", "px"],
  gte: ["start", "from"],
  gt: ["after"],
  lt: ["end", "to"],
  limit: ["count"],
};

const bound: Parser = (value, name) => {
  assertBytes(value as Uint8Array, name);
  return value;
};

const limit: Parser = (value) => {
  if (value === Number.POSITIVE_INFINITY || (Number.isInteger(value) && (value as number) >= 0)) return value;
  throw invalid(`a scan's limit must be a non-negative whole number, found ${String(value)}`);
};

/** A time that is not a number compares false with everything, so nothing would expire. */
export function parseTime(value: unknown): number {
  if (typeof value === "number" && value >= 0) return value;
  throw invalid(`a time must be a number of milliseconds, found ${String(value)}`);
}

/**
 * The paths of a store's files are `${directory}/${name}`, so an empty string would mean the root directory.
 */
export function checkDirectory(value: unknown, method: string): void {
  if (text(value, "directory", method) === "") throw invalid("directory must not be empty");
}

const write = { sync: flag, wal: flag };
const read = { snapshot: unchecked, now: parseTime };
const span = { gte: bound, lt: bound };

function syncingOnlyLog<T extends WriteOptions>(parse: Parser<T | undefined>): Parser<T | undefined> {
  return (value, name, method) => {
    const options = parse(value, name, method);
    if (options?.sync !== true || options.wal !== false) return options;
    throw invalid(
      "sync: true needs the log, which wal: false turns off; omit one, or call flush after the write",
    );
  };
}

export const parseWriteOptions = syncingOnlyLog(ignoringIndex(optionsOf<WriteOptions>(write)));
export const parsePutOptions = syncingOnlyLog(
  optionsOf<WriteOptions & { expiresAt?: number }>({ ...write, expiresAt: unchecked }, SYNONYMS),
);
export const parseReadOptions = ignoringIndex(optionsOf<Pick<ScanRange, "snapshot" | "now">>(read));
export const parseSpan = optionsOf<KeySpan>(span, SYNONYMS);
export const parseRange = optionsOf<ScanRange>(
  {
    ...span,
    gt: bound,
    lte: bound,
    prefix: bound,
    reverse: flag,
    limit,
    keysOnly: flag,
    ...read,
    deletedKeysMax: unchecked,
  },
  SYNONYMS,
);
