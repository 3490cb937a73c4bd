/** Clients that compare the answers of several nodes must find the same master. */
import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../../../protocol/ids.ts";
import type { Topology } from "../../../../protocol/messages.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { topologyNode } from "../../../../test/support/topology-node.ts";
import { clientView } from "./cluster-views.ts";

const portsIn = (reply: string): number[] =>
  Array.from(reply.matchAll(/127\.0\.0\.1(?::|\r\n:|\r\n\$\d+\r\n)(\d+)/g), ([, port]) => Number(port));

/** Checks that every reply of the node at `port` names the same master, and returns the master's port. */
async function masterAt(port: number, running: readonly MemoryNode[]): Promise<number> {
  using client = await RespClient.connect(port);
  const [master] = portsIn(await client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "any"));
  const replicas = running.map((node) => node.port).filter((one) => one !== master);
  expect(portsIn(await client.call("CLUSTER", "SLOTS"))).toEqual([master!, ...replicas]);
  const shards = await client.call("CLUSTER", "SHARDS");
  const roles = Array.from(shards.matchAll(/port\r\n:(\d+).*?(master|replica)\r\n/gs), ([, ...node]) => node);
  expect(roles).toEqual([[`${master}`, "master"], ...replicas.map((one) => [`${one}`, "replica"])]);

  // Nchan asks in a transaction.
  const replies = await client.pipeline([["MULTI"], ["CLUSTER", "INFO"], ["CLUSTER", "NODES"], ["EXEC"]]);
  const lines = replies.at(-1)!.split("\n");
  const owners = lines.filter((line) => line.endsWith(" 0-16383"));
  const id = owners[0]!.split(" ")[0]!;
  expect(portsIn(owners.join())).toEqual([master!]);
  expect(portsIn(lines.filter((line) => line.includes(`slave ${id}`)).join())).toEqual(replicas);
  expect(portsIn(await client.call("CLUSTER", "REPLICAS", id))).toEqual(replicas);

  // A load balancer may connect any client to a listed replica.
  expect(await client.call("ROLE")).toContain("master");
  expect(await client.call("INFO", "replication")).toContain("role:master");
  expect(await client.call("HELLO")).toMatch(/cluster\r\n\$4\r\nrole\r\n\$6\r\nmaster/);
  expect(await client.call("SET", "key", "value")).toBe("+OK");
  return master!;
}

function agreedMaster(running: readonly MemoryNode[]): Promise<MemoryNode> {
  return eventually("all nodes name the same master and replicas", async () => {
    const masters = await Promise.all(running.map(({ port }) => masterAt(port, running)));
    return running.find(({ port }) => masters.every((master) => master === port));
  });
}

test.each([1, 4])(
  "all nodes of %d groups name Sentinel's master, also after one has stopped",
  async (groups) => {
    let running = await startMemoryNodes(3, { preset: "cluster", shards: 4, groups });
    try {
      const master = await agreedMaster(running);
      running = running.filter((node) => node !== master);
      await master.node.stop();
      await agreedMaster(running);
    } finally {
      await Promise.all(running.map(({ node }) => node.stop()));
    }
  },
);

test.skipIf(Bun.which("redis-cli") === null)(
  "redis-cli --cluster check passes with several groups",
  async () => {
    const running = await startMemoryNodes(3, { preset: "cluster", shards: 4, groups: 4 });
    try {
      await agreedMaster(running);
      await eventually("the check passes", async () => {
        const check = Bun.spawn(["redis-cli", "--cluster", "check", `127.0.0.1:${running[0]!.port}`]);
        expect(await check.stdout.text()).toContain("All nodes agree about slots configuration.");
        return (await check.exited) === 0;
      });
    } finally {
      await Promise.all(running.map(({ node }) => node.stop()));
    }
  },
);

const NODES = ["n1", "n2", "n3"].map(nodeId);

interface Situation {
  readonly leader: string | null;
  readonly down?: readonly string[];
  readonly silent?: string;
  readonly draining?: string;
  readonly groups?: readonly number[];
}

test.each<[string, Situation, string]>([
  ["the leader", { leader: "n2" }, "n2 n2 n2"],
  ["the first node during an election", { leader: null }, "n1 n1 n1"],
  ["another node if the leader is dead", { leader: "n1", down: ["n1"] }, "n2 n2"],
  ["another node if the leader hangs", { leader: "n1", silent: "n1" }, "n2 n2"],
  ["no hanging node during an election", { leader: null, silent: "n1" }, "n2 n2"],
  ["another node if the leader is draining", { leader: "n1", draining: "n1" }, "n2 n2 n2"],
  ["themselves without a majority", { leader: "n1", down: ["n1", "n2"] }, "n3"],
  ["the leader with several groups", { leader: "n2", groups: [0, 1] }, "n2 n2 n2"],
])("the working nodes name %s", (_case, { leader, down = [], silent, draining, groups = [0] }, masters) => {
  const place = { leader: leader === null ? null : nodeId(leader), term: 1, replicas: NODES, copies: [] };
  const topology: Topology = {
    version: 1,
    view: 1,
    clusterId: "c",
    nodes: NODES.map((id) => ({
      ...topologyNode(id, `${id}:7001`),
      standing: id === draining ? "draining" : "member",
    })),
    shards: [place, place],
    groups,
  };
  const health = { isUp: (id: NodeId) => !down.includes(id), isSilent: (id: NodeId) => id === silent };
  const working = NODES.filter((id) => health.isUp(id) && !health.isSilent(id));
  const named = working.map((self) => clientView(topology, "forward", self, health).shards[0]!.leader);
  expect(named.join(" ")).toBe(masters);
});
