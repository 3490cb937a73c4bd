/** WAIT and WAITAOF. They never have to wait, because a majority has each acknowledged write on disk. */
import { parseInt64 } from "../../../data/integer.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { CommandError, NOT_AN_INTEGER } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";
import type { CommandRow } from "./server-command.ts";

export const WAIT_COMMANDS: readonly CommandRow[] = [
  {
    name: "wait",
    arity: 3,
    flags: [],
    isBarrier: true,
    group: "generic",
    categories: ["connection"],
    tips: ["request_policy:all_shards", "response_policy:agg_min"],
    summary:
      "Returns how many other nodes have the writes of this connection at least. It never has to wait.",
    differences: [
      "The command returns at once, because every acknowledged write is already on the disks of a " +
        "majority of its replicas.",
    ],
    syntax: "numreplicas:integer timeout:integer",
    run: wait,
    execute: (_transaction, args, reply) => {
      const error = validateWait(args);
      if (error !== undefined) throw new CommandError(error);
      // No replica has the writes of the running transaction or script.
      reply.integer(0);
    },
  },
  {
    name: "waitaof",
    arity: 4,
    flags: [],
    isBarrier: true,
    group: "generic",
    categories: ["connection"],
    tips: ["request_policy:all_shards", "response_policy:agg_min"],
    summary:
      "Returns 1 and the result of WAIT, because acknowledged writes are on disk. It never has to wait.",
    differences: [
      "The command returns at once, because every acknowledged write is already on the disks of a " +
        "majority of its replicas.",
    ],
    syntax: "numlocal:integer numreplicas:integer timeout:integer",
    run: waitForDisks,
    execute: (_transaction, args, reply) => {
      const error = validateWaitForDisks(args);
      if (error !== undefined) throw new CommandError(error);
      // No disk has the writes of the running script.
      reply.arrayHeader(2);
      reply.integer(0);
      reply.integer(0);
    },
  },
];

function wait(context: CommandContext, args: Arguments, position: number): void {
  const error = validateWait(args);
  const writer = context.begin(position);
  if (error === undefined) writer.integer(otherReplicas(context));
  else writer.error(error);
  context.end(position);
}

function waitForDisks(context: CommandContext, args: Arguments, position: number): void {
  const error = validateWaitForDisks(args);
  const writer = context.begin(position);
  if (error === undefined) {
    writer.arrayHeader(2);
    writer.integer(1);
    writer.integer(otherReplicas(context));
  } else writer.error(error);
  context.end(position);
}

function validateWait(args: Arguments): string | undefined {
  return parseInt64(args[1]!) === undefined ? NOT_AN_INTEGER : timeoutError(args[2]!);
}

function validateWaitForDisks(args: Arguments): string | undefined {
  const local = parseInt64(args[1]!);
  if (local === undefined) return NOT_AN_INTEGER;
  if (local !== 0n && local !== 1n) return "ERR value is out of range, value must between 0 and 1";
  if ((parseInt64(args[2]!) ?? -1n) < 0n) return "ERR value is out of range, must be positive";
  return timeoutError(args[3]!);
}

function timeoutError(argument: Uint8Array): string | undefined {
  const timeout = parseInt64(argument);
  if (timeout === undefined) return "ERR timeout is not an integer or out of range";
  return timeout < 0n ? "ERR timeout is negative" : undefined;
}

/** A write is acknowledged when a majority of its shard's voters has it on disk. */
export function otherReplicas({ server }: CommandContext): number {
  const shards = server.cluster.topology()?.shards ?? [];
  const others = shards.map(({ replicas, copies }) => Math.floor((replicas.length - copies.length) / 2));
  return Math.max(0, Math.min(...others));
}
