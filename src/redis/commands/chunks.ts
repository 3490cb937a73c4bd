/** The commands that copy a value of a module type in chunks, whatever its size. */
import { isChunkedType, keyTypeNamed } from "../../../protocol/key-types.ts";
import { typeOf } from "../../data/collection-header.ts";
import { wrongType } from "../../data/errors.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError } from "../errors.ts";
import { keyAt, NO_KEY } from "../key-specs.ts";
import { CHUNK_CODECS } from "../rdb/chunk-codecs.ts";
import { HEADER_ITERATOR, RdbError } from "../rdb/value.ts";
import type { Reply } from "../reply.ts";
import { integerFrom } from "./collection-parts.ts";

export const NOT_FOUND = "ERR not found";
const BAD_ITERATOR = "ERR invalid iterator";

export const CHUNK_COMMANDS: readonly CommandRow[] = [
  {
    name: "scandump",
    arity: 3,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    group: "flotilla",
    summary: "Returns the next chunk of a filter, sketch, time series or vector set for LOADCHUNK.",
    differences: [
      "Begin with the iterator 0. The reply has the next iterator, the chunk, and the revision of the key. " +
        "The iterator 0 ends the scan. The chunks fit together only if all replies have the same revision.",
    ],
    syntax: "key iterator:integer",
    execute: scanDump,
  },
  {
    name: "loadchunk",
    arity: 5,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "update")],
    group: "flotilla",
    summary: "Restores a chunk that SCANDUMP returned.",
    differences: [
      "`type` is the reply of `TYPE`. The first chunk creates the key, which must not exist. Load the others " +
        "in their order, and use the key only after the last one.",
    ],
    syntax: "key type iterator:integer data",
    execute: loadChunk,
  },
];

function scanDump(transaction: Transaction, args: Arguments, reply: Reply): void {
  const iterator = integerFrom(0, args[2]!, BAD_ITERATOR);
  const entry = transaction.get(args[1]!);
  if (entry === undefined) throw new CommandError(NOT_FOUND);
  const type = typeOf(entry);
  if (!isChunkedType(type)) throw wrongType();
  const stored = CHUNK_CODECS[type].open(transaction, args[1]!);
  const chunk =
    iterator === 0 ? { iterator: HEADER_ITERATOR, data: stored.header } : stored.chunkAfter(iterator);
  reply.arrayHeader(3);
  reply.integer(chunk?.iterator ?? 0);
  reply.bulk(chunk?.data ?? NO_KEY);
  reply.integer(entry.revision);
}

function loadChunk(transaction: Transaction, [, key, name, position, data]: Arguments, reply: Reply): void {
  const type = keyTypeNamed(fromUtf8(name!));
  if (type === undefined || !isChunkedType(type)) throw new CommandError("ERR this type has no chunks");
  const iterator = integerFrom(HEADER_ITERATOR, position!, BAD_ITERATOR);
  const isHeader = iterator === HEADER_ITERATOR;
  if (isHeader === (transaction.get(key!) !== undefined))
    throw new CommandError(isHeader ? "BUSYKEY Target key name already exists." : NOT_FOUND);
  const codec = CHUNK_CODECS[type];
  try {
    const stored = isHeader ? codec.create(transaction, key!, data!, 0) : codec.open(transaction, key!);
    if (!isHeader) stored.load({ iterator, data: data! });
    stored.save(`${type}.loadchunk`);
  } catch (error) {
    throw error instanceof RdbError ? new CommandError(`ERR ${error.message}`) : error;
  }
  reply.simple("OK");
}
