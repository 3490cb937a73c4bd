import { afterAll, describe, expect, test } from "bun:test";
import { testSeed } from "../../../../test/support/seed.ts";
import { REDIS_7, type RedisServer, startRedisServer } from "../../../../test/support/server/redis-server.ts";
import { RespClient, type Word } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { seededRandom } from "../../../lib/prng.ts";

const start = serverPerTest();

describe.skipIf(REDIS_7 === null)("HyperLogLogs are those of Redis", () => {
  let redis: RedisServer | undefined;
  afterAll(() => redis?.stop());

  async function compare(commands: readonly (readonly Word[])[]): Promise<void> {
    redis ??= await startRedisServer(REDIS_7!);
    using theirs = await RespClient.connect(redis.port);
    using ours = await RespClient.connect((await start()).port);
    await theirs.call("FLUSHALL");
    const [expected, found] = await Promise.all([theirs.pipeline(commands), ours.pipeline(commands)]);
    for (const [i, reply] of found.entries())
      expect(reply, `command ${i}: ${commands[i]![0]}`).toBe(expected[i]!);
  }

  test("in bytes and estimates, from sparse to dense", async () => {
    const random = seededRandom(testSeed("HyperLogLog bytes"));
    const elements = (count: number): string[] =>
      Array.from({ length: count }, () => "x".repeat(random.below(20)) + random.below(1e9));
    const commands: Word[][] = [
      ["PFADD", "a"],
      ["PEXPIREAT", "a", "4000000000000"],
    ];
    for (let round = 0; round < 200; round++) {
      const key = random.below(4) === 0 ? "b" : "a";
      commands.push(["PFADD", key, ...elements(round > 195 ? 20_000 : 1 + random.below(40))], ["GET", key]);
      // With several keys, Redis caches no cardinality either.
      commands.push(["PFCOUNT", key, "none"]);
      if (round % 10 === 0) commands.push(["DEL", "d"], ["PFMERGE", "d", "a", "b"], ["GET", "d"]);
      if (round % 15 === 0) commands.push(["PFMERGE", "c", "b"], ["GET", "c"]);
    }
    await compare([...commands, ["PEXPIRETIME", "a"], ["PFCOUNT", "a"]]);
  });

  test("if they are handmade or corrupt", async () => {
    const stale = "\0\0\0\0\0\0\0\0\0\0\x80";
    const values = [
      "HYLL",
      `HYLX\x01${stale}\x7f\xff`,
      `HYLL\x02${stale}\x7f\xff`,
      `HYLL\0${stale}\x7f\xff`,
      `HYLL\x01${stale}`,
      `HYLL\x01${stale}\x7f\xfe`,
      `HYLL\x01${stale}\x7f\xffhello`,
      "HYLL\x01\0\0\0\x2a\0\0\0\0\0\0\0\x7f\xff",
      `HYLL\0${stale}${"\xff".repeat(12_288)}`,
      `HYLL\0${stale}${"\x73\x8a\xa2".repeat(4096)}`,
    ];
    await compare(
      values.flatMap((value) => [
        ["SET", "a", Buffer.from(value, "latin1")],
        ["PFCOUNT", "a", "none"],
        ["PFMERGE", "b", "a"],
        ["GETDEL", "b"],
        ["PFCOUNT", "a"],
        ["PFADD", "a", "element"],
        ["PFCOUNT", "a"],
      ]),
    );
  });
});

test("PFADD and PFMERGE report one event for each change", async () => {
  const { port } = await start();
  using subscriber = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  await subscriber.call("SUBSCRIBE", "__keyspace@0__:a");
  for (const command of ["PFADD a 1", "PFADD a 2 3 4", "PFADD a 2", "PFMERGE a", "DEL a"]) {
    await client.call(...command.split(" "));
  }
  for (const event of ["pfadd", "pfadd", "pfadd", "del"])
    expect(await subscriber.next()).toEndWith(`\n${event}`);
});
