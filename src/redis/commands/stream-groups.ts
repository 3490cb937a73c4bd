/** XGROUP. */
import { type Consumer, ConsumerGroup, UNKNOWN } from "../../data/stream/group.ts";
import type { StreamId } from "../../data/stream/id.ts";
import { Stream } from "../../data/stream/stream.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName, shownText } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, wrongSubcommand } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import { CONSUMER_CREATED, counter, exactId, groupIn, idOrExtreme, isSymbol } from "./stream-parts.ts";

const ACKNOWLEDGE_FIRST = "First list the pending entries with XPENDING, and XACK them 10000 at a time";

const SUBCOMMANDS = collectionCommands("stream", "stream", [
  {
    name: "create",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: [keyAt(2, "RW", "insert")],
    summary: "Creates a consumer group that receives the entries after an id.",
    syntax: "key group (id | $) [MKSTREAM] [ENTRIESREAD entries-read:integer]",
    execute: create,
  },
  {
    name: "setid",
    arity: -5,
    flags: ["write"],
    keys: [keyAt(2, "RW", "update")],
    summary: "Sets the id after which a consumer group continues.",
    syntax: "key group (id | $) [ENTRIESREAD entriesread:integer]",
    execute: (transaction, args, reply) => {
      const { entriesRead } = parseOptions(args, false);
      const group = namedGroup(transaction, args);
      if (args.length > 7) throw wrongArguments(args);
      group.lastId = isSymbol(args[4]!, "$") ? group.stream.lastId : idOrExtreme(args[4]!);
      group.entriesRead = entriesRead;
      group.save();
      group.stream.save("xgroup-setid");
      reply.simple("OK");
    },
  },
  {
    name: "destroy",
    arity: 4,
    flags: ["write"],
    keys: [keyAt(2, "RW", "delete")],
    summary: "Deletes a consumer group with its consumers and pending entries.",
    syntax: "key group",
    howToDivide: ACKNOWLEDGE_FIRST,
    execute: (transaction, args, reply) => {
      const group = ConsumerGroup.open(namedStream(transaction, args), args[3]!);
      group?.destroy();
      group?.stream.save("xgroup-destroy");
      reply.integer(group === undefined ? 0 : 1);
    },
  },
  {
    name: "createconsumer",
    arity: 5,
    flags: ["write", "denyoom"],
    keys: [keyAt(2, "RW", "insert")],
    summary: "Adds a consumer to a group.",
    syntax: "key group consumer",
    execute: (transaction, args, reply) => {
      const group = namedGroup(transaction, args);
      if (group.consumer(args[4]!) !== undefined) return reply.integer(0);
      group.createConsumer(args[4]!, transaction.wallMs);
      group.stream.save(CONSUMER_CREATED);
      reply.integer(1);
    },
  },
  {
    name: "delconsumer",
    arity: 5,
    flags: ["write"],
    keys: [keyAt(2, "RW", "delete")],
    summary: "Deletes a consumer and its pending entries, and returns their number.",
    howToDivide: ACKNOWLEDGE_FIRST,
    syntax: "key group consumer",
    execute: (transaction, args, reply) => {
      const group = namedGroup(transaction, args);
      const consumer = group.consumer(args[4]!);
      if (consumer === undefined) return reply.integer(0);
      const pending =
        consumer.name.length === 0 ? deleteUnlessReleased(group, consumer) : group.deleteConsumer(consumer);
      group.stream.save("xgroup-delconsumer");
      reply.integer(pending);
    },
  },
]);

export const XGROUP: CommandRow = {
  name: "xgroup",
  arity: -2,
  flags: [],
  group: "stream",
  summary: "Manages the consumer groups of a stream.",
  subcommands: SUBCOMMANDS,
};

function create(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { createsStream, entriesRead } = parseOptions(args, true);
  const stream = createsStream
    ? (Stream.open(transaction, args[2]!) ?? Stream.create(transaction, args[2]!))
    : namedStream(transaction, args);
  if (args.length > 8) throw wrongArguments(args);
  const id = isSymbol(args[4]!, "$") ? stream.lastId : exactId(args[4]!);
  if (ConsumerGroup.open(stream, args[3]!) !== undefined)
    throw new CommandError("BUSYGROUP Consumer Group name already exists");
  ConsumerGroup.create(stream, args[3]!, id, entriesRead);
  stream.save("xgroup-create");
  reply.simple("OK");
}

/**
 * Deletes the pending entries of the consumer with the empty name, and returns their number. The entries that
 * XNACK has released stay, because they have no consumer in Redis. The consumer stays to hold them.
 */
function deleteUnlessReleased(group: ConsumerGroup, consumer: Consumer): number {
  const owned = group.pendingOf(consumer);
  const delivered: StreamId[] = [];
  for (const cursor = owned.range(); cursor.next(); ) {
    const id = owned.keyOf(cursor);
    if (group.findPending(id)!.deliveredMs !== 0) delivered.push(id);
  }
  if (delivered.length === owned.size) return group.deleteConsumer(consumer);
  for (const id of delivered) group.acknowledge(id);
  return delivered.length;
}

function parseOptions(args: Arguments, isCreate: boolean): { createsStream: boolean; entriesRead: number } {
  let createsStream = false;
  let entriesRead = UNKNOWN;
  for (let i = 5; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (isCreate && option === "MKSTREAM") createsStream = true;
    else if (option === "ENTRIESREAD" && i + 1 < args.length) entriesRead = counter(integer(args[++i]!));
    else throw wrongArguments(args);
    if (entriesRead < UNKNOWN) throw new CommandError("ERR value for ENTRIESREAD must be positive or -1");
  }
  return { createsStream, entriesRead };
}

function namedStream(transaction: Transaction, args: Arguments): Stream {
  const stream = Stream.open(transaction, args[2]!);
  if (stream !== undefined) return stream;
  throw new CommandError(
    "ERR The XGROUP subcommand requires the key to exist. " +
      "Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
  );
}

function namedGroup(transaction: Transaction, args: Arguments): ConsumerGroup {
  return groupIn(namedStream(transaction, args), args[2]!, args[3]!);
}

function wrongArguments(args: Arguments): CommandError {
  return new CommandError(wrongSubcommand("XGROUP", shownText(args[1]!)));
}
