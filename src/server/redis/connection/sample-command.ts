import { ProtocolError } from "../../../../protocol/errors.ts";
import { RespReader } from "../../../../protocol/resp/resp.ts";
import { SkippedCommand } from "../../../../protocol/resp/skipped-command.ts";
import { type Arguments, hasArity } from "../../../redis/arguments.ts";
import { type Command, commandIn, keysIn } from "../../../redis/command.ts";
import { slotSpanOf } from "../../activity/request-sampler.ts";
import { recordCommand } from "../../activity/sampled-requests.ts";
import { findCommand } from "../commands/command-table.ts";
import type { Client } from "./client.ts";

/** How far a sample looks into the commands that are pipelined behind it. */
const AHEAD_BYTES = 2048;
const AHEAD_COMMANDS = 4;
const WATCHED_KEYS = 16;

/**
 * Records a command for which the node's sampler is due, with the slots of the commands that accompany it.
 */
export function sampleCommand(
  client: Client & { readonly input: RespReader },
  command: Command,
  args: Arguments,
): void {
  const { server, input, transaction, watched } = client;
  const sample = recordCommand(server.sampler, command, args, client);
  if (sample.slots === undefined) return;
  if (transaction !== undefined)
    sample.blockSlots = slotSpanOf(
      transaction.keys,
      watched.all.slice(0, WATCHED_KEYS).map(({ key }) => key),
    );
  if (input.bufferedBytes > 0)
    sample.pipelineSlots = slotSpanOf([keysIn(command, args)[0]!, ...firstKeysIn(input.peek(AHEAD_BYTES))]);
}

function firstKeysIn(bytes: Uint8Array): Uint8Array[] {
  const reader = new RespReader();
  const keys: Uint8Array[] = [];
  reader.push(bytes);
  try {
    for (let left = AHEAD_COMMANDS; left > 0; left--) {
      const args = reader.next();
      if (args === undefined || args instanceof SkippedCommand) break;
      const container = findCommand(args[0]!);
      if (container === undefined || container.name === "select") break;
      const command = commandIn(container, args);
      if (hasArity(args, command.arity)) keys.push(...keysIn(command, args).slice(0, 1));
    }
  } catch (error) {
    // The connection reports this when it reaches that command.
    if (!(error instanceof ProtocolError)) throw error;
  }
  return keys;
}
