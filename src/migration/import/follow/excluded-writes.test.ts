import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { Exclusions } from "../../exclusions.ts";
import { writeFilterOf } from "./excluded-writes.ts";
import { wordsOf } from "./units.ts";

/** Keys have a colon. The options of SORT and GEORADIUS name theirs, so those have no fixed position. */
function filtered(command: string, types: string[] = []): string {
  const filter = writeFilterOf(new Exclusions([utf8("x:*")], types), (args) =>
    args.filter((word) => word.includes(0x3a)).slice(0, /^(SORT|GEORADIUS)/.test(command) ? 1 : undefined),
  );
  return filter(wordsOf(...command.split(" ")))
    .map((args) => args.map((word) => fromUtf8(word)).join(" "))
    .join(", ");
}

test.each([
  ["INCR x:1", ""],
  ["VADD x:1 VALUES 1 1 e", ""],
  ["UNLINK x:1 a:1 x:2", "DEL a:1"],
  ["MSETNX x:1 1 a:1 2 x:2 3", "MSET a:1 2"],
  ["RENAME a:1 x:1", "DEL a:1"],
  ["RENAME x:1 x:2", ""],
  ["COPY a:1 x:1 REPLACE", ""],
  ["SUNIONSTORE x:1 a:1 a:2", ""],
  ["BITOP AND x:1 a:1", ""],
  ["SMOVE a:1 x:1 m", "SREM a:1 m"],
  ["SMOVE x:1 a:1 m", "SADD a:1 m"],
  ["LMOVE a:1 x:1 LEFT RIGHT", "LPOP a:1"],
  ["RPOPLPUSH a:1 x:1", "RPOP a:1"],
  ["SORT a:1 STORE x:1", ""],
  ["GEORADIUS a:1 0 0 1 km STOREDIST x:1", ""],
  ["SORT a:1 BY w:* STORE a:2", "SORT a:1 BY w:* STORE a:2"],
  ["FLUSHALL", "FLUSHALL"],
])("with excluded names, %s becomes %p", (command, result) => {
  expect(filtered(command)).toBe(result);
});

test.each([
  ["HSET a:1 f v", "hash", ""],
  ["VADD a:1 VALUES 1 1 e", "vectorset", ""],
  ["JSON.SET a:1 $ 1", "ReJSON-RL", ""],
  ["SET a:1 XX XX PXAT 5", "hash", "SET a:1 XX PXAT 5"],
  ["APPEND a:1 v", "string", ""],
  ["SET a:1 v", "string", "DEL a:1"],
  ["MSET a:1 1 x:1 2", "string", "DEL a:1"],
  ["SUNIONSTORE a:1 x:1", "set", "DEL a:1"],
  ["SORT a:1 STORE a:2", "list", "DEL a:2"],
  ["COPY a:1 a:2 REPLACE", "hash", "DEL a:2, COPY a:1 a:2 REPLACE"],
  ["PEXPIREAT a:1 5", "string", "PEXPIREAT a:1 5"],
])("%s without the type %s becomes %p", (command, type, result) => {
  expect(filtered(command, [type])).toBe(result);
});

test.each([
  "RENAME x:1 a:1",
  "COPY x:1 a:1 DB 1 REPLACE",
  "SUNIONSTORE a:1 a:2 x:1",
  "PFMERGE a:1 x:1",
  "LMOVE x:1 a:1 LEFT LEFT",
  "SORT x:1 STORE a:1",
  "SORT a:2 GET x:* STORE a:1",
  "SORT a:2 BY * STORE a:1",
  "GEORADIUSBYMEMBER x:1 m 1 km STORE a:1",
  "ZUNIONSTORE a:1 1 a:2",
])("%s cannot be replayed", (command) => {
  expect(() => filtered(command, command.startsWith("Z") ? ["set"] : [])).toThrow('makes the key "a:1" from');
});
