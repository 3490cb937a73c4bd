/** What real nodes log at the default level. */
import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RespClient } from "../support/server/resp-client.ts";

const logged = (node: NodeProcess, pattern: RegExp): Promise<string> =>
  eventually(`${node.id} logs ${pattern}`, () => node.lines.find((line) => pattern.test(line)));

test("the nodes log a failover, and the last one logs that it has no majority", () =>
  withCluster({ shards: 1 }, async (cluster) => {
    const first = await cluster.busiestLeader();
    const survivors = cluster.others(first);
    const { term } = (await cluster.status()).shards.at(-1)!;
    await first.kill();
    const isLater = (line: string): boolean => Number(/ group=1 term=(\d+)/.exec(line)?.[1]) > term;
    const winner = await eventually("a node logs that it has won", () =>
      survivors.find(({ lines }) =>
        lines.some((line) => isLater(line) && line.includes("become the leader")),
      ),
    );
    const follower = survivors.find((node) => node !== winner)!;
    await logged(follower, new RegExp(` info this node follows .* group=1 term=\\d+ leader=${winner.id}$`));
    await follower.kill();
    await logged(winner, / info this node has stepped down .* reason="it has not heard from a majority"$/);
  }));

test("a node logs a long step with its duration, but without its keys", () =>
  withCluster({ nodes: 1, shards: 1 }, async (cluster) => {
    const node = cluster.node("n1");
    using client = await RespClient.connect(node.port);
    // The speed of the machine decides how many iterations make the step long.
    const loop = "for i = 1, tonumber(ARGV[1]) do end return 1";
    const isLong = (): boolean => node.lines.some((line) => line.includes("a long step has begun"));
    for (let count = 2 ** 24; !isLong(); count *= 2)
      expect(await client.call("EVAL", loop, "1", "secret", `${count}`)).toBe(":1");
    const sha = new Bun.CryptoHasher("sha1").update(loop).digest("hex");
    await logged(node, new RegExp(` warn a long step has begun.* step="script ${sha}"$`));
    const ended = await logged(
      node,
      new RegExp(` warn a long step has ended step="script ${sha}" durationMs=`),
    );
    expect(Number(ended.split("=").at(-1))).toBeGreaterThanOrEqual(2000);
    expect(node.lines.join()).not.toContain("secret");
  }));
