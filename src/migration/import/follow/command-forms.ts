/**
 * Converts the form in which a source propagates a command into commands that the target accepts, and that
 * have the same effect later.
 */
import { messageNameOf } from "../../../data/stream/message-name.ts";
import { UNMETERED } from "../../../data/work-meter.ts";
import { fromUtf8, nameOfBytes } from "../../../lib/bytes.ts";
import { fieldDeadlineOf } from "../../../redis/rdb/hash-reader.ts";
import { upper, type Words, wordsOf } from "./units.ts";
import { inPieces, restoring } from "./value-commands.ts";

/** An item changes up to a page for each of its bits, so a filter takes few items at a time. */
const FILTER_ITEMS_MAX = 500;
/**
 * The commands that can be divided: the number of words before their items, that of each item, and a lower
 * limit of items than the usual one.
 */
const DIVISIBLE = new Map<string, readonly [head: number, step: number, itemsMax?: number]>([
  ...["DEL", "UNLINK"].map((name) => [name, [1, 1]] as const),
  ...["SADD", "SREM", "LPUSH", "RPUSH", "LPUSHX", "RPUSHX", "HDEL", "ZREM", "PFADD"].map(
    (name) => [name, [2, 1]] as const,
  ),
  ...["HSET", "HMSET", "ZADD"].map((name) => [name, [2, 2]] as const),
  ["MSET", [1, 2]],
  ...["BF.MADD", "TOPK.ADD", "TDIGEST.ADD"].map((name) => [name, [2, 1, FILTER_ITEMS_MAX]] as const),
  ...["CMS.INCRBY", "TOPK.INCRBY"].map((name) => [name, [2, 2, FILTER_ITEMS_MAX]] as const),
  ...["BF.INSERT", "CF.INSERT", "CF.INSERTNX"].map((name) => [name, [3, 1, FILTER_ITEMS_MAX]] as const),
]);
const ZADD_OPTIONS = ["NX", "XX", "GT", "LT", "CH", "INCR"];
const TRIMMING_FLAGS = ["NOMKSTREAM", "DELREF", "ACKED"];
const WHOLE_ARGUMENTS_MAX = 4000;
const WHOLE_BYTES_MAX = 1024 * 1024;

/**
 * `receivedMs`: when the command arrived. Redis 6.2 propagates lifetimes, which must not count from the
 * moment at which a lagging copy applies them. The number of commands depends only on `args`, because a later
 * run must find the same ones.
 */
export function formsOf(name: string, args: Words, receivedMs: number): readonly Words[] {
  const after = (time: Uint8Array, unitMs = 1): number =>
    Math.min(receivedMs + unitMs * Number(fromUtf8(time)), Number.MAX_SAFE_INTEGER);
  switch (name) {
    case "SET":
      return args.length === 5 && upper(args[3]) === "PX"
        ? [wordsOf(...args.slice(0, 3), "PXAT", after(args[4]!))]
        : [args];
    case "MSETEX":
      return singleSets(args);
    case "JSON.MSET":
      return singleDocuments(args);
    case "EXPIRE":
    case "PEXPIRE":
      return args.length === 3
        ? [wordsOf("PEXPIREAT", args[1]!, after(args[2]!, name === "EXPIRE" ? 1000 : 1))]
        : [args];
    case "RESTORE": {
      if (args.length < 4) return [args];
      const time = Number(fromUtf8(args[2]!));
      const isAbsolute = time === 0 || args.slice(4).some((option) => upper(option) === "ABSTTL");
      const deadlineMs = isAbsolute ? Math.min(time, Number.MAX_SAFE_INTEGER) : after(args[2]!);
      return [restoring(args[1]!, args[3]!, deadlineMs)];
    }
    // A source propagates these only if they succeed. The new key may exist here, as a part that an
    // interrupted run has copied.
    case "RENAMENX":
      return [wordsOf("RENAME").concat(args.slice(1))];
    case "COPY":
      return [args.concat(wordsOf("REPLACE"))];
    case "HPEXPIREAT":
      return [withFieldDeadline(args, 2)];
    case "HSETEX": {
      const option = args.findIndex((word, at) => at > 1 && ["PXAT", "FIELDS"].includes(upper(word)));
      return [upper(args[option]) === "PXAT" ? withFieldDeadline(args, option + 1) : args];
    }
    case "XADD":
    case "XTRIM":
      return withPlainOptions(args);
    // Only the source could tell whether an earlier record had expired.
    case "XIDMPRECORD":
      return [args.concat(wordsOf("FORCE"))];
    case "BF.LOADCHUNK":
      return args.length === 4 && args[3]!.length > WHOLE_BYTES_MAX ? smallerChunks(args) : [args];
    default:
      return divided(name, args);
  }
}

/** Reduces a deadline of Valkey as the reader of its snapshot does. */
function withFieldDeadline(args: Words, at: number): Words {
  return args.toSpliced(at, 1, ...wordsOf(fieldDeadlineOf(Number(upper(args[at])))));
}

/**
 * A source replaces approximate trimming with its exact result, but keeps LIMIT, which a replica must ignore.
 * KEEPREF is the default. The record of an idempotent producer needs a command of its own, because the id is
 * now explicit. Redis 8.8 also propagates a duplicate that it did not add. Only such an XADD still has the id
 * `*`.
 */
function withPlainOptions(args: Words): readonly Words[] {
  const kept = args.slice(0, 2);
  let names: Words = [];
  for (let at = 2; at < args.length; ) {
    const option = upper(args[at]);
    if (option === "IDMP" || option === "IDMPAUTO") {
      names = args.slice(at + 1, at + (option === "IDMP" ? 3 : 2));
      at += 1 + names.length;
    } else if (option === "LIMIT") at += 2;
    else if (option === "KEEPREF") at++;
    else if (TRIMMING_FLAGS.includes(option)) kept.push(args[at++]!);
    else if (option === "MAXLEN" || option === "MINID") {
      const end = at + (["=", "~"].includes(upper(args[at + 1])) ? 3 : 2);
      kept.push(...args.slice(at, end));
      at = end;
    } else if (option === "*") return [];
    else {
      const addition = kept.concat(args.slice(at));
      if (names.length === 0) return [addition];
      const message = names[1] ?? messageNameOf(args.slice(at + 1), UNMETERED);
      return [addition, wordsOf("XIDMPRECORD", args[1]!, names[0]!, message, args[at]!, "FORCE")];
    }
  }
  return [kept];
}

/**
 * One SET for each key, so that any number of keys fits. The source has checked NX and XX, and only its last
 * expiry option counts.
 */
function singleSets(args: Words): readonly Words[] {
  const end = Math.min(args.length, 2 + 2 * Number(upper(args[1])));
  const expiry = args.slice(end).filter((word) => !["NX", "XX"].includes(upper(word)));
  const last = expiry.slice(upper(expiry.at(-1)) === "KEEPTTL" ? -1 : -2);
  const sets: Words[] = [];
  for (let at = 2; at < end; at += 2) sets.push(wordsOf("SET", ...args.slice(at, at + 2), ...last));
  return sets;
}

/**
 * One JSON.MSET for each key, because each edited document counts with its full size toward the limit of a
 * transaction. The paths of a key stay together, because they all select from the document before the
 * command.
 */
function singleDocuments(args: Words): readonly Words[] {
  const assignments: Words[] = [];
  for (let at = 1; at < args.length; at += 3) assignments.push(args.slice(at, at + 3));
  const byKey = Map.groupBy(assignments, ([key]) => nameOfBytes(key!));
  return Array.from(byKey.values(), (ofKey) => [args[0]!, ...ofKey.flat()]);
}

/** Redis takes chunks of 16 MiB. The iterator of a chunk follows from its end, so any cut works. */
function smallerChunks([name, key, iterator, data]: Words): readonly Words[] {
  const start = Number(upper(iterator)) - data!.length;
  return Array.from({ length: Math.ceil(data!.length / WHOLE_BYTES_MAX) }, (_, index) => {
    const end = Math.min(data!.length, (index + 1) * WHOLE_BYTES_MAX);
    return wordsOf(name!, key!, start + end, data!.subarray(index * WHOLE_BYTES_MAX, end));
  });
}

function divided(name: string, args: Words): readonly Words[] {
  const shape = DIVISIBLE.get(name);
  if (shape === undefined) return [args];
  let [head, step, itemsMax] = shape;
  if (
    args.length <= (itemsMax ?? WHOLE_ARGUMENTS_MAX) &&
    args.reduce((sum, { length }) => sum + length, 0) <= WHOLE_BYTES_MAX
  )
    return [args];
  while (name === "ZADD" && ZADD_OPTIONS.includes(upper(args[head]))) head++;
  while (name.includes(".INSERT") && head < args.length && upper(args[head - 1]) !== "ITEMS") head++;
  if (head >= args.length) return [args];
  const starts = Array.from(
    { length: Math.ceil((args.length - head) / step) },
    (_, item) => head + item * step,
  );
  return [...inPieces(args.slice(0, head), starts, (start) => args.slice(start, start + step), itemsMax)];
}
