/** Runs the real command and checks its last line and its exit code. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { nodeId } from "../../protocol/ids.ts";
import { startFakeNode } from "../../test/support/load/fake-node.ts";
import { topologyNode } from "../../test/support/topology-node.ts";

const COMMAND = join(import.meta.dir, "../../bench/load.ts");

async function load(...args: string[]): Promise<{ exitCode: number; stdout: string; stderr: string }> {
  const child = Bun.spawn([process.execPath, COMMAND, ...args], { stdout: "pipe", stderr: "pipe" });
  const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { exitCode: await child.exited, stdout, stderr };
}

async function startOneNodeCluster(works: boolean) {
  const node = await startFakeNode((request) => {
    if (request.kind === "topology") {
      const nodes = [topologyNode(nodeId("n1"), node.address)];
      const shards = [{ leader: nodeId("n1"), term: 1, replicas: [nodeId("n1")], copies: [] }];
      return { kind: "topology", topology: { version: 1, view: 1, clusterId: "c1", nodes, shards } };
    }
    if (!works) return { kind: "error", error: "UNAVAILABLE", message: "no majority", leader: undefined };
    if (request.kind === "scan") return { kind: "entries", entries: [], more: false };
    if (request.kind === "get") return { kind: "value", value: new Uint8Array(3), ageMs: 0 };
    return { kind: "boolean", value: true };
  });
  return node;
}

const SHORT = ["--seconds", "0.3", "--warmup", "0", "--clients", "4", "--keys", "50"];

test.each(["put", "get", "e", "f"])(
  "workload %s: the last line is the JSON, and the exit code is 0",
  async (workload) => {
    const node = await startOneNodeCluster(true);
    const run = await load("--addr", node.address, "--workload", workload, "--json", ...SHORT);
    node.close();
    expect(run.exitCode).toBe(0);
    const line = JSON.parse(run.stdout.trimEnd().split("\n").at(-1)!);
    expect(line).toMatchObject({ workload, protocol: "binary", clients: 4, errors: 0 });
    expect(line.ops_s).toBeGreaterThan(100);
  },
);

test("without any success the exit code is 1, and the errors are listed by name", async () => {
  const node = await startOneNodeCluster(false);
  const run = await load("--addr", node.address, ...SHORT);
  node.close();
  expect(run.exitCode).toBe(1);
  expect(run.stdout).toMatch(/UNAVAILABLE: \d+, the first: no majority/);
});

test("if the keys can't be loaded, the exit code is 1 and the reason is printed", async () => {
  const node = await startOneNodeCluster(false);
  const run = await load("--addr", node.address, "--load-keys", ...SHORT, "--clients", "1000");
  node.close();
  expect(run.exitCode).toBe(1);
  expect(run.stderr).toContain("could not load the keys; 0 of 50 are stored");
});

test("invalid arguments have exit code 2", async () => {
  const run = await load("--addr", "h:1", "--worklaod", "put");
  expect(run.exitCode).toBe(2);
  expect(run.stderr).toContain("Did you mean --workload?");
});
