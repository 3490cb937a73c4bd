/** XDELEX and XACKDEL of Redis 8.2, which delete entries with regard to consumer groups. */
import type { ConsumerGroup } from "../../data/stream/group.ts";
import { removeReferences, unreferencedAmong } from "../../data/stream/references.ts";
import { Stream } from "../../data/stream/stream.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands, integerFrom } from "./collection-parts.ts";
import { exactId, IDS_SYNTAX, isPolicy, openGroup, POLICY_SYNTAX, type Policy } from "./stream-parts.ts";

interface Deletion {
  readonly policy: Policy | undefined;
  readonly ids: Arguments;
}

/** The replies for an id. */
const MISSING = -1;
const DELETED = 1;
const REFERENCED = 2;

export const STREAM_DELETE_COMMANDS = collectionCommands("stream", "stream", [
  {
    name: "xdelex",
    arity: -5,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "delete")],
    summary:
      "Removes entries from a stream. Returns 1 for each, -1 if it is missing, or 2 if ACKED keeps it.",
    syntax: `key ${POLICY_SYNTAX} ${IDS_SYNTAX}`,
    execute: (transaction, args, reply) =>
      deleteEntries(reply, Stream.open(transaction, args[1]!), parseDeletion(args, 2)),
  },
  {
    name: "xackdel",
    arity: -6,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update", "delete")],
    summary: "Acknowledges pending entries for a consumer group, and removes them like XDELEX.",
    syntax: `key group ${POLICY_SYNTAX} ${IDS_SYNTAX}`,
    execute: (transaction, args, reply) => {
      const group = openGroup(transaction, args[1]!, args[2]!);
      deleteEntries(reply, group?.stream, parseDeletion(args, 3), group);
    },
  },
]);

function parseDeletion(args: Arguments, first: number): Deletion {
  let policy: Policy | undefined;
  let ids: Arguments | undefined;
  for (let i = first; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (policy === undefined && isPolicy(option)) policy = option;
    else if (option === "IDS" && i + 1 < args.length) {
      const count = integerFrom(1, args[++i]!, "ERR Number of IDs must be a positive integer");
      if (i + count >= args.length)
        throw new CommandError("ERR The `numids` parameter must match the number of arguments");
      ids = args.slice(i + 1, i + 1 + count);
      i += count;
    } else throw new CommandError(SYNTAX_ERROR);
  }
  if (ids === undefined) throw new CommandError("ERR IDS option is required");
  return { policy, ids };
}

/**
 * With `owner`, only the entries that are pending in that group are affected, and it acknowledges them first.
 */
function deleteEntries(
  reply: Reply,
  stream: Stream | undefined,
  { policy, ids }: Deletion,
  owner?: ConsumerGroup,
): void {
  if (stream === undefined) {
    reply.arrayHeader(ids.length);
    for (const _ of ids) reply.integer(MISSING);
    return;
  }
  const { length } = stream;
  const parsed = ids.map((id) => exactId(id));
  const isAffected = parsed.map((id) => owner?.acknowledge(id) ?? true);
  const affected = parsed.filter((_, i) => isAffected[i]);
  const hasRemovedReferences = policy === "DELREF" && removeReferences(stream, affected);
  const unreferenced = policy === "ACKED" ? unreferencedAmong(stream, affected) : undefined;
  const outcomes = parsed.map((id, i) => {
    if (!isAffected[i]) return MISSING;
    if (unreferenced?.has(nameOfBytes(id)) === false) return REFERENCED;
    return stream.delete(id) || owner !== undefined ? DELETED : MISSING;
  });
  if (stream.length < length) stream.save("xdel");
  else if (hasRemovedReferences || (owner !== undefined && affected.length > 0)) stream.save(NO_EVENT);
  reply.arrayHeader(outcomes.length);
  for (const outcome of outcomes) reply.integer(outcome);
}
