/**
 * The code of earlier releases together with today's: their nodes, client library, engine and Redis replies.
 */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { THIS_PROGRAM } from "../../protocol/features.ts";
import { open } from "../../src/storage/open.ts";
import { Project } from "../package/runtimes.ts";
import { eventually } from "../support/eventually.ts";
import { IS_NIGHTLY } from "../support/rounds.ts";
import { endOfReply } from "../support/server/random/replies.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { checkClusterData, engineEntries, unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";
import { runProgram } from "./run-program.ts";

const SUCCESS = { code: 0, errors: "" };
/** One for each release. */
const CLIENT_PROGRAMS = ["client.ts", ...RELEASES.slice(1).map(({ version }) => `client-${version}.ts`)];

const startServer = serverPerTest();

/** Commands that 0.1.0 refused, and that work today. */
const ADDED = new Set(["select 1", "config set save x"]);
/** The announced version and modules, and a function that scripts lacked. */
const EXTENDED = /^lolwut|^module list$|os\.clock/;

/** Replies in which 0.2.0 formatted numbers unlike Redis 7.2. */
const CORRECTED = new Map([
  ["$19\r\n3.10000000000000001\r\n", "$3\r\n3.1\r\n"],
  ["$18\r\n3.1400000000000001\r\n", "$4\r\n3.14\r\n"],
]);

/** Of an error, only the code is a promise. */
function withoutErrorText(reply: string): string {
  return reply.startsWith("-") ? reply.split(" ")[0]! : reply;
}

const RELEASED = await releasedNodes();

describe.each(RELEASED)("$version", ({ commit, root, main, redisCasesFile, featureLevel }) => {
  test("it opens an embedded store that today's code has changed", async () => {
    using data = await unpackReleased(commit, "engine");
    const directory = data.path;
    const store = await open(directory);
    await store.put(Buffer.from("z"), Buffer.from("new"));
    await store.compact();
    await store.close();
    const earlier: { open: typeof open } = await import(join(root, "src/storage/open.ts"));
    const again = await earlier.open(directory);
    const entries = [...again.scanSync()].map(([key, value]) => [
      String(Buffer.from(key)),
      String(Buffer.from(value)),
    ]);
    expect(entries).toEqual([...engineEntries(), ["z", "new"]]);
    await again.close();
  });

  test.each(["REDIS_CASES", "OWN_CASES"] as const)(
    "today's server has its Redis replies: %s",
    async (list) => {
      const released: typeof import("../support/server/redis-cases.ts") = await import(
        join(root, redisCasesFile)
      );
      expect(released[list].length).toBeGreaterThan(30);
      using client = await RespClient.connect((await startServer()).port);
      // The cases expect an empty slow log, but on a busy machine SLOWLOG RESET itself may be slow.
      await client.call("CONFIG", "SET", "slowlog-log-slower-than", "-1");
      for (const [command, reply] of released[list]) {
        if ((featureLevel === 1 && ADDED.has(command)) || EXTENDED.test(command)) continue;
        client.raw.write(`${command}\r\n`);
        // A command such as SUBSCRIBE has several replies.
        const expected = Buffer.from(reply);
        let found = "";
        for (let at = 0; at < expected.length; at = endOfReply(expected, at)!) {
          found += `${Buffer.from(await client.next(), "latin1")}\r\n`;
        }
        expect([command, withoutErrorText(found)]).toEqual([
          command,
          withoutErrorText(CORRECTED.get(reply) ?? reply),
        ]);
      }
    },
  );

  test("a cluster is upgraded node by node while clients use it, and downgraded until all nodes are new", async () => {
    using data = await unpackReleased(commit, "three");
    await using nodes = new ReleasedCluster(data.path, { hasSecret: featureLevel > 1 });
    // In a mixed cluster, only the nightly run tries all programs with every release.
    const inMixedCluster = IS_NIGHTLY || featureLevel === RELEASES.length ? featureLevel : 1;
    const runClient = async (library: string, prefix: string, count: number = featureLevel) => {
      const programs = CLIENT_PROGRAMS.slice(0, count);
      expect(await runProgram(library, programs, ["127.0.0.1:17411", prefix], nodes.ports)).toEqual(SUCCESS);
    };
    await nodes.start(main);
    using project = new Project();
    await runClient(project.packageDirectory, "before-");
    const client = await nodes.connect();
    await nodes.upgrade(0);
    await runClient(root, "mixed-", inMixedCluster);
    await nodes.upgrade(1);
    await runClient(project.packageDirectory, "new-", inMixedCluster);
    await client.put("mixed", "yes");

    await nodes.stop();
    await nodes.start(main);
    await checkClusterData(client);
    expect(await client.getText("mixed")).toBe("yes");
    expect(await client.getText("mixed-user")).toBe("Ada Lovelace");

    for (const node of [2, 0, 1]) await nodes.upgrade(node);
    await runClient(root, "after-");
    await checkClusterData(client);

    await eventually(
      "the feature level rises",
      async () => (await client.status()).featureLevel === THIS_PROGRAM.featureLevel,
    );
    await nodes.stop();
    await expect(nodes.start(main)).rejects.toThrow(
      /(it has format|its cluster uses feature level) .*nothing was changed/,
    );
    await nodes.stop();
    await nodes.start();
    await checkClusterData(client);
    expect(await client.getText("after-user")).toBe("Ada Lovelace");
    // The groups are unchanged: one for each shard before 0.3.0, and one for all since.
    const { shards, groups } = await client.topology();
    expect(shards.length).toBeGreaterThan(1);
    expect(groups).toEqual(featureLevel < 3 ? undefined : [0]);
  });
});
