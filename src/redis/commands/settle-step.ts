/** The step with which a client's node settles a receipt. Clients cannot name it. */
import { SETTLEMENTS, type Settlement, settleReceipt } from "../../data/receipts.ts";
import { equalBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, internalCommand } from "../command.ts";
import { keyAt } from "../key-specs.ts";

const NAME = utf8("settle receipt");
const CODES = SETTLEMENTS.map((_, index) => Uint8Array.of(index));

/**
 * Like every step, this one waits while its key is locked. That is essential: the coordinator replies to a
 * pop before the key's group has stored the receipt, and the key stays locked until it has.
 */
const STEP = internalCommand({
  name: "blpop",
  arity: 4,
  flags: ["write"],
  keys: [keyAt(1, "RW")],
  summary: "Settles the receipt of a blocking pop, if it exists.",
  execute: (transaction, args, reply) => {
    const settlement = SETTLEMENTS[args[3]![0]!]!;
    reply.integer(Number(settleReceipt(transaction, fromUtf8(args[2]!), args[1]!, settlement)));
  },
});

export function settleStep(key: Uint8Array, id: string, settlement: Settlement): Arguments {
  return [NAME, key, utf8(id), CODES[SETTLEMENTS.indexOf(settlement)]!];
}

export function findSettleCommand(name: Uint8Array): Command | undefined {
  return equalBytes(NAME, name) ? STEP : undefined;
}
