/** Libraries before 0.3.0 meet collections, and today's scans with types meet the nodes of those versions. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import type { connect } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

const startServer = serverPerTest();
const keyOf = ({ key }: { readonly key: Uint8Array }): string => fromUtf8(key);

const sources = await releasedNodes(RELEASES.filter(({ featureLevel }) => featureLevel < 3));

describe.each(sources)("$version", ({ commit, root, main, featureLevel }) => {
  test("its library skips a long run of collections, and cannot read one", async () => {
    const { port } = await startServer();
    using redis = await RespClient.connect(port);
    const writes = Array.from({ length: 11_000 }, (_, i) => ["SADD", `b${i}`, "m"]);
    await redis.pipeline([["MSET", "a", "1", "c", "2"], ...writes]);
    const library: { connect: typeof connect } = await import(join(root, "src/client/client.ts"));
    using client = await library.connect({ addresses: [`127.0.0.1:${port}`] });
    for (const snapshot of [false, true])
      expect(await Array.fromAsync(client.scan({ snapshot }), keyOf)).toEqual(["a", "c"]);
    const refusal = { code: "INTERNAL", message: expect.stringContaining("another type of value") };
    await expect(client.get("b0")).rejects.toMatchObject(refusal);
    await expect(client.increment("b0")).rejects.toMatchObject(refusal);
    expect([await client.delete("b0"), await client.put("b1", "v")]).toEqual([true, true]);
    expect(await client.getText("b1")).toBe("v");
  });

  test("its nodes never receive a scan with types", async () => {
    using data = await unpackReleased(commit, "three");
    await using nodes = new ReleasedCluster(data.path, { hasSecret: featureLevel > 1 });
    await nodes.start(main);
    const client = await nodes.connect();
    // The leaders of a cluster that has just started may still change, and these versions then fail a write.
    const reply = await eventually("the key is set", () => client.command<string>(["SET", "typed", "v"]));
    expect(reply).toBe("OK");
    await nodes.upgrade(0);
    const keys = await Array.fromAsync(client.scan({ withTypes: true }), keyOf);
    expect(keys).toContain("typed");
    using redis = await RespClient.connect(nodes.portOf(0));
    expect(await redis.call("DBSIZE")).toBe(`:${keys.length}`);
    expect(await redis.call("MEMORY", "USAGE", "typed")).toBe(":6");
  });
});
