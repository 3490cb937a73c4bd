/** Connects a `BlockedCommand` to its connection: starts its attempts, and handles their results. */
import { type Blocked, receiptOfStep, type Ticket } from "../../../../protocol/client/call-codec.ts";
import { COORDINATOR_SHARD } from "../../../../protocol/client/coordinated.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";
import { BlockedCommand } from "../blocking/blocked-command.ts";
import { poppedKeyIn } from "../blocking/delivery.ts";
import { shardOfDatabase } from "../databases/databases.ts";
import type { Client } from "./client.ts";
import type { PendingCommand } from "./pending-command.ts";
import type { ReplyQueue } from "./reply-queue.ts";

/** Call it before the first attempt. Each later attempt sends the command's batch again. */
export function startBlocking(client: Client, replies: ReplyQueue, pending: PendingCommand): BlockedCommand {
  const { id, server, database, connection } = client;
  const { cluster, clock, guard, times } = server;
  const own = [...new Set((pending.keys ?? [pending.key ?? NO_KEY]).map((key) => shardOf(client, key)))];
  const send = (): void => {
    pending.tracking?.repeating();
    pending.startedMs = times.startMs();
    if (connection.hasLeft) connection.finish();
    else pending.batch!.send();
  };
  const command = new BlockedCommand({
    clock,
    stalls: server.time.stalls,
    leadership: () => {
      // This string identifies the current leaders of the command's groups. When the string changes, the
      // blocked command is sent again, because a new leader may not know that the client is waiting.
      const used = pending.plan === "coordinated" ? [COORDINATOR_SHARD, ...own] : own;
      const places = used.map((shard) => cluster.topology()?.shards[shard]);
      return `${places.map((place) => `${place?.leader} ${place?.term}`)} ${cluster.groupsOf(database).count}`;
    },
    // Resend a blocked read only at the end of the turn, because the replica wakes it in the middle of
    // applying an entry. Resend a blocked write at once, so that it can join the log entry that this node
    // is building as leader.
    repeat: pending.isReadOnly ? () => guard.later(send) : send,
    finish: (reply) => {
      pending.startedMs = times.startMs();
      const writer = replies.begin(pending.position);
      if (typeof reply === "string") writer.error(reply);
      else writer.raw(reply);
      replies.end(pending.position);
    },
  });
  server.blocked.add(id, command);
  return command;
}

/** Call it for each attempt of a batch. Gives its pops new receipts. `undefined`: no command may block. */
export function issueTicket(
  { database, id, server }: Client,
  commands: readonly PendingCommand[],
): Ticket | undefined {
  if (!commands.some(mayBlock)) return undefined;
  const stores = ({ command }: PendingCommand): boolean => command.row.storesReceipt === true;
  const receipt =
    commands.some(stores) && server.redelivers(database?.id) ? server.settlements.nextId() : undefined;
  for (const [step, pending] of commands.entries())
    pending.receipt = stores(pending) ? receiptOfStep(receipt, step) : undefined;
  return {
    node: server.cluster.self,
    client: id,
    order: commands[0]!.blocking?.beginAttempt() ?? 0,
    receipt,
  };
}

export function mayBlock(pending: PendingCommand): boolean {
  return pending.mayBlock;
}

/** Handles an attempt that has found nothing. `timeoutReply` is borrowed. */
export function waitForElement(
  { connection }: Client,
  pending: PendingCommand,
  blocked: Blocked,
  timeoutReply: Uint8Array,
): void {
  if (connection.isClosed) return;
  pending.stalledMs = undefined;
  if (blocked.args.length > 0) pending.replaceStep(blocked.args.map((argument) => new Uint8Array(argument)));
  pending.tracking?.blocked();
  pending.blocking!.blocked(blocked, timeoutReply);
  if (!connection.isOpen) connection.queueFlush();
}

/** Writes the reply of a pop that has stored the receipt `id` if it has taken anything. */
export function deliverElement(
  { connection, database, delivery, server }: Client,
  replies: ReplyQueue,
  id: string,
  position: number,
  reply: Uint8Array,
): void {
  const key = poppedKeyIn(reply);
  const receipt = key && { id, keyspace: database?.id, key };
  if (receipt === undefined) replies.relay(position, reply);
  else if (connection.hasLeft) {
    server.settlements.settle(receipt, "abandoned");
    connection.finish();
  } else {
    // A blocking command has no earlier replies pending, so its reply goes straight to the output.
    replies.begin(position).raw(reply);
    delivery.begin(receipt);
    replies.end(position);
  }
}

/** Asks for the return of what a pop with an unknown outcome may have taken, from each shard of its keys. */
export function abandonReceipt(client: Client, { receipt: id, keys }: PendingCommand): void {
  if (id === undefined) return;
  for (const key of new Map(keys!.map((key) => [shardOf(client, key), key])).values())
    client.server.settlements.abandonUnknown({ id, keyspace: client.database?.id, key });
}

function shardOf({ database, server }: Client, key: Uint8Array): number {
  return shardOfDatabase(database, server.shards) ?? shardOfSlot(slotOf(key), server.shards);
}
