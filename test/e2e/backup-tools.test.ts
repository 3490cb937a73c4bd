/** Tools that back up Redis fail, and learn what to use instead. No reply makes them think they succeeded. */
import { expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 1 });
const connect = (): Promise<RespClient> => RespClient.connect(cluster().node("n1").port);
const redisCli = Bun.which("redis-cli");

test.each(["SAVE", "BGSAVE", "BGSAVE SCHEDULE", "BGREWRITEAOF", "SYNC", "PSYNC ? -1", "REPLCONF capa eof"])(
  "the error of %s names the commands that copy the data",
  async (command) => {
    using client = await connect();
    const words = command.split(" ");
    const reply = await client.call(...words);
    expect(reply).toStartWith(`-ERR ${words[0]} is not supported: `);
    expect(reply).toContain("flotilla backup");
    expect(reply).toContain("flotilla export");
  },
);

test("nothing that a backup script polls reports a save", async () => {
  using client = await connect();
  const info = async (): Promise<Record<string, string>> => {
    const lines = (await client.call("INFO", "persistence")).matchAll(/^(\w+):(.*)\r$/gm);
    return Object.fromEntries(Array.from(lines, ([, name, value]) => [name!, value!]));
  };
  const changes = async (): Promise<number> => Number((await info()).rdb_changes_since_last_save);
  const before = await changes();
  await client.pipeline([["SET", "k", "v"], ["BGSAVE"], ["BGREWRITEAOF"]]);
  expect(await client.call("LASTSAVE")).toBe(":0");
  expect(await info()).toMatchObject({
    rdb_last_save_time: "0",
    rdb_last_bgsave_status: "err",
    aof_last_bgrewrite_status: "err",
    aof_last_write_status: "ok",
  });
  await eventually(
    "the write counts as a change since the last save",
    async () => (await changes()) > before,
  );
});

test.skipIf(redisCli === null).each(["--rdb", "--functions-rdb"])(
  "redis-cli %s fails, and shows what to use instead",
  async (flag) => {
    const { exitCode, stdout, stderr } = await Bun.$`${redisCli} -p ${cluster().node("n1").port} ${flag} -`
      .nothrow()
      .quiet();
    expect([exitCode, stdout.length]).toEqual([1, 0]);
    expect(stderr.toString()).toContain("flotilla export");
  },
);

test("a user without @dangerous may not ask for a snapshot", async () => {
  using client = await connect();
  await client.call("ACL", "SETUSER", "app", "on", "nopass", "+@all", "-@dangerous");
  for (const words of [["SYNC"], ["PSYNC", "?", "-1"], ["REPLCONF"]])
    expect(await client.call("ACL", "DRYRUN", "app", ...words)).toContain("no permissions");
});
