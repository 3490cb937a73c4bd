import { isMultiBlock } from "../../../../protocol/client/call-codec.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Script } from "../../../redis/lua/script.ts";
import type { ActiveBatch, PendingCommand } from "./pending-command.ts";

const SHORT_STEPS_MAX = 8;

export function isLong(commands: readonly PendingCommand[]): boolean {
  return commands.length > SHORT_STEPS_MAX;
}

/**
 * Sorts batches into the kinds that have their own lines in the `Backlog`. Batches of one kind go to the same
 * leader, and probably take a similar time. A wrong guess costs only fairness.
 */
export class BatchKinds {
  /** Some programs generate a script for each call. Scripts that have not run yet therefore share a kind. */
  readonly #known = new WeakSet<Script>();

  executed({ script }: PendingCommand): void {
    if (script !== undefined) this.#known.add(script);
  }

  of({ commands, first, isGuest }: ActiveBatch): string {
    const place = isGuest || first.plan === "coordinated" ? "coordinator" : first.group;
    const { step } = first;
    const count = commands.length + (isMultiBlock(step) ? step.commands.length : (first.keys?.length ?? 0));
    // Lengths within a factor of eight count as similar.
    return `${place} ${first.writes} ${Math.floor(Math.log2(count) / 3)} ${this.#nameOf(commands)}`;
  }

  #nameOf(commands: readonly PendingCommand[]): string {
    const { command, args, script, step } = commands.find((pending) => pending.script) ?? commands[0]!;
    if (script === undefined && isLong(commands)) return "pipeline";
    const name = isMultiBlock(step) ? step.commands[0]?.[0] : undefined;
    if (script === undefined) return name === undefined ? command.name : `exec ${nameOfBytes(name)}`;
    if (command.name.startsWith("fcall")) return `${script.sha} ${nameOfBytes(args[1]!)}`;
    return this.#known.has(script) ? script.sha : "new script";
  }
}
