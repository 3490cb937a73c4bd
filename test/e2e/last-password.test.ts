import { expect, test } from "bun:test";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { initialLogin } from "../support/initial-password.ts";

test("without TLS, the last administrator must have a password", async () => {
  const cluster = await TestCluster.prepare({ nodes: 1, shards: 1, flags: ["--require-auth"] });
  try {
    const node = cluster.node("n1");
    await node.start();
    await eventually("n1 is ready", () => node.lines.some((line) => line.startsWith("ready")));
    await (await cluster.connect(initialLogin(node))).setUser("admin", ["on", ">old", "+@all"]);
    const admin = await cluster.connect({ user: "admin", password: "old" });
    await admin.setUser("second", ["on", "nopass", "+@all"]);
    for (const rule of ["nopass", "resetpass", "<old", "off"]) {
      await expect(admin.setUser("admin", [rule])).rejects.toThrow("last administrator");
    }
    await admin.setUser("admin", ["resetpass", ">new"]);
  } finally {
    await cluster.close();
  }
});
