/** `newer-commands.slow.test.ts` compares the replies and events with those of Redis and Valkey. */
import { expect, test } from "bun:test";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";

const start = serverPerTest();
const commandsOf = (...lines: string[]): string[][] => lines.map((line) => line.split(" "));

test("conditions on values hold alone, in a pipeline and in a transaction across groups", async () => {
  using client = await RespClient.connect((await start({}, { shards: 2, groups: 2 })).port);
  const [a, b] = keyPerShard(2);
  const commands = commandsOf(
    `SET ${a} 1 IFEQ 0`,
    `SET ${a} 1 IFNE 0`,
    `SET ${b} 1`,
    `SET ${a} 2 IFNE 1 GET`,
    `SET ${a} 2 IFEQ 1 PXAT 4000000000000`,
    `PEXPIRETIME ${a}`,
    `DELEX ${a} IFEQ 1`,
    `DELEX ${a} IFNE 1`,
    `DELIFEQ ${b} 2`,
    `DELIFEQ ${b} 1`,
  );
  const expected = ["$-1", "+OK", "+OK", "$1\r\n1", "+OK", ":4000000000000", ":0", ":1", ":0", ":1"];
  expect(await Array.fromAsync(commands, (command) => client.call(...command))).toEqual(expected);
  expect(await client.pipeline(commands)).toEqual(expected);
  expect((await client.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1)).toBe(
    ["*10", ...expected].join("\r\n"),
  );
});
