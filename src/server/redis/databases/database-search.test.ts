import { expect, test } from "bun:test";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";

const start = serverPerTest();
const NOT_CREATED = "-ERR SELECT is not allowed in cluster mode: database 1 ";
const LOGIN = "ACL SETUSER app on nopass ~* +@all -select; AUTH app any; ";

test.each([{ preset: "cluster" }, { redirect: "moved" }] as const)(
  "with %j, no command creates a database that a tool for Redis Cluster would skip",
  async (options) => {
    const { port, handler } = await start({}, options);
    using client = await RespClient.connect(port);
    const run = async (text: string): Promise<string> =>
      (await client.pipeline(text.split("; ").map((command) => command.split(" ")))).at(-1)!;
    expect(await run("SET k v; COPY k k DB 1")).toStartWith("-ERR");
    expect(await run("SELECT 16")).toBe("-ERR DB index is out of range");
    const scripts = ["EVAL redis.call('select',1) 0", "EVAL redis.call('copy','k','k','db',1) 0"];
    for (const text of ["MOVE k 1", "SWAPDB 0 1", "MULTI; SELECT 1; EXEC", "MULTI; COPY k k DB 1; EXEC"])
      expect(await run(text)).toMatch(/^-/m);
    for (const text of scripts) expect(await run(text)).toStartWith("-");
    expect(await run("SELECT 1")).toStartWith(NOT_CREATED);
    const list = { kind: "listKeyspaces", consistency: "linearizable", forwarded: false } as const;
    expect((await handler.send(list, "keyspaces")).keyspaces.map(({ name }) => name)).not.toContain("1");
  },
);

test.each([
  ["cluster", "", NOT_CREATED],
  ["redis", LOGIN, "-NOPERM"],
] as const)(
  "with the preset %s, no write follows a refused SELECT into database 0",
  async (preset, login, error) => {
    const { port, handler } = await start({}, { preset });
    using client = await RespClient.connect(port);
    const lines = `${login}SET before v; SELECT 1; SET after v; GET before; PING; SELECT 0; GET before`;
    const replies = await client.pipeline(lines.split("; ").map((line) => line.split(" ")));
    const refused = expect.stringContaining("-ERR the latest SELECT");
    expect(replies.slice(-6, -2)).toEqual([expect.stringContaining(error), refused, refused, "+PONG"]);
    expect(replies.at(-1)).toEndWith("v");
    expect(await handler.keys()).toEqual(["before"]);
    await client.call("SELECT", "1");
    expect(await client.call("GET", "before")).toEqual(refused);
  },
);
