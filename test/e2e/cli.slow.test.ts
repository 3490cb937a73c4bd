/** `bun run cli` as a shell runs it: its output and exit codes. */
import { expect, test } from "bun:test";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLI, cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";

test("a command that prints nothing does not change the file that its output is appended to", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-cli-"));
  try {
    const path = join(directory, "out");
    writeFileSync(path, "kept\n");
    const file = openSync(path, "a");
    const child = Bun.spawn([process.execPath, CLI, "gett", "k"], {
      stdin: "ignore",
      stdout: file,
      stderr: "ignore",
    });
    expect(await child.exited).toBe(2);
    closeSync(file);
    expect(readFileSync(path, "utf8")).toBe("kept\n");
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a slow reader gets a long reply completely, and once", async () => {
  await withCluster({ nodes: 1, shards: 1 }, async (cluster) => {
    const value = Array.from({ length: 20_000 }, (_, i) => i).join(",");
    await (await cluster.connect()).put("k", value);
    const command = `"${process.execPath}" "${CLI}" --addr ${cluster.addresses().join()} get k | (sleep 0.3; cat)`;
    for (let round = 0; round < 3; round++) {
      const child = Bun.spawn(["sh", "-c", command], {
        stdin: "ignore",
        stdout: "pipe",
        timeout: HANGING_WAIT_MS,
      });
      expect((await child.stdout.text()) === `"${value}"\n`).toBe(true);
    }
  });
});

test("put, get and status, with a majority and without", async () => {
  await withCluster({ shards: 4 }, async (cluster) => {
    const [left, ...others] = cluster.nodes as [(typeof cluster.nodes)[0], ...(typeof cluster.nodes)[0][]];
    const at = cluster.addresses([left]);
    expect(await cli(at, "put", "k", "v")).toMatchObject({ code: 0, errors: "" });
    expect(await cli(at, "get", "k")).toMatchObject({ code: 0, output: '"v"\n' });
    const got = await cli(at, "get", "k", "--json");
    expect(JSON.parse(got.output)).toEqual({ found: true, value: "v" });
    expect(await cli(at, "get", "none")).toMatchObject({ code: 1, output: "(nil)\n" });
    expect((await cli(at, "pud", "k", "v")).code).toBe(2);
    expect((await cli(at, "put", "k")).code).toBe(2);

    const healthy = await cli(at, "status");
    expect(healthy.code).toBe(0);
    for (const { id, address } of cluster.nodes) {
      expect(healthy.output).toContain(id);
      expect(healthy.output).toContain(address);
    }
    const json = JSON.parse((await cli(at, "status", "--json")).output);
    expect(json.shards).toHaveLength(4);
    expect(json.available).toBe(1);

    await Promise.all(others.map((node) => node.kill("SIGKILL")));
    const broken = await cli(at, "status", "--json");
    expect(broken.code).toBe(1);
    // The leader steps down only after an election timeout without followers. The last node also takes longer
    // to declare the others dead, since its own connection may be the broken one.
    await eventually(
      "status says that nothing is available",
      async () => {
        const { code, output } = await cli(at, "status", "--json");
        const { nodes, available } = JSON.parse(output);
        return (
          code === 1 &&
          available === 0 &&
          nodes
            .map((node: { state: string }) => node.state)
            .sort()
            .join() === "alive,dead,dead"
        );
      },
      { intervalMs: 500 },
    );
    const refused = await cli(at, "put", "k", "w", "--timeout", "1000");
    expect(refused.code).toBe(1);
    expect(refused.errors).toMatch(
      /^error: put of "k" failed.*this node reaches no majority .* n1 waits for 1 of n2 .*nothing was changed/,
    );

    await left.kill("SIGKILL");
    const unreachable = await cli(at, "get", "k", "--timeout", "1000");
    expect(unreachable.code).toBe(1);
    expect(unreachable.errors).toContain("Is a node running there?");
  });
});

test("commands on members, leaders and logs", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    const at = cluster.addresses();
    const members = JSON.parse((await cli(at, "members", "--json")).output);
    expect(members).toMatchObject({ groups: 3, changing: 0 });
    expect(members.members.map(({ node, votes }: { node: string; votes: number }) => [node, votes])).toEqual([
      ["n1", 3],
      ["n2", 3],
      ["n3", 3],
    ]);
    expect((await cli(at, "members")).output).toContain("learner in");
    expect(await cli(at, "transfer-leader", "n2", "1")).toMatchObject({ code: 0, output: "OK\n" });
    const log = await cli(at, "log", "1", cluster.node("n2").address);
    expect(log.output).toMatch(/^shard 1 on n2: leader in term \d+, leader n2\n/);
    expect(log.output).toContain("voters n1, n2, n3");
    expect(JSON.parse((await cli(at, "log", "--limit", "2", "--json")).output)).toMatchObject({ shard: -1 });

    expect((await cli(at, "drain")).code).toBe(2);
    expect((await cli(at, "replace", "n1")).code).toBe(2);
    expect((await cli(at, "log", "one")).code).toBe(2);
    const refused = await cli(at, "remove", "n4");
    expect(refused).toMatchObject({ code: 1 });
    expect(refused.errors).toContain("there is no node n4");
    await cluster.joiner("n4").start();
    await eventually(
      "n4 is a node",
      async () => {
        const { members: rows } = JSON.parse((await cli(at, "members", "--json")).output);
        return rows.some(({ node }: { node: string }) => node === "n4");
      },
      { intervalMs: 500 },
    );
    expect((await cli(at, "replace", "n3", "n4")).code).toBe(0);
    await eventually(
      "n4 has replaced n3",
      async () => {
        const { members: rows } = JSON.parse((await cli(at, "members", "--json")).output);
        const has = (node: string) => rows.find((row: { node: string }) => row.node === node);
        return has("n3") === undefined && has("n4").votes >= 2;
      },
      { intervalMs: 500 },
    );
    expect((await cli(at, "drain", "n4", "--yes")).code).toBe(0);
    expect((await cli(at, "drain", "n4", "--undo")).code).toBe(0);
  });
});
