import { expect, test } from "bun:test";
import { type Behaviour, errorResponse } from "../../test/support/client/fake-cluster.ts";
import { connected, failureOf, kinds } from "../../test/support/client/test-client.ts";
import type { Client } from "./cluster-client.ts";

const WRITTEN: Behaviour = { kind: "boolean", value: true };

/** Starts a leaderless write whose attempts meet `faults` in turn. A node that ignores one stays silent. */
async function writeThrough(faults: readonly Behaviour[]) {
  // The request times out before a silent connection counts as lost.
  const { world, cluster, client } = await connected(5, 1, { silenceMs: 30_000 });
  await world.until(client.createKeyspace("carts", { mode: "quorum" }));
  const carts = await world.until(client.keyspace("carts"));
  const remaining = [...faults];
  for (const node of cluster.nodes) {
    node.behave(({ kind }) => {
      const behaviour = kind === "put" ? (remaining.shift() ?? WRITTEN) : "serve";
      if (behaviour === "ignore") node.behave(() => "ignore");
      return behaviour;
    });
  }
  const attempts = () => cluster.nodes.flatMap((node) => kinds(node, "put")).length;
  return { world, write: carts.put("a", "1"), attempts };
}

test.each<[string, Behaviour]>([
  ["a lost connection", "drop"],
  ["a timeout", errorResponse("TIMEOUT")],
  ["another silent node", "ignore"],
])("a leaderless write leaves a silent node after %s", async (_, first) => {
  const { world, write, attempts } = await writeThrough([first, "ignore"]);
  await world.until(write);
  expect(attempts()).toBe(3);
});

test("a leaderless write waits for the third silent node, because the cluster may be busy", async () => {
  const { world, write, attempts } = await writeThrough(["ignore", "ignore", "ignore"]);
  expect(await failureOf(world, write)).toMatchObject({ code: "TIMEOUT", outcome: "unknown" });
  expect(attempts()).toBe(3);
});

test.each([
  ["listKeyspaces", (client: Client) => client.listKeyspaces()],
  ["get", (client: Client) => client.get("a", { consistency: "stale" })],
] as const)("a %s for any node is answered, although it makes each node silent", async (kind, send) => {
  const { world, cluster, client } = await connected(3, 1);
  for (const node of cluster.nodes) node.costsMs.set(kind, 500);
  await world.until<unknown>(send(client));
  expect(cluster.nodes.flatMap((node) => kinds(node, kind))).toHaveLength(2);
});

test.each([
  ["get", (client: Client) => client.get("a")],
  ["put", (client: Client) => client.put("a", "1")],
] as const)("a %s is answered, although it makes its leader silent", async (kind, send) => {
  const { world, cluster, client } = await connected(3, 1);
  cluster.nodes[0]!.costsMs.set(kind, 500);
  await world.until<unknown>(send(client));
  expect(kinds(cluster.nodes[0]!, kind)).toHaveLength(2);
});

test("a request for any node leaves each node that stays silent", async () => {
  const { world, cluster, client } = await connected(5, 1, { silenceMs: 30_000 });
  let paused = 0;
  for (const node of cluster.nodes) {
    node.behave(({ kind }) => {
      if (kind !== "listKeyspaces" || paused === 4) return "serve";
      paused++;
      node.behave(() => "ignore");
      return "ignore";
    });
  }
  await world.until(client.listKeyspaces());
  expect(paused).toBe(4);
});
