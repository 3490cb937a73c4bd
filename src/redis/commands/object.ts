/** TYPE and OBJECT. */

import { KEY_TYPE_ROWS } from "../../../protocol/key-types.ts";
import { Collection } from "../../data/collection.ts";
import { typeOf } from "../../data/collection-header.ts";
import { FieldMap } from "../../data/field-map.ts";
import { parseInt64 } from "../../data/integer.ts";
import { isIntegerSet } from "../../data/set.ts";
import type { KeyEntry, Transaction } from "../../data/transaction.ts";
import { lengthOf } from "../../data/value-parts.ts";
import type { CommandRow } from "../command.ts";
import { CommandError } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { SHAPE } from "../reply-shapes.ts";

/** Redis keeps one object for each small integer, which all keys share, and does not count its references. */
const SHARED = 2 ** 31 - 1;
const EMBEDDED_STRING_BYTES_MAX = 44;
const NO_IDLE_TIME =
  "ERR OBJECT IDLETIME is not supported: the time of access is not stored; to remove unused keys, give them an expiry time, or give the database a size limit";
const NO_FREQUENCY =
  "ERR An LFU maxmemory policy is not selected, access frequency not tracked. " +
  "Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.";

export const OBJECT_COMMANDS: readonly CommandRow[] = [
  {
    name: "type",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    summary: "Returns the type of a key, or none if the key does not exist.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const entry = transaction.get(args[1]!, false);
      reply.simple(entry === undefined ? "none" : KEY_TYPE_ROWS[typeOf(entry)].redisName);
    },
    translate: (args) => ({
      request: { kind: "exists", key: args[1]!, consistency: "linearizable" },
      shape: SHAPE.type,
    }),
  },
  {
    name: "object",
    arity: -2,
    flags: [],
    summary: "Tells how Redis would store a value.",
    subcommands: [
      objectCommand(
        "encoding",
        "Returns the Redis encoding that is closest to the stored one.",
        (reply, entry, transaction, key) => reply.text(encodingOf(entry, transaction, key)),
      ),
      objectCommand("refcount", "Returns 1, or how Redis counts a small integer.", (reply, entry) =>
        reply.integer(isShared(entry) ? SHARED : 1),
      ),
      {
        ...objectCommand("idletime", "Returns an error: Flotilla does not store the time of access.", () => {
          throw new CommandError(NO_IDLE_TIME);
        }),
        refusal: NO_IDLE_TIME,
      },
      {
        ...objectCommand("freq", "Returns an error, as Redis does unless it evicts by frequency.", () => {
          throw new CommandError(NO_FREQUENCY);
        }),
        refusal: NO_FREQUENCY,
      },
    ],
  },
];

function encodingOf(entry: KeyEntry, transaction: Transaction, key: Uint8Array): string {
  const type = typeOf(entry);
  if (type === "string") {
    if (lengthOf(entry) <= EMBEDDED_STRING_BYTES_MAX)
      return parseInt64(entry.value) === undefined ? "embstr" : "int";
  } else if (type === "list" || type === "zset") {
    if (Collection.open(transaction, key, type)!.tree.root.height === 0) return "listpack";
  } else if (type === "set" || type === "hash") {
    const collection = Collection.open(transaction, key, type)!;
    if (isIntegerSet(collection)) return "intset";
    if (new FieldMap(collection).isCompact) return "listpack";
  }
  return KEY_TYPE_ROWS[type].encoding;
}

function isShared(entry: KeyEntry): boolean {
  const isShort = !entry.isCollection && lengthOf(entry) <= EMBEDDED_STRING_BYTES_MAX;
  const integer = isShort ? parseInt64(entry.value) : undefined;
  return integer !== undefined && integer >= 0n && integer < 10_000n;
}

function objectCommand(
  name: string,
  summary: string,
  write: (reply: Reply, entry: KeyEntry, transaction: Transaction, key: Uint8Array) => void,
): CommandRow {
  return {
    name,
    arity: 3,
    flags: ["readonly"],
    keys: [keyAt(2, "RO")],
    tips: ["nondeterministic_output"],
    summary,
    syntax: "key",
    execute: (transaction, args, reply) => {
      const entry = transaction.get(args[2]!);
      if (entry === undefined) reply.nullBulk();
      else write(reply, entry, transaction, args[2]!);
    },
  };
}
