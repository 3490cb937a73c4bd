/**
 * Random commands on streams. Their replies are deterministic, except for the times that `withoutTimes`
 * hides.
 */
import type { Random } from "../../../../src/lib/prng.ts";
import { collectionPipelines, count, element, keyOf, many } from "./collections.ts";
import { all, either, maybe, one, type Part, several, value, word } from "./parts.ts";
import type { Command } from "./pipeline.ts";

const U64_MAX = "18446744073709551615";
const stream = keyOf("stream");
const group = one("g", "g", "g", "h", "", "p".repeat(300));
const consumer = one("a", "a", "b", "", "p".repeat(700));
const idle = one("0", "0", "0", "-5", "3600000");
const block = maybe(word("BLOCK"), one("1", "1", "-1", "x"));
const limit = maybe(word("COUNT"), count);
const entriesRead = maybe(word("ENTRIESREAD"), one("0", "3", "1000", "-1", "-2"));
const odd = one(
  "0",
  "0-0",
  "-",
  "+",
  "$",
  ">",
  "1-",
  "1-1-1",
  `1-${U64_MAX}`,
  "18446744073709551616",
  "007-+1",
);

/** Ids grow as the test runs, and commands mostly name recent ones. */
export function streamPipelines(): (random: Random) => readonly Command[] {
  let time = 1;
  const next: Part = (random) => {
    time += random.below(2);
    return [`${time}${one("-*", "-*", "-*", "", "-1", `-${U64_MAX}`)(random)}`];
  };
  const recent: Part = (random) => [
    `${Math.max(0, time - random.below(random.below(4) === 0 ? 200 : 12))}${one("", "", "-0", "-1")(random)}`,
  ];
  const id: Part = (random) => (random.below(16) === 0 ? odd : recent)(random);
  const bound = (extreme: string) => either(word(extreme), id, (random) => [`(${id(random)}`]);
  const threshold = either(
    all(word("MAXLEN"), maybe(word("=")), one("0", "5", "40", "300", "300", "-1")),
    all(word("MINID"), id, maybe(word("LIMIT", "5"))),
  );
  const streams = (from: Part) =>
    all(word("STREAMS"), either(all(stream, from), all(stream, stream, from, from)));
  const added = ["XADD", stream, next, several(element, value)] as const;
  const delivered = [
    "XREADGROUP",
    word("GROUP"),
    group,
    consumer,
    limit,
    maybe(maybe(word("NOACK"))),
    block,
    streams(either(word(">"), word(">"), word(">"), word("0"), id)),
  ] as const;
  const pipelines = collectionPipelines("stream", [
    ...Array.from({ length: 10 }, () => added),
    ["XADD", stream, maybe(word("NOMKSTREAM")), maybe(threshold), either(next, id), many(element, value)],
    [
      "XADD",
      one("any:0"),
      one(`${U64_MAX}-*`, `${U64_MAX}-${U64_MAX}`, "9007199254740993-*"),
      word("f", "v"),
    ],
    ["XTRIM", stream, threshold],
    ["XDEL", stream, several(id)],
    ["XLEN", stream],
    ["XRANGE", stream, bound("-"), bound("+"), limit],
    ["XREVRANGE", stream, bound("+"), bound("-"), limit],
    ["XSETID", stream, either(next, id), maybe(word("ENTRIESADDED"), count), maybe(word("MAXDELETEDID"), id)],
    ["XREAD", limit, block, maybe(maybe(word("NOACK"))), streams(either(id, id, word("$")))],
    delivered,
    delivered,
    delivered,
    [
      "XGROUP",
      word("CREATE"),
      stream,
      group,
      either(id, one("0", "$")),
      maybe(word("MKSTREAM")),
      entriesRead,
    ],
    ["XGROUP", word("CREATE"), stream, word("g", "0")],
    ["XGROUP", word("SETID"), stream, group, either(id, one("0", "$")), entriesRead],
    [
      "XGROUP",
      either(all(word("DESTROY"), stream, group), all(word("CREATECONSUMER"), stream, group, consumer)),
    ],
    ["XGROUP", word("DELCONSUMER"), stream, group, consumer],
    ["XACK", stream, group, several(id)],
    ["XPENDING", stream, group],
    ["XPENDING", stream, group, maybe(word("IDLE"), idle), bound("-"), bound("+"), count, maybe(consumer)],
    [
      "XCLAIM",
      stream,
      group,
      consumer,
      idle,
      several(id),
      maybe(either(word("IDLE", "7200000"), word("TIME", "1000"), word("TIME", "-1"))),
      maybe(word("RETRYCOUNT"), count),
      maybe(word("FORCE")),
      maybe(word("JUSTID")),
      maybe(word("LASTID"), id),
    ],
    ["XAUTOCLAIM", stream, group, consumer, idle, bound("-"), limit, maybe(word("JUSTID"))],
    ["XINFO", word("STREAM"), stream, maybe(word("FULL"), limit)],
    ["XINFO", word("GROUPS"), stream],
    ["XINFO", word("CONSUMERS"), stream, group],
  ]);
  return (random) => pipelines(random).filter((command) => !needsRedis74(command));
}

/** Redis 7.2 refuses the id `+` in these reads, and their option BLOCK in scripts. */
function needsRedis74(command: Command): boolean {
  const isRead = command.includes("XREAD") || command.includes("XREADGROUP");
  return isRead && (command.includes("+") || (command[0] === "EVAL" && command.includes("BLOCK")));
}
