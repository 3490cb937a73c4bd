/** The step with which a client's node settles receipts of one shard. Clients cannot name it. */
import { settleReceipt } from "../../data/receipts.ts";
import { SETTLEMENTS, type Settlement } from "../../data/transaction.ts";
import { equalBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, internalCommand } from "../command.ts";
import { keyAt } from "../key-specs.ts";

const NAME = utf8("settle receipts");

/**
 * Like every step, this one waits while its key is locked. That is essential: the coordinator replies to a
 * pop before the key's group has stored the receipt, and the key stays locked until it has.
 */
const STEP = internalCommand({
  name: "blpop",
  arity: 4,
  flags: ["write"],
  keys: [keyAt(1, "RW")],
  summary: "Settles the receipts of blocking pops, if they exist.",
  execute: (transaction, args, reply) => {
    const shard = transaction.scope.shardOf(args[1]!);
    const settlement = SETTLEMENTS[args[2]![0]!]!;
    for (const id of fromUtf8(args[3]!).split(" ")) settleReceipt(transaction, shard, id, settlement);
    reply.simple("OK");
  },
});

export function settleStep(key: Uint8Array, settlement: Settlement, ids: readonly string[]): Arguments {
  return [NAME, key, Uint8Array.of(SETTLEMENTS.indexOf(settlement)), utf8(ids.join(" "))];
}

export function findSettleCommand(name: Uint8Array): Command | undefined {
  return equalBytes(NAME, name) ? STEP : undefined;
}
