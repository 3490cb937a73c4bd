/** The step with which INFO asks whether fields of a hash expire. Clients cannot name it. */
import { fieldExpiryOf } from "../../data/field-expiry.ts";
import { equalBytes, utf8 } from "../../lib/bytes.ts";
import { type Command, internalCommand } from "../command.ts";
import { keyAt } from "../key-specs.ts";

/** It takes a key, and returns 1 or 0. */
export const HAS_EXPIRING_FIELDS = utf8("has expiring fields");

const STEP = internalCommand({
  name: "httl",
  arity: 2,
  flags: ["readonly"],
  keys: [keyAt(1, "RO")],
  summary: "Returns whether a key is a hash in which a field has an expiry time.",
  execute: (transaction, args, reply) => {
    const entry = transaction.get(args[1]!);
    reply.integer(entry !== undefined && fieldExpiryOf(entry) !== undefined ? 1 : 0);
  },
});

export function findFieldExpiryCommand(name: Uint8Array): Command | undefined {
  return equalBytes(HAS_EXPIRING_FIELDS, name) ? STEP : undefined;
}
