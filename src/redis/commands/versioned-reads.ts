/**
 * The steps of MGET, EXISTS and TOUCH across groups. The client's node reads the keys of each group twice,
 * and compares their versions (`src/server/redis/connection/double-read.ts`). Clients cannot name these
 * steps, which need the permissions of their command.
 */

import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { TransactionAborted } from "../../data/errors.ts";
import { noteRead } from "../../data/note-read.ts";
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, internalCommand } from "../command.ts";
import { isErrorReply } from "../errors.ts";
import { keysFrom } from "../key-specs.ts";

/**
 * It changes whenever one of the keys is written or expires. Replicas may differ in it although their keys do
 * not.
 */
export interface Version {
  readonly existing: number;
  /** The highest revision of the keys. Any write raises it above all earlier ones. */
  readonly revision: number;
}

export interface VersionedRead extends Version {
  /** Only for MGET. */
  readonly values: readonly (Uint8Array | undefined)[];
}

/** The keys of one client in one group. A step reads those of several clients. */
export interface KeysToRead {
  readonly keys: readonly Uint8Array[];
  /** The result of an earlier step for these keys. */
  readonly known: VersionedRead | undefined;
}

/** The client's node holds the replies of all groups at once. */
const REPLY_BYTES_MAX = 4 * 1024 * 1024;
/** A step begins no further client's keys once its reply has this size. */
const SHARED_BYTES_MAX = 256 * 1024;

const STEPS = ["mget", "exists", "touch"].map((name) => ({
  name: utf8(`read versions ${name}`),
  command: internalCommand({
    name,
    arity: -3,
    flags: ["readonly"],
    keys: [keysFrom(2, 1, "RO")],
    summary: "Reads keys of one group, unless they have their known versions.",
    execute: (transaction, args, _reply, { output }) => output.raw(read(transaction, args, name)),
  }),
}));

const scratch = new ByteWriter();

export function findVersionedRead(name: Uint8Array): Command | undefined {
  return STEPS.find((step) => equalBytes(step.name, name))?.command;
}

/** The step for some keys of the command `name`. Its first argument lists the lengths and known versions. */
export function versionedReads(name: string, reads: readonly KeysToRead[]): Arguments {
  scratch.reset();
  for (const { keys, known } of reads) {
    scratch.uint(keys.length);
    scratch.bool(known !== undefined);
    if (known !== undefined) writeVersion(known);
  }
  const args = [STEPS.find(({ command }) => command.name === name)!.name, scratch.copy()];
  for (const { keys } of reads) for (const key of keys) args.push(key);
  return args;
}

/**
 * Returns the results of the first reads, or none if the reply is an error. A result is `known` if the keys
 * still have its version. The caller owns the results.
 */
export function decodeVersionedReads(reply: Uint8Array, reads: readonly KeysToRead[]): VersionedRead[] {
  const results: VersionedRead[] = [];
  if (isErrorReply(reply)) return results;
  for (const reader = new CborReader(reply); reader.remaining > 0; ) {
    if (reader.takeNil()) results.push(reads[results.length]!.known!);
    else {
      const values: (Uint8Array | undefined)[] = [];
      for (let left = reader.arrayHeader(); left > 0; left--) {
        const value = reader.bytesOrNil();
        values.push(value && new Uint8Array(value));
      }
      results.push({ values, existing: reader.uint(), revision: reader.uint() });
    }
  }
  return results;
}

function read(transaction: Transaction, args: Arguments, name: string): Uint8Array {
  const reader = new CborReader(args[1]!);
  scratch.reset();
  for (let at = 2; at < args.length && scratch.length < SHARED_BYTES_MAX; ) {
    const keys = args.slice(at, at + reader.uint());
    const known = reader.bool() ? { existing: reader.uint(), revision: reader.uint() } : undefined;
    const start = scratch.length;
    const version = readKeys(transaction, keys, name);
    at += keys.length;
    if (version.existing === known?.existing && version.revision === known.revision) {
      scratch.truncate(start);
      scratch.nil();
    } else writeVersion(version);
  }
  return scratch.view();
}

function readKeys(transaction: Transaction, keys: readonly Uint8Array[], name: string): Version {
  const withValues = name === "mget";
  let revision = 0;
  let existing = 0;
  scratch.arrayHeader(withValues ? keys.length : 0);
  for (const key of keys) {
    const entry = transaction.get(key);
    if (entry !== undefined) existing++;
    if (entry !== undefined && withValues) noteRead(transaction, key);
    else if (entry !== undefined && name === "touch") transaction.touch(key);
    if (withValues && entry?.isCollection === false) scratch.bytes(entry.value);
    else if (withValues) scratch.nil();
    if (scratch.length > REPLY_BYTES_MAX)
      throw new TransactionAborted("TOO_LARGE", "the reply is too large for one request");
    revision = Math.max(revision, entry?.revision ?? transaction.versionOfMissing(key));
  }
  return { existing, revision };
}

function writeVersion({ existing, revision }: Version): void {
  scratch.uint(existing);
  scratch.uint(revision);
}
