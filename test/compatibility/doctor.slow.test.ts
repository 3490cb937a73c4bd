import { expect, test } from "bun:test";
import { diagnose } from "../../src/health/health.ts";
import { eventually } from "../support/eventually.ts";
import { storedCluster, unpackCluster } from "./stored-clusters.ts";

test("doctor warns about upgraded nodes that have users but require no login", async () => {
  await using nodes = await unpackCluster(storedCluster("killed of 0.2.0"));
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
