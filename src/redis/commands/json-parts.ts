/** What the commands of JSON documents share. `src/data/json/document.ts` has an overview. */
import { DataError } from "../../data/errors.ts";
import type { EventName } from "../../data/events.ts";
import { type Document, editDocument, openDocument } from "../../data/json/document.ts";
import { type Edit, editEach } from "../../data/json/edits.ts";
import { LEGACY_ROOT, type Path, parsePath } from "../../data/json/path.ts";
import { select } from "../../data/json/select.ts";
import { JsonError, type Kind, kindOf, type Value } from "../../data/json/text.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Work } from "../../data/work-meter.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import type { CommandRow, Execute } from "../command.ts";
import { CommandError } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";

/** A filter in a path reveals values, so even a command that only counts needs the permission to read. */
export const READ = { flags: ["readonly"], keys: [keyAt(1, "RO", "access")] } as const;
export const READ_AT_PATH = { ...READ, arity: -2, syntax: "key [path]" } as const;
/** For writes whose second argument is a path. */
export const ADD = {
  flags: ["write", "denyoom"],
  keys: [keyAt(1, "RW", "update")],
  keyUse: useOfPath,
} as const;
export const REMOVE = { flags: ["write"], keys: [keyAt(1, "RW", "delete")], keyUse: useOfPath } as const;

export const NO_KEY = "ERR could not perform this operation on a key that doesn't exist";
export const NO_PATH = "ERR Path does not exist";
/** Redis sends this text without a code. */
const WRONG_TYPE = "WRONGTYPE Existing key has wrong Redis type";

/** Completes the rows. A `JsonError` becomes the command's reply. */
export function jsonCommands(rows: readonly CollectionRow[]): readonly CommandRow[] {
  return collectionCommands(
    "json",
    "json",
    rows.map((row) => ({ ...row, execute: guarded(row.execute!) })),
  );
}

function guarded(execute: Execute): Execute {
  return (transaction, args, reply, environment) => {
    try {
      return execute(transaction, args, reply, environment);
    } catch (error) {
      if (error instanceof JsonError) throw new CommandError(error.message);
      throw isWrongType(error) ? new CommandError(WRONG_TYPE) : error;
    }
  };
}

export function isWrongType(error: unknown): boolean {
  return error instanceof DataError && error.response.error === "WRONG_TYPE";
}

/** The permission for a write whose path is its second argument. */
export function useOfPath(args: Arguments): "write" | "both" {
  return args.length > 2 && hasFilter(args[2]!) ? "both" : "write";
}

export function hasFilter(path: Uint8Array): boolean {
  return /\[ *\?/.test(nameOfBytes(path));
}

/** Parses an optional path. The default is the legacy path of the root. */
export function pathOf({ work }: Transaction, argument: Uint8Array | undefined): Path {
  return argument === undefined ? LEGACY_ROOT : parsePath(argument, work);
}

export function existingDocument(transaction: Transaction, key: Uint8Array, path: Path): Document {
  const document = openDocument(transaction, key, path);
  if (document === undefined) throw new CommandError(NO_KEY);
  return document;
}

export function unexpectedKind(kind: Kind): string {
  return `WRONGTYPE wrong type of path value - expected ${kind}`;
}

/** What a read expects of the matches of its path, and the errors for a legacy path that does not meet it. */
export interface Expectation {
  /** With a JSONPath, the reply has a null for each match of another kind. */
  readonly kind?: Kind;
  readonly otherKind?: string;
  /** Without it, the reply is null. */
  readonly noMatch?: string;
}

/** Returns `undefined` if the key is missing. A legacy path yields only its first match. */
export function matchesAt(transaction: Transaction, key: Uint8Array, path: Path): Value[] | undefined {
  const root = openDocument(transaction, key, path)?.root;
  const matches = root && select(path, root, transaction.work);
  return path.isLegacy ? matches?.slice(0, 1) : matches;
}

/** Writes something for each result of `matchesAt`, or a null if the key is missing. */
export function writeMatches(
  reply: Reply,
  { isLegacy }: Path,
  matches: readonly Value[] | undefined,
  { kind, otherKind, noMatch }: Expectation,
  write: (match: Value) => void,
): void {
  const isUnmatched = isLegacy && matches?.length === 0;
  if (isUnmatched && noMatch !== undefined) throw new CommandError(noMatch);
  if (isUnmatched || matches === undefined) reply.nullBulk();
  else if (!isLegacy) reply.arrayHeader(matches.length);
  for (const match of matches ?? []) {
    if (kind === undefined || kindOf(match) === kind) write(match);
    else if (isLegacy) throw new CommandError(otherKind!);
    else reply.nullBulk();
  }
}

/** Executes `COMMAND key [path]`. `noKey` is the error for a missing key with a JSONPath. */
export function inspecting(
  expectation: Expectation & { readonly noKey: string },
  write: (match: Value, reply: Reply, work: Work) => void,
): Execute {
  return (transaction, args, reply) => {
    const path = pathOf(transaction, args[2]);
    const matches = matchesAt(transaction, args[1]!, path);
    if (matches === undefined && !path.isLegacy) throw new CommandError(expectation.noKey);
    writeMatches(reply, path, matches, expectation, (match) => write(match, reply, transaction.work));
  };
}

/**
 * Edits the matches of one kind in an existing document. Returns the result of each match, or `undefined` for
 * a match of another kind.
 */
export function editMatches<Result>(
  transaction: Transaction,
  key: Uint8Array,
  path: Path,
  kind: Kind,
  event: EventName,
  edit: (value: Value) => Edit<Result>,
): (Result | undefined)[] {
  const { work } = transaction;
  const document = existingDocument(transaction, key, path);
  const { splices, result } = editEach(select(path, document.root, work), transaction, (value) =>
    kindOf(value) === kind ? edit(value) : undefined,
  );
  editDocument(transaction, key, document, splices, event);
  return result;
}

/**
 * Writes the results of `editMatches`. With a legacy path, the reply is only the last result. If there is
 * none, the command fails with an error that ends in `otherwise`.
 */
export function writeResults<Result>(
  reply: Reply,
  { isLegacy }: Pick<Path, "isLegacy">,
  results: readonly (Result | undefined)[],
  otherwise: string,
  write: (result: Result) => void,
): void {
  if (isLegacy) {
    const last = results.findLast((result) => result !== undefined);
    if (last === undefined) throw new CommandError(`${NO_PATH} or ${otherwise}`);
    write(last);
    return;
  }
  reply.arrayHeader(results.length);
  for (const result of results) {
    if (result === undefined) reply.nullBulk();
    else write(result);
  }
}
