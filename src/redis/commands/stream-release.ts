/**
 * XNACK of Redis 8.8. Redis leaves a released entry without a consumer. Here every pending entry has one, so
 * the consumer with the empty name gets it, as in an imported stream. Its delivery time is 0, so every claim
 * finds it idle for long enough.
 */
import type { Consumer, ConsumerGroup } from "../../data/stream/group.ts";
import type { Transaction } from "../../data/transaction.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { NO_BYTES } from "../../data/tree/page.ts";
import { type Arguments, integer, optionName, shownText } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands, integerFrom } from "./collection-parts.ts";
import { exactId, existingGroup, IDS_SYNTAX } from "./stream-parts.ts";

interface Release {
  readonly ids: Arguments;
  /** Returns the new number of deliveries. */
  readonly recount: (deliveries: number) => number;
  /** Also releases entries that are not pending. */
  readonly isForced: boolean;
}

const MODES: Readonly<Record<string, Release["recount"]>> = {
  SILENT: (deliveries) => Math.max(0, deliveries - 1),
  FAIL: (deliveries) => deliveries,
  FATAL: () => Number.MAX_SAFE_INTEGER,
};

export const STREAM_RELEASE_COMMANDS = collectionCommands("stream", "stream", [
  {
    name: "xnack",
    arity: -7,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Releases pending entries, so that any consumer can claim them at once. Returns their number.",
    differences: [
      "The released entries belong to a consumer with an empty name, which `XINFO` lists. `XGROUP DELCONSUMER` " +
        "keeps that consumer while it has such entries.",
      "`FATAL` sets the delivery count of an entry to 2^53 - 1.",
    ],
    syntax: `key group (SILENT | FAIL | FATAL) ${IDS_SYNTAX} [RETRYCOUNT count:integer] [FORCE]`,
    execute: release,
  },
]);

function release(transaction: Transaction, args: Arguments, reply: Reply): void {
  const group = existingGroup(transaction, args[1]!, args[2]!);
  const { ids, recount, isForced } = parseRelease(args);
  const released = ids
    .map((id) => exactId(id))
    .filter((id) => group.pending.has(id) || (isForced && group.stream.entries.has(id)));
  if (released.length > 0) {
    const holder = group.consumer(NO_BYTES) ?? group.createConsumer(NO_BYTES, transaction.wallMs);
    for (const id of released) group.assign(id, holder, 0, recount(group.findPending(id)?.deliveries ?? 0));
    group.stream.save(NO_EVENT);
  }
  reply.integer(released.length);
}

/** The number of released entries among those of a consumer. */
export function* countReleased(
  group: ConsumerGroup,
  consumer: Consumer | undefined,
): Generator<void, number> {
  if (consumer === undefined || consumer.name.length > 0) return 0;
  const owned = group.pendingOf(consumer);
  // No client has got an entry under the empty name.
  if (consumer.activeMs < 0) return owned.size;
  let count = 0;
  for (const cursor = owned.range(); cursor.next(); yield)
    if (group.findPending(owned.keyOf(cursor))!.deliveredMs === 0) count++;
  return count;
}

function parseRelease(args: Arguments): Release {
  let recount = MODES[optionName(args[3]!)];
  if (recount === undefined) throw new CommandError("ERR mode must be SILENT, FAIL, or FATAL");
  let ids: Arguments | undefined;
  let isForced = false;
  for (let i = 4; i < args.length; i++) {
    const option = optionName(args[i]!);
    const hasValue = i + 1 < args.length;
    if (option === "FORCE") isForced = true;
    else if (hasValue && option === "IDS") {
      const count = integerFrom(1, args[++i]!, "ERR numids must be a positive integer");
      if (i + count >= args.length) throw new CommandError("ERR number of IDs doesn't match numids");
      ids = args.slice(i + 1, i + 1 + count);
      i += count;
    } else if (hasValue && option === "RETRYCOUNT") {
      const count = integer(args[++i]!);
      if (count < 0) throw new CommandError("ERR Invalid RETRYCOUNT value, must be >= 0");
      recount = () => count;
    } else throw new CommandError(`ERR Unrecognized XNACK option '${shownText(args[i]!)}'`);
  }
  if (ids === undefined) throw new CommandError(`${SYNTAX_ERROR}, expected IDS keyword`);
  return { ids, recount, isForced };
}
