/** Collections that Redis would store in its compact encodings. */
import { expect, spyOn, test } from "bun:test";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { Cursor } from "../../data/tree/cursor.ts";

const start = serverPerTest();
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));
const stringsOf = (reply: string): string[] => reply.split("\r\n").filter((line) => !/^[*$]/.test(line));

test.each([
  ["SINTERCARD 2 a b", ":500"],
  [`SMISMEMBER a ${numbers(500).join(" ")}`, `*500${"\r\n:1".repeat(500)}`],
  [`HMGET h ${numbers(500).join(" ")}`, `*500${"\r\n$1\r\nv".repeat(500)}`],
  [`HDEL h ${numbers(500).reverse().join(" ")}`, ":500"],
  [`HSET new ${numbers(500).join(" v ")} v`, ":500"],
])("command %# with many lookups visits each element only a few times", async (command, reply) => {
  using client = await RespClient.connect((await start()).port);
  for (const key of ["a", "b"]) await client.call("SADD", key, ...numbers(500));
  await client.call("HSET", "h", ...numbers(500).flatMap((field) => [field, "v"]));
  using visits = spyOn(Cursor.prototype, "next");
  expect(await client.call(...command.split(" "))).toBe(reply);
  expect(visits.mock.calls.length).toBeLessThan(10 * 500);
});

test.each([
  ["HSET", "HSCAN", (name: string) => [name, "1"]],
  ["SADD", "SSCAN", (name: string) => [name]],
  ["ZADD", "ZSCAN", (name: string) => ["1", name]],
])("%s and %s: COUNT applies once a string is longer than 64 bytes", async (add, scan, wordsOf) => {
  using client = await RespClient.connect((await start()).port);
  const names = (length: number, count: number): string[] =>
    numbers(count).map((n) => n.padStart(length, "n"));
  const step = async (key: string, cursor: string) => {
    const [next, ...found] = stringsOf(await client.call(scan, key, cursor, "COUNT", "20"));
    return { next: next!, found: found.filter((string) => string !== "1") };
  };
  await client.call(add, "short", ...names(64, 72).flatMap(wordsOf));
  expect(await step("short", "0")).toEqual({ next: "0", found: expect.arrayContaining(names(64, 72)) });

  for (const grows of [false, true]) {
    await client.call(add, `long ${grows}`, ...names(65, 72).flatMap(wordsOf));
    let { next, found } = await step(`long ${grows}`, "0");
    expect(found).toHaveLength(20);
    // The cursor stays valid when the collection gets its large form.
    if (grows) await client.call(add, "long true", ...names(10, 600).flatMap(wordsOf));
    while (next !== "0") {
      const page = await step(`long ${grows}`, next);
      [next, found] = [page.next, [...found, ...page.found]];
    }
    expect(found.filter(({ length }) => length === 65).sort()).toEqual(names(65, 72).sort());
  }
});

test("a long value makes HSCAN honor COUNT, and leaves the order of the fields", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call(
    "HSET",
    "h",
    ...numbers(30).flatMap((field) => [field, field === "29" ? "v".repeat(65) : "v"]),
  );
  expect(stringsOf(await client.call("HSCAN", "h", "0", "COUNT", "5"))).toHaveLength(1 + 2 * 5);
  expect(stringsOf(await client.call("HKEYS", "h"))).toEqual(numbers(30));
});

test("ZSCAN with NOSCORES returns only members, and the other scans refuse the option", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ZADD", "z", "1", "a1", "2", "b1", "3", "a2");
  await client.call("HSET", "h", "a", "x");
  expect(await client.call("ZSCAN", "z", "0", "noscores", "MATCH", "a*")).toBe(
    "*2\r\n$1\r\n0\r\n*2\r\n$2\r\na1\r\n$2\r\na2",
  );
  expect(await client.call("HSCAN", "h", "0", "NOSCORES")).toBe("-ERR syntax error");
});

test("HSCAN with NOVALUES returns only fields, and the other scans refuse the option", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("HSET", "h", "a1", "x", "b1", "y", "a2", "z");
  await client.call("ZADD", "z", "1", "a");
  expect(await client.call("HSCAN", "h", "0", "novalues", "MATCH", "a*")).toBe(
    "*2\r\n$1\r\n0\r\n*2\r\n$2\r\na1\r\n$2\r\na2",
  );
  for (const command of ["ZSCAN z 0 NOVALUES", "SCAN 0 NOVALUES"])
    expect(await client.call(...command.split(" "))).toBe("-ERR NOVALUES option can only be used in HSCAN");
});
