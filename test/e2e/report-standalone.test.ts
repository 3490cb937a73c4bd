import { expect, test } from "bun:test";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 1, flags: ["--report-standalone"] });

test("with --report-standalone, INFO reports that cluster mode is off", async () => {
  using client = await RespClient.connect(cluster().node("n1").port);
  expect(await client.call("INFO", "cluster")).toContain("cluster_enabled:0");
});
