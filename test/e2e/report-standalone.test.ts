import { expect, test } from "bun:test";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 1, flags: ["--report-standalone"] });

test("with --report-standalone, INFO reports that cluster mode is off", async () => {
  using client = await RespClient.connect(cluster().node("n1").port);
  expect(await client.call("INFO", "cluster")).toContain("cluster_enabled:0");
});

test("with --report-standalone, CLUSTER is refused as by a standalone Redis", async () => {
  using client = await RespClient.connect(cluster().node("n1").port);
  for (const words of ["NODES", "SLOTS", "SHARDS", "INFO", "KEYSLOT a", "COUNTKEYSINSLOT 1", "MEET a 1"])
    expect(await client.call("CLUSTER", ...words.split(" "))).toBe(
      "-ERR This instance has cluster support disabled",
    );
});
