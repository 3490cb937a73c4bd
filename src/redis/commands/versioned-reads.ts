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
import { keysFrom } from "../key-specs.ts";

export interface VersionedRead {
  /**
   * Changes whenever one of the keys is written or expires. Replicas of a group may differ in it although
   * their keys do not.
   */
  readonly version: Uint8Array;
  readonly existing: number;
  /** Only for MGET. */
  readonly values: readonly (Uint8Array | undefined)[];
}

const NO_VERSION = new Uint8Array(0);
const UNCHANGED = Uint8Array.of(0);
const ERROR = 0x2d;
/** The client's node holds the replies of all groups at once. */
const REPLY_BYTES_MAX = 4 * 1024 * 1024;

const STEPS = ["mget", "exists", "touch"].map((name) => ({
  name: utf8(`versioned ${name}`),
  command: internalCommand({
    name,
    arity: -3,
    flags: ["readonly"],
    keys: [keysFrom(2, 1, "RO")],
    summary: "Reads keys of one group, unless they have a version.",
    execute: (transaction, args, _reply, { output }) => output.raw(read(transaction, args, name)),
  }),
}));

const scratch = new ByteWriter();

export function findVersionedRead(name: Uint8Array): Command | undefined {
  return STEPS.find((step) => equalBytes(step.name, name))?.command;
}

/** The step for some keys of the command `name`. `known`: the result of an earlier step for these keys. */
export function versionedRead(
  name: string,
  keys: readonly Uint8Array[],
  known: VersionedRead | undefined,
): Arguments {
  return [STEPS.find(({ command }) => command.name === name)!.name, known?.version ?? NO_VERSION, ...keys];
}

/**
 * Returns `known` if the keys still have its version. The caller owns the result. `undefined`: the reply is
 * an error.
 */
export function decodeVersionedRead(
  reply: Uint8Array,
  known: VersionedRead | undefined,
): VersionedRead | undefined {
  if (reply[0] === ERROR) return undefined;
  if (reply.length === UNCHANGED.length) return known;
  const bytes = new Uint8Array(reply);
  const reader = new CborReader(bytes);
  const values: (Uint8Array | undefined)[] = [];
  for (let left = reader.arrayHeader(); left > 0; left--) values.push(reader.bytesOrNil());
  const version = bytes.slice(reader.position);
  return { version, existing: reader.uint(), values };
}

/**
 * The version is the number of existing keys and their highest revision. Any write raises that above all
 * earlier ones.
 */
function read(transaction: Transaction, args: Arguments, name: string): Uint8Array {
  const withValues = name === "mget";
  let revision = 0;
  let existing = 0;
  scratch.reset();
  scratch.arrayHeader(withValues ? args.length - 2 : 0);
  for (let i = 2; i < args.length; i++) {
    const entry = transaction.get(args[i]!);
    if (entry !== undefined) existing++;
    if (entry !== undefined && withValues) noteRead(transaction, args[i]!);
    else if (entry !== undefined && name === "touch") transaction.touch(args[i]!);
    if (withValues && entry?.isCollection === false) scratch.bytes(entry.value);
    else if (withValues) scratch.nil();
    if (scratch.length > REPLY_BYTES_MAX)
      throw new TransactionAborted("TOO_LARGE", "the reply is too large for one request");
    revision = Math.max(revision, entry?.revision ?? transaction.versionOfMissing(args[i]!));
  }
  const start = scratch.length;
  scratch.uint(existing);
  scratch.uint(revision);
  return equalBytes(scratch.view(start), args[1]!) ? UNCHANGED : scratch.view();
}
