import { CorruptSketch } from "../../data/hyperloglog/format.ts";
import {
  addElements,
  cacheCount,
  countElements,
  mergeSketches,
  NotASketch,
} from "../../data/hyperloglog/hyperloglog.ts";
import type { CommandRow, Execute } from "../command.ts";
import { CommandError } from "../errors.ts";
import { keyAt, keysFrom } from "../key-specs.ts";

const COMMON = { arity: -2 } as const;

export const HYPERLOGLOG_COMMANDS: readonly CommandRow[] = [
  {
    ...COMMON,
    name: "pfadd",
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "insert")],
    summary: "Adds elements to a HyperLogLog, and returns 1 if that changed it.",
    syntax: "key [element ...]",
    execute: withSketchErrors((transaction, args, reply) =>
      reply.integer(addElements(transaction, args[1]!, args.slice(2)) ? 1 : 0),
    ),
  },
  {
    ...COMMON,
    name: "pfcount",
    flags: ["readonly"],
    keys: [keysFrom(1, 1, "RW", "access")],
    summary: "Estimates the number of distinct elements in the union of HyperLogLogs.",
    differences: [
      "The command does not cache its estimate in the value, so `WATCH` sees no change of the key.",
    ],
    syntax: "key ...",
    execute: withSketchErrors((transaction, args, reply, { isImport }) => {
      const count = countElements(transaction, args.slice(1));
      // A copy must have the bytes of its source.
      if (isImport && args.length === 2) cacheCount(transaction, args[1]!, count);
      reply.integer(count);
    }),
  },
  {
    ...COMMON,
    name: "pfmerge",
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "insert"), keysFrom(2, 1, "RO", "access")],
    summary: "Adds the elements of HyperLogLogs to the first one.",
    syntax: "destkey:key [sourcekey:key ...]",
    execute: withSketchErrors((transaction, args, reply) => {
      mergeSketches(transaction, args.slice(1));
      reply.simple("OK");
    }),
  },
];

function withSketchErrors(execute: Execute): Execute {
  return (transaction, args, reply, environment) => {
    try {
      execute(transaction, args, reply, environment);
    } catch (error) {
      if (error instanceof CorruptSketch) throw new CommandError("INVALIDOBJ Corrupted HLL object detected");
      if (!(error instanceof NotASketch)) throw error;
      throw new CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.");
    }
  };
}
