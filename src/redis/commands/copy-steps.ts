/**
 * The two halves of a COPY to another database, which the client's node sends to the leaders of the two keys.
 * They are not in the command table, so connections cannot send them. For permissions they count as DUMP and
 * RESTORE.
 */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { concatBytes, equalBytes, utf8 } from "../../lib/bytes.ts";
import { type Arguments, integer } from "../arguments.ts";
import { type Command, internalCommand } from "../command.ts";
import { DUMP, dump, RESTORE, store } from "./dump.ts";

/** Takes a key. Unlike DUMP, it keeps the times at which consumers were last active. */
export const COPY_OUT = utf8("copy out");
const COPY_IN = utf8("copy in");

/** The command that writes a copy, and returns 1 if it did. `expiryMs`: 0 for none. */
export function copyIn(key: Uint8Array, replaces: boolean, expiryMs: number, payload: Uint8Array): Arguments {
  // The payload of the longest string is longer than an argument may be.
  const parts = [payload.subarray(0, VALUE_BYTES_MAX), payload.subarray(VALUE_BYTES_MAX)];
  return [COPY_IN, key, utf8(replaces ? "1" : "0"), utf8(String(expiryMs)), ...parts];
}

const OUT = internalCommand({
  ...DUMP,
  execute: (transaction, args, reply) => dump(transaction, args[1]!, reply, 11),
});

const IN = internalCommand({
  ...RESTORE,
  arity: 6,
  execute: (transaction, args, reply) => {
    const key = args[1]!;
    const copies = integer(args[2]!) === 1 || transaction.get(key) === undefined;
    if (copies) {
      const payload = concatBytes(args.slice(4));
      store(transaction, {
        key,
        payload,
        expiry: "at",
        expiryMs: integer(args[3]!),
        event: "copy_to",
      });
    }
    reply.integer(Number(copies));
  },
});

export function findCopyCommand(name: Uint8Array): Command | undefined {
  if (equalBytes(name, COPY_OUT)) return OUT;
  return equalBytes(name, COPY_IN) ? IN : undefined;
}
