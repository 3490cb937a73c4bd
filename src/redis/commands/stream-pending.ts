/** XACK and XPENDING. */

import { type ConsumerGroup, decodePending, type Pending } from "../../data/stream/group.ts";
import { type StreamId, writeId } from "../../data/stream/id.ts";
import { NO_EVENT, type Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { Resumable } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import { CHANGES_STREAM } from "./shared-differences.ts";
import { exactId, existingGroup, NONDETERMINISTIC, openGroup, parseBound } from "./stream-parts.ts";
import { countReleased } from "./stream-release.ts";

export const STREAM_PENDING_COMMANDS = collectionCommands("stream", "stream", [
  {
    name: "xack",
    arity: -4,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Acknowledges entries for a consumer group, and returns how many were pending.",
    differences: [CHANGES_STREAM],
    syntax: "key group id ...",
    execute: (transaction, args, reply) => {
      const group = openGroup(transaction, args[1]!, args[2]!);
      if (group === undefined) return reply.integer(0);
      const acknowledged = args.slice(3).filter((id) => group.acknowledge(exactId(id))).length;
      if (acknowledged > 0) group.stream.save(NO_EVENT);
      reply.integer(acknowledged);
    },
  },
  {
    name: "xpending",
    arity: -3,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    tips: NONDETERMINISTIC,
    summary: "Counts or lists the entries that a consumer group has not acknowledged.",
    syntax: "key group [[IDLE min-idle-time:integer] start end count:integer [consumer]]",
    execute: (transaction, args, reply) =>
      args.length === 3
        ? summarize(existingGroup(transaction, args[1]!, args[2]!), reply)
        : list(transaction, args, reply),
  },
]);

function* summarize(group: ConsumerGroup, reply: Reply): Resumable {
  const { from, to } = group.pending.all();
  reply.arrayHeader(4);
  reply.integer(to - from);
  for (const rank of [from, to - 1]) {
    if (from === to) reply.nullBulk();
    else writeId(reply, group.pending.keyAt(rank));
  }
  if (from === to) return reply.nullArray();
  const owners: { name: Uint8Array; size: number }[] = [];
  for (const consumer of group.consumers()) {
    const size = group.pendingOf(consumer).size - (yield* countReleased(group, consumer));
    if (size > 0) owners.push({ name: consumer.name, size });
    yield;
  }
  reply.arrayHeader(owners.length);
  for (const { name, size } of owners) {
    reply.arrayHeader(2);
    reply.bulk(name);
    yield reply.text(String(size));
  }
}

function* list(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  if (args.length < 6 || args.length > 9) throw new CommandError(SYNTAX_ERROR);
  const hasIdle = optionName(args[3]!) === "IDLE";
  const idleMsMin = hasIdle ? integer(args[4]!) : 0;
  const [start, end, countText, name] = args.slice(hasIdle ? 5 : 3);
  if (countText === undefined) throw new CommandError(SYNTAX_ERROR);
  const count = integer(countText);
  const bounds = [parseBound(start!, "start"), parseBound(end!, "end")] as const;
  const group = existingGroup(transaction, args[1]!, args[2]!);
  const consumer = name && group.consumer(name);
  if (name !== undefined && consumer === undefined) return reply.arrayHeader(0);
  const { wallMs } = transaction;
  const source = consumer === undefined ? group.pending : group.pendingOf(consumer);
  const found: [StreamId, Pending][] = [];
  for (const cursor = source.range(source.between(...bounds)); found.length < count && cursor.next(); yield) {
    const id = source.keyOf(cursor);
    const pending = consumer === undefined ? decodePending(cursor.value()) : group.findPending(id)!;
    if (Math.max(0, wallMs - pending.deliveredMs) >= idleMsMin) found.push([id, pending]);
  }
  reply.arrayHeader(found.length);
  for (const [id, { owner, deliveredMs, deliveries }] of found) {
    reply.arrayHeader(4);
    writeId(reply, id);
    reply.bulk(owner);
    // XNACK has released an entry without an owner and a time.
    reply.integer(owner.length === 0 && deliveredMs === 0 ? -1 : Math.max(0, wallMs - deliveredMs));
    yield reply.integer(deliveries);
  }
}
