import { expect, test } from "bun:test";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";

const start = serverPerTest();
const bulksOf = (reply: string): string[] => reply.split("\r\n").filter((line) => !/^[*$]/.test(line));
/** Scores and members whose orders agree. */
const entries = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => [`${i}`, `m${1000 + i}`]).flat();

test("ZSCAN returns a small set at once and in order", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ZADD", "z", ...entries(128));
  const ordered = bulksOf(await client.call("ZRANGE", "z", "0", "-1", "WITHSCORES"));
  expect(bulksOf(await client.call("ZSCAN", "z", "0", "COUNT", "1"))).toEqual(["0", ...ordered]);
});

test("ZSCAN returns each member once while scores change", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ZADD", "z", ...entries(500));
  const members: string[] = [];
  let cursor = "0";
  do {
    const [next, ...found] = bulksOf(await client.call("ZSCAN", "z", cursor, "COUNT", "40"));
    expect(found.length).toBeLessThanOrEqual(80);
    members.push(...found.filter((_, i) => i % 2 === 0));
    await client.call("ZINCRBY", "z", "1000", found[0]!);
    cursor = next!;
  } while (cursor !== "0");
  expect(members.sort()).toEqual(entries(500).filter((_, i) => i % 2 === 1));
});

test("a range of members works with different scores that agree with their order", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ZADD", "z", ...entries(300));
  expect(bulksOf(await client.call("ZRANGEBYLEX", "z", "(m1200", "[m1202"))).toEqual(["m1201", "m1202"]);
});

test("ZRANDMEMBER repeats members only for a negative count, which has a limit", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ZADD", "z", ...entries(20));
  expect(new Set(bulksOf(await client.call("ZRANDMEMBER", "z", "15"))).size).toBe(15);
  expect(bulksOf(await client.call("ZRANDMEMBER", "z", "-50", "WITHSCORES"))).toHaveLength(100);
  expect(await client.call("ZRANDMEMBER", "z", "-10000000000")).toStartWith("-ERR value is out of range");
});
