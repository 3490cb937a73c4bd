import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";

test("with --log-format json every line is an object, from the start to a failed restart", async () => {
  await withCluster(
    { nodes: 1, shards: 1, flags: ["--log-format", "json", "--log-level", "debug"] },
    async (cluster) => {
      const node = cluster.node("n1");
      await eventually("the node is ready", () => node.lines.some((line) => line.includes("ready: ")));
      await node.kill("SIGTERM");
      writeFileSync(join(node.dataDirectory, "identity.json"), "damaged");
      await expect(node.start()).rejects.toThrow("exit code 74");
      const lines = node.lines.filter((line) => !line.startsWith("--- ")).map((line) => JSON.parse(line));
      for (const line of lines) expect(line).toContainKeys(["time", "level", "msg"]);
      for (const expected of [
        { event: "serves", address: node.address },
        { event: "ready", id: "n1" },
        { msg: "stopping", why: "SIGTERM" },
        { level: "error", msg: expect.stringContaining("identity.json") },
      ]) {
        expect(lines).toContainEqual(expect.objectContaining(expected));
      }
    },
  );
});
