/** The commands and options of the feature `redis8`, in a cluster that is upgraded from version 0.4.0. */
import { expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { TYPES_PORT } from "./released-collections.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

const commandsOf = (...lines: string[]): string[][] => lines.map((line) => line.split(" "));
const NEWER = commandsOf(
  "MSETEX 1 {k}a 1 EX 100",
  "INCREX {k}a",
  "BITOP ONE {k}b {k}a",
  "HSETEX {k}h NX FIELDS 1 f v",
  "ZUNIONSTORE {k}u 1 {k}z AGGREGATE COUNT",
  "GEOSEARCHSTORE {k}u {k}z BYPOLYGON 3 0 0 0 1 1 0",
  "XADD {k}s ACKED * f v",
  "XTRIM {k}s MAXLEN 5 DELREF",
  "XNACK {k}s g FAIL IDS 1 1",
  "XACKDEL {k}s g IDS 1 1",
  "XDELEX {k}s IDS 1 1",
);
/** Their keys and values only look like the new options. */
const OLDER = commandsOf(
  "BITOP OR {k}ONE {k}ONE",
  "HSETEX {k}o FIELDS 1 NX XX",
  "ZUNION 1 COUNT",
  "GEOSEARCH {k}z FROMMEMBER BYPOLYGON BYRADIUS 1 m",
  "XADD {k}s * ACKED DELREF",
);

test.each(await releasedNodes([RELEASES[3]]))(
  "$version: an older leader refuses the new commands, and MULTI does until every node is upgraded",
  async ({ commit, main }) => {
    using data = await unpackReleased(commit, "types");
    await using nodes = new ReleasedCluster(data.path, { basePort: TYPES_PORT });
    await nodes.start(main);
    await nodes.upgrade(0);
    const client = await nodes.connect();
    for (const shard of (await client.topology()).groups!)
      await eventually(`n2 leads shard ${shard}`, () =>
        client.transferLeader("n2", { shard }).then(() => true),
      );
    using redis = await RespClient.connect(nodes.portOf(0));
    expect(await redis.call("XGROUP", "CREATE", "{k}s", "g", "0", "MKSTREAM")).toBe("+OK");
    for (const command of NEWER) {
      const replies = await redis.pipeline([command, command, ["MULTI"], command, ["EXEC"]]);
      expect(replies, `${command}`).toEqual(
        [/^-ERR/, /^-ERR/, /OK/, /^-ERR/, /^-EXECABORT/].map(expect.stringMatching),
      );
    }
    expect(await redis.call("EXISTS", "{k}a", "{k}b", "{k}h")).toBe(":0");
    expect((await redis.pipeline([["MULTI"], ...OLDER, ["EXEC"]])).join("\n")).not.toMatch(/^-/m);

    await nodes.upgrade(1);
    await nodes.upgrade(2);
    await eventually("the transaction runs", async () => {
      const replies = await redis.pipeline([["MULTI"], ...NEWER, ["EXEC"]]);
      return !/^-/m.test(replies.join("\n"));
    });
  },
);
