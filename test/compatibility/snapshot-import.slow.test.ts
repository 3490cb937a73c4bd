/** A node of the last release sends a snapshot whose tables today's node imports, and then opens them. */
import { describe, expect, test } from "bun:test";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { RELEASES } from "./earlier-release.ts";
import { releasedNodes } from "./released-nodes.ts";

const KEYS = 64;
const textOf = (n: number): string => `${n}`.padEnd(100_000, "v");

describe.each(await releasedNodes(RELEASES.slice(-1)))("$version", ({ main }) => {
  test("its snapshot is imported, and it can open the result", async () => {
    const cluster = await TestCluster.prepare({ nodes: 1, shards: 2, flags: ["--groups", "1"] });
    try {
      const sender = cluster.node("n1");
      await sender.start(main);
      const client = await cluster.connect();
      await eventually("the cluster takes writes", () => client.setAutoSplit(false).then(() => true));
      for (let n = 0; n < KEYS; n++) await client.put(`k${n}`, textOf(n));
      // A new member of a group with several shards always starts from a snapshot.
      const receiver = cluster.joiner("n2");
      await receiver.start();
      await eventually("the receiver has the data", () =>
        receiver.lines.some((line) => line.includes("installed a snapshot group=1 ")),
      );
      expect(receiver.lines.join("\n")).toMatch(/imported tables .*tables=2 /);
      await receiver.kill("SIGTERM");
      await receiver.start(main);
      await sender.kill();
      using reader = await RespClient.connect(receiver.port);
      await reader.call("READONLY");
      for (let n = 0; n < KEYS; n++) expect(await reader.call("GET", `k${n}`)).toContain(textOf(n));
    } finally {
      await cluster.close();
    }
  });
});
