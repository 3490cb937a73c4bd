import { expect, test } from "bun:test";
import { doctorReply } from "../../src/cli/commands/doctor.ts";
import { VERIFY_COMMAND } from "../../src/cli/commands/verify.ts";
import { diagnose } from "../../src/health/health.ts";
import { eventually } from "../support/eventually.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

test.each(await releasedNodes())(
  "doctor checks nodes of $version, and an upgraded node becomes ready among them",
  async ({ commit, main, featureLevel }) => {
    using data = await unpackReleased(commit, "three");
    await using nodes = new ReleasedCluster(data.path, { hasSecret: featureLevel > 1 });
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
    const before = await report();
    expect(before).toContain("versions: ok");
    expect(before.includes("n1: does not report its free space")).toBe(featureLevel < 3);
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

test("verify checks an upgraded node, and names those that are too old", async () => {
  const { commit, main } = (await releasedNodes()).findLast(({ featureLevel }) => featureLevel < 8)!;
  using data = await unpackReleased(commit, "three");
  await using nodes = new ReleasedCluster(data.path, { hasSecret: true });
  await nodes.start(main);
  await nodes.upgrade(0);
  const client = await nodes.connect();
  await eventually("all nodes respond", async () =>
    (await client.status({ address: "127.0.0.1:17412" })).nodes.every(({ status }) => status !== null),
  );
  const verify = VERIFY_COMMAND.plan([], {});
  const reply = await verify({ client, warn: () => {}, ask: undefined, readInput: undefined });
  expect(reply.text({ tables: false, colors: false })).toMatch(
    /^n1: intact\nn2: unchecked\n {2}its version \S+ is too old\n/,
  );
  expect(reply.ok).toBe(false);
});
