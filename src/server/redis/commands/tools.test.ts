/**
 * Compares replies with a real redis-server, and runs Redis' own tools against ours. A missing tool is
 * logged.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { REDIS_CASES } from "../../../../test/support/server/redis-cases.ts";
import { REDIS_7, type RedisServer, startRedisServer } from "../../../../test/support/server/redis-server.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";

const found = Object.fromEntries(["redis-cli", "redis-benchmark"].map((tool) => [tool, Bun.which(tool)]));
for (const [tool, path] of Object.entries(found)) {
  if (path === null) console.log(`${tool} is not on PATH: its tests are skipped`);
}

const start = serverPerTest();

describe.skipIf(REDIS_7 === null)("redis-server", () => {
  let redis: RedisServer | undefined;
  afterAll(() => redis?.stop());

  test("has the replies of `REDIS_CASES`", async () => {
    redis = await startRedisServer(REDIS_7!);
    const client = await RawClient.connect(redis.port);
    for (const [command, reply] of REDIS_CASES) {
      client.write(`${command}\r\n`);
      // Redis returns KEYS in any order.
      if (command.startsWith("keys [")) {
        const keys = await client.expect(reply);
        expect(keys.split("\r\n").sort()).toEqual(reply.split("\r\n").sort());
      } else {
        expect([command, await client.expect(reply)]).toEqual([command, reply]);
      }
    }
    client.close();
  });
});

describe.skipIf(!found["redis-cli"])("redis-cli", () => {
  const run = async (port: number, args: string[], input = ""): Promise<string> => {
    const cli = Bun.spawn([found["redis-cli"]!, "-p", String(port), ...args], { stdin: Buffer.from(input) });
    return await new Response(cli.stdout).text();
  };

  test("runs single commands, RESP3, and commands from its standard input", async () => {
    const { port } = await start();
    expect(await run(port, ["SET", "k", "a b"])).toBe("OK\n");
    expect(await run(port, ["-3", "GET", "k"])).toBe("a b\n");
    expect(await run(port, [], "GET k\nINCR n\nGET none\nSCANPREFIX k\n")).toBe("a b\n1\n\nk\na b\n");
    expect(await run(port, ["--scan", "--pattern", "*"])).toBe("k\nn\n");
  });
});

describe.skipIf(!found["redis-benchmark"])("redis-benchmark", () => {
  test("runs its tests, with and without pipelining", async () => {
    const { port, handler } = await start();
    for (const pipeline of ["1", "16"]) {
      const args = [
        "-p",
        String(port),
        "-t",
        "ping,set,get,incr,mset",
        "-n",
        "2000",
        "-c",
        "20",
        "-P",
        pipeline,
        "-q",
      ];
      const benchmark = Bun.spawn([found["redis-benchmark"]!, ...args], { stdout: "pipe", stderr: "pipe" });
      const [output, errors] = await Promise.all([
        new Response(benchmark.stdout).text(),
        new Response(benchmark.stderr).text(),
      ]);
      expect([await benchmark.exited, errors]).toEqual([0, ""]);
      for (const name of ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET"]) {
        expect(output).toMatch(new RegExp(`${name}.*requests per second`));
      }
    }
    expect((await handler.keys()).length).toBeGreaterThan(0);
  });
});

describe("Bun's RedisClient", () => {
  test("connects with HELLO 3 and runs commands", async () => {
    const { port, server } = await start();
    const client = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
    try {
      expect(await client.set("k", "v")).toBe("OK");
      expect(await client.get("k")).toBe("v");
      expect(await client.get("none")).toBeNull();
      expect(await client.incr("n")).toBe(1);
      expect(await client.exists("k")).toBe(true);
      expect(await client.send("MGET", ["k", "n", "none"])).toEqual(["v", "1", null]);
      expect(
        await Promise.all(Array.from({ length: 100 }, (_, i) => client.set(`p${i}`, String(i)))),
      ).toHaveLength(100);
      expect(await client.del("k")).toBe(1);
      await expect(client.send("NOPE", [])).rejects.toThrow("unknown command");
    } finally {
      client.close();
    }
    await waitFor(() => server.connections === 0);
  });
});
