import { expect, test } from "bun:test";
import { logLine } from "./log-line.ts";

test("a JSON line keeps numbers and structure, and has errors, bytes and big integers as text", () => {
  const error = new Error("cannot sync", { cause: new Error("EIO") });
  const fields = {
    error,
    key: Buffer.from("ab"),
    sync: { p99: 12, total: 2n ** 63n },
    nodes: ["n1"],
    none: undefined,
  };
  expect(JSON.parse(logLine("json", "warn", "slow", fields))).toEqual({
    time: expect.stringMatching(/^\d{4}-.+Z$/),
    level: "warn",
    msg: "slow",
    error: "cannot sync: EIO",
    key: "0x6162",
    sync: { p99: 12, total: "9223372036854775808" },
    nodes: ["n1"],
  });
});

test("fields cannot replace the level or the message", () => {
  expect(JSON.parse(logLine("json", "info", "compacted", { level: 3, msg: "other" }))).toMatchObject({
    level: "info",
    msg: "compacted",
    "fields.level": 3,
    "fields.msg": "other",
  });
});

test("control characters neither break the line nor reach a terminal", () => {
  const user = 'a"\n\u001b[2J\u009b\u2028\u202e';
  const line = logLine("json", "warn", user, { user });
  expect(line).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(line)).toMatchObject({ msg: user, user });
});
