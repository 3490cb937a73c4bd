/**
 * Random commands with CLAIM and idempotent producers. They have no random mistakes, because their replies
 * must not depend on the time: ids lie in the future, and an entry is idle only after XCLAIM or XNACK has
 * made it so.
 */
import type { Random } from "../../../../src/lib/prng.ts";
import { all, either, maybe, one, type Part, several, word } from "./parts.ts";
import type { Command } from "./pipeline.ts";

const FUTURE = "9000000000000";
const CALL = "return redis.pcall(unpack(ARGV))";
/** Flotilla omits these fields while they have their first values. */
const COUNTERS = `
  local info, fields = redis.pcall('XINFO', 'STREAM', ARGV[1]), {}
  for i = 1, #info, 2 do fields[info[i]] = info[i + 1] end
  return {fields['idmp-duration'] or 100, fields['idmp-maxsize'] or 100, fields['pids-tracked'] or 0,
    fields['iids-tracked'] or 0, fields['iids-added'] or 0, fields['iids-duplicates'] or 0, fields['length']}`;

const stream = one("stream:0", "stream:0", "stream:0", "stream:1", "stream:2");
const group = one("g", "g", "g", "h");
const consumer = one("a", "b", "c");
const creation = all(word("XADD"), stream, word(`${FUTURE}-*`, "f", "v"));
const keyCommands = either(
  all(one("RENAME", "COPY"), stream, stream),
  all(word("COPY"), stream, stream, word("REPLACE")),
  word("DEL", "stream:1"),
  word("SET", "stream:2", "text"),
  word("DEL", "stream:2"),
);

function pipelinesOf(...commands: readonly Part[]): (random: Random) => readonly Command[] {
  const next = either(...commands);
  return (random) => {
    const list = Array.from({ length: 1 + random.below(16) }, () => next(random));
    const form = random.below(6);
    if (form === 0) return [["MULTI"], ...list, ["EXEC"]];
    return list.map((words) => (form === 1 && words[0] !== "EVAL" ? ["EVAL", CALL, "0", ...words] : words));
  };
}

export function producerPipelines(): (random: Random) => readonly Command[] {
  const producer = one("p", "p", "p", "q", "p".repeat(700), "");
  const message = one("1", "2", "3", "4", "5", "*", "p".repeat(5000), "");
  const option = either(all(word("IDMP"), producer, message), all(word("idmpauto"), producer));
  const addition = all(
    word("XADD"),
    stream,
    word("NOMKSTREAM"),
    option,
    maybe(maybe(either(option, word("MAXLEN", "2"), word("DELREF")))),
    one(...Array(12).fill("*"), "7-1", "7-*", "x"),
    several(one("a", "b"), one("", "1")),
  );
  const id = one(...[0, 1, 2, 50].map((sequence) => `${FUTURE}-${sequence}`), "-");
  const setting = either(
    all(word("IDMP-MAXSIZE"), one("1", "3", "3", "3", "100", "0", "10001", "x")),
    all(word("idmp-duration"), one("100", "100", "86400", "86401", "-1")),
    one("IDMP-MAXSIZE", "OTHER"),
  );
  return pipelinesOf(
    ...Array<Part>(12).fill(addition),
    creation,
    keyCommands,
    all(word("XCFGSET"), stream, either(setting, setting, all(setting, setting), word())),
    all(word("XIDMPRECORD"), stream, one("r", "r", ""), one("1", "1", ""), id),
    all(word("XDEL"), stream, id),
    all(word("XRANGE"), stream, word("-", "+")),
    all(word("EVAL", COUNTERS, "0"), stream),
    all(word("EVAL", COUNTERS, "0"), stream),
  );
}

export function claimPipelines(): (random: Random) => readonly Command[] {
  let [sequence, releasedId, claims] = [1, 0, 0];
  const id: Part = (random) => [`${Math.max(1, sequence - random.below(12))}`];
  // Entries with equal times have another order in Redis, unless they get that time in the order of their
  // ids.
  const time: Part = (random) => [`${1e6 * (1 + random.below(50)) + claims++}`];
  const released: Part = (random) => {
    releasedId = Math.max(releasedId + 1, sequence - random.below(12));
    return [`${releasedId}`];
  };
  const from = one(">", ">", ">", ">", "0");
  const read = all(
    word("XREADGROUP", "GROUP"),
    group,
    consumer,
    maybe(word("COUNT"), one("0", "1", "2", "3")),
    word("CLAIM"),
    one(...Array(12).fill("3600000"), "9223372036854775807", "-1", "x"),
    maybe(maybe(word("NOACK"))),
    maybe(maybe(word("BLOCK", "1"))),
    word("STREAMS"),
    either(all(stream, from), all(stream, from), all(stream, stream, word(">"), from)),
  );
  const addition = all(word("XADD"), stream, () => [`${++sequence}`, "f", "v"]);
  const aging = all(
    word("XCLAIM"),
    stream,
    group,
    consumer,
    word("0"),
    id,
    word("TIME"),
    time,
    word("FORCE"),
  );
  return pipelinesOf(
    ...[addition, read, aging].flatMap((command) => Array<Part>(5).fill(command)),
    all(word("XGROUP", "CREATE"), stream, group, word("0")),
    all(word("XGROUP", "CREATE"), stream, group, word("0")),
    all(word("XNACK"), stream, group, one("FAIL", "SILENT"), word("IDS", "1"), released),
    all(word("XACK"), stream, group, id),
    either(
      keyCommands,
      all(word("XDEL"), stream, id),
      all(word("XTRIM"), stream, word("MAXLEN", "8"), one("KEEPREF", "DELREF")),
      all(word("XGROUP", "DELCONSUMER"), stream, group, consumer),
      all(word("XGROUP", "SETID"), stream, group, id),
      all(word("XREAD", "CLAIM", "1", "STREAMS"), stream, id),
    ),
    all(word("XPENDING"), stream, group, maybe(word("-", "+", "1000"))),
    all(word("XPENDING"), stream, group),
  );
}
