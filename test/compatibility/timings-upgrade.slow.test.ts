/** The default election timeout has changed since 0.6.0. The other upgrades set it, and so cannot notice. */
import { describe, expect, test } from "bun:test";
import { TestCluster } from "../support/cluster.ts";
import { RELEASES } from "./earlier-release.ts";
import { releasedNodes } from "./released-nodes.ts";

const RELEASED = await releasedNodes(RELEASES.filter(({ version }) => version === "0.6.0"));

describe.each(RELEASED)("$version", ({ main }) => {
  test.each([
    { name: "the defaults", flags: [], electionMs: 1000 },
    { name: "leases", flags: ["--lease-drift-percent", "10"], electionMs: 500 },
    { name: "a short request timeout", flags: ["--request-timeout-ms", "3000"], electionMs: 500 },
  ])("is upgraded node by node with $name", async ({ flags, electionMs }) => {
    const cluster = await TestCluster.prepare({ shards: "default", flags });
    await using _ = { [Symbol.asyncDispose]: () => cluster.close() };
    await Promise.all(cluster.nodes.map((node) => node.start(main)));
    await cluster.untilServing();
    const client = await cluster.connect();
    for (const [step, node] of cluster.nodes.entries()) {
      await node.kill("SIGTERM");
      // While the second node is down, this write needs one node of each version.
      expect(await client.increment("counter")).toBe(BigInt(step + 1));
      await node.start();
      await cluster.untilCaughtUp(node);
      expect(node.lines.join("\n")).toMatch(
        new RegExp(`timeouts in effect.* electionTimeoutMs=${electionMs} `),
      );
    }
  });
});
