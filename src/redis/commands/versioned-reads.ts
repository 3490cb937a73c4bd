/**
 * The steps of MGET, EXISTS and TOUCH across groups. The client's node reads the keys of each group twice, and compares their versions
 * (`src/server/redis/connection/double-read.ts`). Clients cannot name these steps, which need the permissions of their command.
 */
import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, internalCommand } from "../command.ts";
import { keysFrom } from "../key-specs.ts";

export interface VersionedRead {
  /** The highest revision of the keys, or `Transaction.versionOfMissing`. Together with `existing`, it changes whenever one of them changes or expires. */
  readonly version: number;
  readonly existing: number;
  /** Only for the first read of an MGET. */
  readonly values: readonly (Uint8Array | undefined)[];
}

const PREFIX = "versioned ";
const WITH_VALUES = utf8("values");
const NO_VALUES = utf8("");
/** The client's node holds the replies of all groups at once. */
const REPLY_BYTES_MAX = 4 * 1024 * 1024;

const STEPS = new Map(
  ["mget", "exists", "touch"].map((name): [string, Command] => [
    PREFIX + name,
    internalCommand({
      name,
      arity: -3,
      flags: ["readonly"],
      keys: [keysFrom(2, 1, "RO")],
      summary: "Reads keys of one group with their version.",
      execute: (transaction, args, _reply, { output }) => output.raw(read(transaction, args)),
    }),
  ]),
);

const scratch = new ByteWriter();

export function findVersionedRead(name: Uint8Array): Command | undefined {
  return STEPS.get(fromUtf8(name));
}

/** The step for some keys of `command`. */
export function versionedRead(
  { name }: Pick<Command, "name">,
  keys: readonly Uint8Array[],
  withValues: boolean,
): Arguments {
  return [utf8(PREFIX + name), withValues ? WITH_VALUES : NO_VALUES, ...keys];
}

/** The caller owns the result. `undefined`: the reply is an error. */
export function decodeVersionedRead(reply: Uint8Array): VersionedRead | undefined {
  if (reply[0] === 0x2d) return undefined;
  const reader = new CborReader(new Uint8Array(reply));
  const values = Array.from({ length: reader.arrayHeader() }, () => reader.bytesOrNil());
  return { version: reader.uint(), existing: reader.uint(), values };
}

function read(transaction: Transaction, args: Arguments): Uint8Array {
  scratch.reset();
  let version = 0;
  let existing = 0;
  const withValues = args[1]!.length > 0;
  scratch.arrayHeader(withValues ? args.length - 2 : 0);
  for (const key of args.slice(2)) {
    const entry = transaction.get(key);
    if (entry !== undefined) existing++;
    if (withValues && entry?.isCollection === false) scratch.bytes(entry.value);
    else if (withValues) scratch.nil();
    if (scratch.length > REPLY_BYTES_MAX)
      throw new TransactionAborted("TOO_LARGE", "the reply is too large for one request");
    version = Math.max(version, entry?.revision ?? transaction.versionOfMissing(key));
  }
  scratch.uint(version);
  scratch.uint(existing);
  return scratch.view();
}
