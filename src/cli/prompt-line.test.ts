import { expect, test } from "bun:test";
import { COMMAND_SAMPLES } from "../../test/generated/command-samples.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { findCommand, PROMPT_COMMANDS } from "./prompt-commands.ts";
import { readLine } from "./prompt-line.ts";
import { quote } from "./quoting.ts";

const NAMES = { keys: ["a", "b"], prefix: "p", channel: "c" } as const;

/** The words that go to Redis, or else the kind of the line. */
function meaningOf(line: string, isInTransaction = false): string[] | string {
  const read = readLine(line, isInTransaction);
  return read.kind === "redis" ? read.args.map(fromUtf8) : read.kind;
}

/** As a user types it, with quotes only where redis-cli needs them. */
const typed = (args: readonly Uint8Array[]): string =>
  args.map((arg) => (/^[!#-&(-~]+$/.test(fromUtf8(arg)) ? fromUtf8(arg) : quote(arg))).join(" ");

test("every Redis command is passed on unchanged, except for the lines that are Flotilla's commands", () => {
  const kept = new Set<string>();
  for (const sample of COMMAND_SAMPLES) {
    const args = sample.args(NAMES);
    const line = typed(args);
    const passed = { line, kind: "redis", args };
    expect({ line, ...readLine(line, true) }).toMatchObject(passed);
    expect({ line, ...readLine(`redis ${line}`, false) }).toMatchObject(passed);
    const read = readLine(line, false);
    if (read.kind === "action" || findCommand(line, PROMPT_COMMANDS) !== undefined) kept.add(line);
    else expect({ line, ...read }).toMatchObject(passed);
  }
  expect([...kept].sort()).toMatchInlineSnapshot(`
    [
      "cas a 7 8",
      "del a b",
      "delete a b",
      "get a",
      "incr a",
      "info",
      "mset a 7 b 8",
      "persist a",
      "ping sample",
      "put a 7",
      "quit",
      "set a 7",
      "status",
      "ttl a",
    ]
  `);
});

test.each([
  "del --prefx user:",
  "del -prefix user:",
  "del -n a",
  'del --prefix user:"a "',
  "del a --prefix b",
  "del a --consistency most",
  "set lock --if-absent",
  "set lock --if-absnt",
  "set -x k",
  "set -- k",
  "mset a 1 b --atomic",
  "cas k --delete --if-absent",
  "restore k 0 --abandon",
  "watch --key k",
  "2 del --prefix user:",
  "dell a",
  'del "a',
  "del \ud800",
])("the mistyped line %j does not reach Redis", (line) => {
  expect(meaningOf(line)).toBe("usage");
});

test.each<[string, string[]]>([
  ["set k -inf", ["set", "k", "-inf"]],
  ['set k "--x" nx', ["set", "k", "--x", "nx"]],
  ["lpush k --x", ["lpush", "k", "--x"]],
  ['set k a"b c"', ["set", "k", "ab c"]],
  ["set k 'a\\\\b' nx", ["set", "k", "a\\\\b", "nx"]],
  ["watch 'a\\\\b'", ["watch", "a\\\\b"]],
  ["subscribe a'b c'", ["subscribe", "ab c"]],
  ['set k {"a":1} nx', ["set", "k", '{"a":1}', "nx"]],
  ["rpush k -- --x 'a\\\\b'", ["rpush", "k", "--x", "a\\b"]],
  ["flushdb --yes", ["flushdb"]],
])("%j is sent as %j", (line, words) => {
  expect(meaningOf(line)).toEqual(words);
});

test("a transaction takes any command, but no option of Flotilla", () => {
  expect(meaningOf("use other", true)).toEqual(["use", "other"]);
  expect(meaningOf("set k --x", true)).toEqual(["set", "k", "--x"]);
  expect(meaningOf("delete --prefix user:", true)).toBe("usage");
  expect(meaningOf('delete --prefix user:"a "', true)).toBe("usage");
  expect(meaningOf("set k \ud800", true)).toBe("usage");
});

test("a JSON command keeps the backslashes between single quotes", () => {
  const document = String.raw`{"path":"C:\\new","quote":"\""}`;
  for (const prefix of ["", "redis "])
    expect(meaningOf(`${prefix}JSON.SET k $ '${document}'`)).toEqual(["JSON.SET", "k", "$", document]);
  expect(meaningOf("redis JSON.NUMINCRBY k $ -- -1")).toEqual(["JSON.NUMINCRBY", "k", "$", "-1"]);
});
