/** XCLAIM and XAUTOCLAIM. */

import type { Consumer, ConsumerGroup } from "../../data/stream/group.ts";
import { compareIds, MAX_ID, MIN_ID, parseId, type StreamId, writeId } from "../../data/stream/id.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, optionName, parseCount, shownText } from "../arguments.ts";
import type { Environment } from "../environment.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands, integerFrom } from "./collection-parts.ts";
import { CHANGES_STREAM, DELIVERY_LIMIT } from "./shared-differences.ts";
import {
  actAsConsumer,
  exactId,
  existingGroup,
  NONDETERMINISTIC,
  parseBound,
  writeEntry,
} from "./stream-parts.ts";
import { BASE_BYTES, Room } from "./stream-room.ts";

interface Claim {
  readonly wallMs: number;
  readonly idleMsMin: number;
  deliveredMs: number;
  /** Negative: the number grows by one, unless `isJustId`. */
  deliveries: number;
  /** Also claims entries that are not pending. */
  isForced: boolean;
  isJustId: boolean;
}

const AUTOCLAIM_COUNT = 100;
const AUTOCLAIM_COUNT_MAX = 2 ** 59;
/** XAUTOCLAIM examines this many pending entries for each one that it may claim. */
const ATTEMPTS_PER_CLAIM = 10;
/**
 * A larger COUNT has the same effect, because the command is not interrupted. Its cursor leads to the rest.
 */
const CLAIMS_MAX = 10_000;
const BAD_COUNT = "ERR COUNT must be > 0";

export const STREAM_CLAIM_COMMANDS = collectionCommands("stream", "stream", [
  {
    name: "xclaim",
    arity: -6,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update")],
    tips: NONDETERMINISTIC,
    summary: "Transfers pending entries to another consumer, and returns them.",
    differences: [CHANGES_STREAM],
    syntax:
      "key group consumer min-idle-time id ... [IDLE ms:integer] [TIME unix-time-milliseconds:unix-time] " +
      "[RETRYCOUNT count:integer] [FORCE] [JUSTID] [LASTID lastid]",
    execute: claimListed,
  },
  {
    name: "xautoclaim",
    arity: -6,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "delete")],
    tips: NONDETERMINISTIC,
    summary: "Like XCLAIM, for the pending entries from an id on.",
    differences: [DELIVERY_LIMIT, "One call claims at most 10,000 entries.", CHANGES_STREAM],
    syntax: "key group consumer min-idle-time start [COUNT count:integer] [JUSTID]",
    execute: claimScanned,
  },
]);

function claimListed(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { wallMs } = transaction;
  const group = existingGroup(transaction, args[1]!, args[2]!);
  const claim = newClaim(wallMs, number(args[4]!, "min-idle-time", "XCLAIM"));
  const ids: StreamId[] = [];
  for (const argument of args.slice(5)) {
    const id = parseId(argument);
    if (id === undefined) break;
    ids.push(id);
  }
  const lastId = parseClaimOptions(args, 5 + ids.length, claim);
  const claimed: StreamId[] = [];
  actAsConsumer(group, args[3]!, wallMs, (consumer) => {
    let isChanged = compareIds(lastId, group.lastId) > 0;
    if (isChanged) {
      group.lastId = lastId;
      group.save();
    }
    for (const id of ids) {
      const outcome = claimOne(group, consumer, id, claim);
      if (outcome === "claimed") claimed.push(id);
      isChanged ||= outcome !== "skipped";
    }
    return isChanged;
  });
  writeClaimed(reply, group, claimed, claim);
}

/** Returns the argument of LASTID. */
function parseClaimOptions(args: Arguments, from: number, claim: Claim): StreamId {
  let lastId = MIN_ID;
  for (let i = from; i < args.length; i++) {
    const option = optionName(args[i]!);
    const hasValue = i + 1 < args.length;
    const value = (): number => number(args[++i]!, `${option} option`, "XCLAIM");
    if (option === "FORCE") claim.isForced = true;
    else if (option === "JUSTID") claim.isJustId = true;
    else if (hasValue && option === "IDLE") claim.deliveredMs = claim.wallMs - value();
    else if (hasValue && option === "TIME") claim.deliveredMs = value();
    else if (hasValue && option === "RETRYCOUNT") claim.deliveries = value();
    else if (hasValue && option === "LASTID") lastId = exactId(args[++i]!);
    else throw new CommandError(`ERR Unrecognized XCLAIM option '${shownText(args[i]!)}'`);
  }
  if (claim.deliveredMs < 0 || claim.deliveredMs > claim.wallMs) claim.deliveredMs = claim.wallMs;
  return lastId;
}

function claimScanned(transaction: Transaction, args: Arguments, reply: Reply, { node }: Environment): void {
  const { wallMs } = transaction;
  const claim = newClaim(wallMs, number(args[4]!, "min-idle-time", "XAUTOCLAIM"));
  const start = parseBound(args[5]!, "start");
  let asked: number | undefined;
  for (let i = 6; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "JUSTID") claim.isJustId = true;
    else if (option === "COUNT" && i + 1 < args.length) asked = integerFrom(1, args[++i]!, BAD_COUNT);
    else throw new CommandError(SYNTAX_ERROR);
    if ((asked ?? 0) >= AUTOCLAIM_COUNT_MAX) throw new CommandError(BAD_COUNT);
  }
  const count = Math.min(asked ?? AUTOCLAIM_COUNT, CLAIMS_MAX);
  const group = existingGroup(transaction, args[1]!, args[2]!);
  const { pending } = group;
  const found = { claimed: [] as StreamId[], deleted: [] as StreamId[], skipped: [] as StreamId[] };
  const changes = (): number => found.claimed.length + found.deleted.length;
  let next: StreamId | undefined;
  actAsConsumer(group, args[3]!, wallMs, (consumer) => {
    // Claims change only what follows the examined entries in the tree, so the rank stays valid.
    let { from: rank, to: end } = pending.between(start, MAX_ID);
    const room = asked === undefined ? undefined : new Room(transaction, node.memory, consumer.name);
    let bytes = 0;
    for (let left = count * ATTEMPTS_PER_CLAIM; left > 0 && rank < end && changes() < count; left--) {
      const id = pending.keyAt(rank);
      if (bytes >= BASE_BYTES && !room?.fits(group.stream.entries.get(id))) break;
      const outcome = claimOne(group, consumer, id, claim);
      found[outcome].push(id);
      if (outcome === "deleted") end--;
      else rank++;
      if (outcome !== "claimed" || claim.isJustId) continue;
      const fields = group.stream.entries.get(id)!;
      bytes += fields.length;
      room?.take(fields);
    }
    if (rank < end) next = pending.keyAt(rank);
    return changes() > 0;
  });
  reply.arrayHeader(3);
  writeId(reply, next ?? MIN_ID);
  writeClaimed(reply, group, found.claimed, claim);
  reply.arrayHeader(found.deleted.length);
  for (const id of found.deleted) writeId(reply, id);
}

function newClaim(wallMs: number, idleMsMin: number): Claim {
  return { wallMs, idleMsMin, deliveredMs: wallMs, deliveries: -1, isForced: false, isJustId: false };
}

/** An entry that the stream no longer has stops being pending. */
function claimOne(
  group: ConsumerGroup,
  consumer: Consumer,
  id: StreamId,
  claim: Claim,
): "claimed" | "deleted" | "skipped" {
  if (!group.stream.entries.has(id)) return group.acknowledge(id) ? "deleted" : "skipped";
  const pending = group.findPending(id);
  if (
    pending === undefined
      ? !claim.isForced
      : Math.max(0, claim.wallMs - pending.deliveredMs) < claim.idleMsMin
  )
    return "skipped";
  const counted = (pending?.deliveries ?? 1) + (claim.isJustId ? 0 : 1);
  group.assign(id, consumer, claim.deliveredMs, claim.deliveries < 0 ? counted : claim.deliveries);
  consumer.activeMs = claim.wallMs;
  return "claimed";
}

function writeClaimed(
  reply: Reply,
  { stream }: ConsumerGroup,
  ids: readonly StreamId[],
  { isJustId }: Claim,
): void {
  reply.arrayHeader(ids.length);
  for (const id of ids) {
    if (isJustId) writeId(reply, id);
    else writeEntry(reply, id, stream.entries.get(id));
  }
}

function number(argument: Uint8Array, name: string, command: string): number {
  const value = parseCount(argument);
  if (value === undefined) throw new CommandError(`ERR Invalid ${name} argument for ${command}`);
  return value;
}
