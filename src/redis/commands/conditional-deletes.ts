/** DELEX and DIGEST of Redis 8.4, and DELIFEQ of Valkey 9. */

import { NO_SESSION } from "../../../protocol/messages.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Arguments } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { SHAPE } from "../reply-shapes.ts";
import { CONDITION_READS } from "./shared-differences.ts";
import { getString } from "./string-value.ts";
import { compareAndSet } from "./strings.ts";
import { CONDITION_SYNTAX, conditionHolds, conditionOption, digestOf } from "./value-conditions.ts";

export const CONDITIONAL_DELETE_COMMANDS: readonly CommandRow[] = [
  {
    name: "delex",
    arity: -2,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "delete", "variable_flags")],
    // The reply to a condition tells the client something about the value.
    keyUse: (args) => (args.length > 2 ? "both" : "write"),
    summary: "Deletes a key if its value or digest meets a condition; returns 1 if it did.",
    differences: [CONDITION_READS],
    syntax: `key [${CONDITION_SYNTAX}]`,
    translate: (args) => ({
      request: { kind: "delete", stamp: NO_SESSION, key: args[1]! },
      shape: SHAPE.flag,
    }),
    variant: { matches: (args) => args.length > 2, execute: deleteIf },
  },
  {
    name: "delifeq",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete")],
    summary: "Deletes a key if it has the given value; returns 1 if it did.",
    differences: ["The command needs the permission to read the key."],
    syntax: "key value",
    translate: (args) => compareAndSet(args, undefined),
  },
  {
    name: "digest",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Returns the XXH3 hash of a value, for the conditions IFDEQ and IFDNE.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const value = getString(transaction, args[1]!);
      if (value === undefined) reply.nullBulk();
      else reply.text(digestOf(value));
    },
  },
];

/** As in Redis, the condition is not even parsed if the key is missing. */
function deleteIf(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length !== 4) throw new CommandError(wrongArity("delex"));
  const key = args[1]!;
  const entry = transaction.get(key);
  if (entry === undefined) {
    reply.integer(0);
    return;
  }
  if (entry.isCollection)
    throw new CommandError("ERR Key should be of string type if conditions are specified");
  const option = conditionOption(args[2]!);
  if (option === undefined) throw new CommandError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
  const holds = conditionHolds({ option, operand: args[3]! }, entry.value);
  if (holds) transaction.delete(key, "del");
  reply.integer(Number(holds));
}
