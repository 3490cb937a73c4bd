import { expect, test } from "bun:test";
import { doctorReply } from "../../src/cli/commands/doctor.ts";
import { diagnose } from "../../src/health/health.ts";
import { eventually } from "../support/eventually.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

test.each(await releasedNodes())(
  "doctor checks nodes of $version, and an upgraded node becomes ready among them",
  async ({ commit, main }) => {
    using data = await unpackReleased(commit, "three");
    await using nodes = new ReleasedCluster(data.path, { hasSecret: true });
    await nodes.start(main);
    const client = await nodes.connect();
    const report = () =>
      eventually("all nodes are ready", async () => {
        const text = doctorReply(await client.status({ address: "127.0.0.1:17411" }), Date.now()).text({
          tables: false,
          colors: false,
        });
        if (!text.includes("nodes: ok\nredundancy: ok")) throw new Error(text);
        return text;
      });
    expect(await report()).toContain("versions: ok");
    await nodes.upgrade(0);
    expect(await report()).toMatch(/versions: warning\n.*waits for n2 .*n3/);
  },
);

test("doctor warns about upgraded nodes that have users but require no login", async () => {
  using data = await unpackReleased("1c71804", "killed");
  await using nodes = new ReleasedCluster(data.path, {
    basePort: 17431,
    hasSecret: true,
  });
  await nodes.start();
  const client = await nodes.connect();
  const access = async () =>
    diagnose(await client.status(), Date.now()).checks.find(({ name }) => name === "access")!;
  const findings = await eventually("all nodes are reported", async () => {
    // The user of that data may also change functions, which is a note about no particular node.
    const ofNodes = (await access()).findings.filter(({ node }) => node !== null);
    return ofNodes.length === 3 && ofNodes;
  });
  for (const finding of findings)
    expect(finding).toMatchObject({
      severity: "warning",
      cause: expect.stringContaining("the cluster has users"),
    });
  await client.deleteUser("shop");
  await eventually("the warning ends", async () => (await access()).health === "ok");
});
