/** A node of version 0.3.0 does not know the request for its activity, so it must not get one. */
import { expect, test } from "bun:test";
import type { ClusterHistory } from "../../src/health/request-history.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { HttpClient } from "../support/http-client.ts";
import { RELEASES } from "./earlier-release.ts";
import { releasedNodes } from "./released-nodes.ts";

test.each(await releasedNodes([RELEASES[2]]))(
  "$version: the history and the busiest keys name the old node as missing",
  async ({ main }) => {
    const cluster = await TestCluster.prepare({ shards: 1, http: true });
    try {
      await Promise.all(cluster.nodes.map((node) => node.start(node.id === "n3" ? main : undefined)));
      await cluster.untilServing();
      expect((await (await HttpClient.connect(cluster.node("n2"))).command(["GET", "a"])).status).toBe(200);
      const http = await HttpClient.connect(cluster.node("n1"));
      const history = async () => (await http.send("GET /v1/history")).json as unknown as ClusterHistory;
      await eventually("the history has a step", async () => (await history()).steps.length > 0);
      const missing = [{ node: "n3", error: expect.stringContaining("which is too old") }];
      const { steps, ...rest } = await history();
      expect(rest).toMatchObject({ missing });
      expect(steps.filter(({ isPartial }) => !isPartial)).toEqual([]);
      expect((await http.send("GET /v1/busiest")).json).toMatchObject({ missing, keys: [{ key: "a" }] });
    } finally {
      await cluster.close();
    }
  },
);
