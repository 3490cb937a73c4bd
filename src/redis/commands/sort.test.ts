import { expect, test } from "bun:test";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";

const start = serverPerTest();
const SHARDS = 4;
const [A, B] = keyPerShard(SHARDS) as [string, string];
const ONE = "*1\r\n$1\r\n1";

test("with several groups, a pattern may name keys of another group", async () => {
  const node = await start({}, { shards: SHARDS, groups: SHARDS });
  using client = await RespClient.connect(node.port);
  await client.pipeline([
    ["RPUSH", A, B],
    ["SET", B, "1"],
  ]);
  expect(await client.call("SORT_RO", A, "BY", "*", "GET", "*")).toBe(ONE);
  expect(await client.call("SORT", A, "GET", "*", "ALPHA", "STORE", `{${A}}to`)).toBe(":1");
  expect(await client.call("LRANGE", `{${A}}to`, "0", "-1")).toBe(ONE);
});

test("patterns need permission to read all keys, and the last destination to write", async () => {
  const { port } = await start();
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  await admin.call("RPUSH", "own:list", "1");
  await admin.call("ACL", "SETUSER", "limited", "on", ">password", "~own:*", "~store", "+@all");
  await client.call("AUTH", "limited", "password");
  const call = (command: string): Promise<string> => client.call(...command.split(" "));
  expect(await call("SORT own:list BY nosort")).toBe(ONE);
  expect(await call("SORT own:list BY own:*")).toStartWith("-ERR BY option of SORT denied");
  expect(await call("SORT_RO own:list GET own:*")).toStartWith("-ERR GET option of SORT denied");
  for (const command of [
    "SORT own:list STORE own:to STORE other",
    "SORT own:list BY store STORE other",
    "GEORADIUS own:places 0 0 1 m STORE own:to STORE other",
    "GEORADIUS own:places 0 0 1 m STOREDIST store STORE other",
  ])
    expect(await call(command), command).toStartWith("-NOPERM");
  await admin.call("ACL", "SETUSER", "limited", "%R~*");
  expect(await call("SORT own:list BY w:* GET #")).toBe(ONE);
});

test("a repeated element cannot multiply a long weight beyond the limit", async () => {
  using client = await RespClient.connect((await start({ heldBytesMax: 4 * 1024 * 1024 })).port);
  await client.call("SET", "weight:a", "w".repeat(64 * 1024));
  await client.call("RPUSH", "list", ...new Array<string>(256).fill("a"));
  const sort = ["SORT", "list", "BY", "weight:*", "ALPHA", "LIMIT", "0", "1"];
  expect(await client.call(...sort)).toStartWith("-ERR a command may hold at most");
  await client.call("LTRIM", "list", "0", "9");
  expect(await client.call(...sort)).toBe("*1\r\n$1\r\na");
});
