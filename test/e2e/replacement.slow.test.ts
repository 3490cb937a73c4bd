/** An operator replaces, adds and removes nodes as the manual says, and the cluster keeps its one group. */
import { expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../../src/client/client.ts";
import { AUDIT_FILE } from "../../src/cluster/access/audit-log.ts";
import { systemVotersOf } from "../../src/health/system-group.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { NodeProcess } from "../support/node-process.ts";
import { commandOf } from "../support/programs.ts";

const POLL_MS = 750;

function operatorOf(cluster: TestCluster) {
  const run = (...args: string[]) => cli([cluster.node("n1").address], ...args);
  const shows = (command: string, text: string) =>
    eventually(`${command} shows "${text}"`, async () => (await run(command)).output.includes(text), {
      intervalMs: POLL_MS,
    });
  return { run, shows };
}

test("a node joins in place of another one, and is told that it lacks the secret", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-secret-"));
  const secret = ["--cluster-secret-file", join(directory, "secret")];
  writeFileSync(secret[1]!, "s".repeat(32));
  await withCluster(
    { shards: "default", groups: "auto", flags: [...secret, "--allow-plain"] },
    async (cluster) => {
      const { run, shows } = operatorOf(cluster);
      await run("put", "k", "v");
      await expect(cluster.joiner("n9", "--replaces", "n7").start()).rejects.toThrow(
        "there is no node n7 to replace",
      );

      const n4 = cluster.joiner("n4", "--replaces", "n3");
      await n4.start();
      await shows("status", "n4: replaces n3; to complete that, run: flotilla replace n3 n4");
      await shows("doctor", "n4: replaces n3, which is still a member");
      await shows("doctor", "n4: has neither the cluster's secret");
      expect(n4.lines.join("\n")).toMatch(
        /n4 has neither .* users cannot be created.*the two count as one node/s,
      );
      await expect(cluster.joiner("n5", "--replaces", "n3").start()).rejects.toThrow(
        "n4 has joined to replace n3",
      );

      const replaced = await run("replace", "n3", "n4", "--wait");
      expect(replaced).toMatchObject({ code: 0, output: "removed n3; its shards have moved to n4\n" });
      expect(replaced.errors).toContain("the address of n3");
      expect(replaced.errors).not.toContain("warning");

      await n4.kill();
      await shows("doctor", "join a new node with --replaces n4");
      await cluster.withFlags("n4", ...secret, "--no-allow-plain").start();
      await shows("doctor", "ok: 0 problems, 3 of 3 nodes");
      await shows("status", "groups: 1,");
      expect((await run("get", "k")).output).toBe('"v"\n');
    },
  ).finally(() => rmSync(directory, { recursive: true }));
});

test("a replacement of a dead node at its address survives slips, and can be cancelled", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const { run, shows } = operatorOf(cluster);
    const [n1, n3] = [cluster.node("n1"), cluster.node("n3")];
    await n3.kill();
    const flags = ["--data", `${n3.dataDirectory}-next`, "--join", n1.address, "--replaces", "n3"];
    const n4 = new NodeProcess("n4", n3.port, flags);
    cluster.nodes = [...cluster.nodes, n4];
    await n4.start();
    const client = await connect({ addresses: [n1.address] });
    try {
      await expect(client.replaceNode("n4", "n3")).rejects.toThrow("n4 has joined to replace n3");
      await eventually(
        "n4 votes in the system group",
        async () => {
          const voters = systemVotersOf(await client.status());
          return voters?.includes("n4") === true && !voters.includes("n3");
        },
        { intervalMs: POLL_MS },
      );
    } finally {
      client.close();
    }
    await shows("status", "n3: the node is down");
    expect((await run("member", "remove", n3.address, "--yes")).errors).toContain(
      "is the address of n3 and n4",
    );

    const cure = "Stop n4, which uses the address of n3, and start n3.";
    const removal = new CommandProcess(
      [...commandOf("cli"), "--addr", n1.address, "remove", "n4", "--wait", "--yes"],
      ".",
    );
    try {
      await removal.says(new RegExp(`^warning: .*${cure}`, "m"));
      await shows("doctor", "n4: was removed, but no running member can take its place");
      await shows("doctor", cure);
      expect((await run("members")).output).toMatch(/^n4 .*removed/m);
      await removal.says(new RegExp(`waiting for .*\n${cure}`));
      await n4.kill();
      await n3.start();
      expect(await removal.exitCode()).toBe(0);
    } finally {
      await removal.kill();
    }
    await shows("doctor", "ok: 0 problems, 3 of 3 nodes");
  });
});

test("a cluster grows to five nodes and shrinks again with one group", async () => {
  await withCluster({ shards: "default", groups: "auto" }, async (cluster) => {
    const { run, shows } = operatorOf(cluster);
    expect(await run("auto-split")).toMatchObject({ code: 0, output: "auto-split is on\n" });
    expect(await run("auto-split", "never")).toMatchObject({ code: 2 });
    expect(JSON.parse((await run("auto-split", "off", "--json")).output)).toEqual({
      autoSplit: false,
      changed: true,
    });
    await shows("status", "splits: only on request (auto-split is off)");
    for (const id of ["n4", "n5"]) await cluster.joiner(id).start();
    expect(cluster.node("n5").lines.join("\n")).toContain("will not split, because auto-split is off");
    expect(cluster.node("n5").lines.join("\n")).not.toContain("secret");
    await shows("status", "to use all 5 nodes");
    const refusal = { code: 1, errors: expect.stringMatching(/will split/) };
    expect(await run("auto-split", "on")).toMatchObject(refusal);
    const added = ["n4", "n5"].map((id) => cluster.node(id));
    for (const node of added) await node.kill();
    await shows("status", "splits: only on request (auto-split is off)");
    await eventually("both count as down", async () => !(await run("status")).output.includes("to use all"), {
      intervalMs: POLL_MS,
    });
    expect(await run("auto-split", "on")).toMatchObject(refusal);
    const n4 = cluster.withFlags("n4", "--join", cluster.node("n1").address, "--replaces", "n3");
    for (const { id } of added) await cluster.node(id).start();
    expect(n4.lines.join("\n")).toMatch(/--replaces has no effect/);
    await shows("status", "to use all 5 nodes");

    await run("replicas", "5");
    expect((await run("remove", "n5", "--wait", "--yes")).errors).toContain("flotilla replicas 4");
    expect((await run("remove", "n4", "--wait", "--yes")).errors).toContain("flotilla replicas 3");
    await shows("doctor", "To stay at 3 nodes, run: flotilla replicas 3. Otherwise, add 2 nodes");
    await run("replicas", "3");
    expect(await run("auto-split", "on")).toMatchObject({
      code: 0,
      output: "auto-split is on\n",
      errors: "",
    });
    await shows("doctor", "ok: 0 problems");
    await shows("status", "groups: 1,");
    const audits = cluster.nodes
      .map(({ dataDirectory }) => join(dataDirectory, AUDIT_FILE))
      .filter(existsSync);
    expect(audits.map((path) => readFileSync(path, "utf8")).join("")).toMatch(/"setAutoSplit".*"isOn":false/);
  });
});
