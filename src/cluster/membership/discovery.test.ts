import { expect, test } from "bun:test";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { ASK_TOPOLOGY, type PeerStatus } from "../../../protocol/messages.ts";
import { topologyNode } from "../../../test/support/topology-node.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { seededRandom } from "../../lib/prng.ts";
import { Discovery } from "./discovery.ts";
import type { Membership } from "./membership.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];

/** Node n1, which knows n2. */
function setUp() {
  const asked: NodeId[] = [];
  const heard: string[] = [];
  const dialled: string[] = [];
  let connected = true;
  const clock = new VirtualClock();
  const status = (): PeerStatus[] => [
    {
      id: n2,
      address: "n2:7001",
      connected,
      lastHeardMs: null,
      sentBytes: 0,
      receivedBytes: 0,
      state: "alive",
    },
  ];
  const discovery = new Discovery({
    env: {
      clock,
      random: seededRandom(1),
      transport: {
        listen: () => Promise.reject(new Error("connection refused")),
        connect: (host, port) => {
          dialled.push(`${host}:${port}`);
          throw new Error("there is no network");
        },
        resolve: async (host) => [host],
      },
    },
    self: n1,
    peers: {
      status,
      forward: (node, request, sink: ReplySink, id) => {
        expect(request).toBe(ASK_TOPOLOGY);
        asked.push(node);
        const nodes = [topologyNode(n2, "n2:7001")];
        sink.reply(id, {
          kind: "topology",
          topology: { version: 1, view: 1, clusterId: "aa", nodes, shards: [] },
        });
      },
    },
    membership: {
      metadata: { clusterId: "aa" },
      nodes: [n1, n2].map((id) => ({ id, address: `${id}:7001`, state: "member" })),
      addressesOf: (id: string) => [`${id}:7001`],
      hearOf: (clusterId: string) => void heard.push(clusterId),
    } as unknown as Membership,
    seeds: ["seed:7001"],
    onFatal: () => {},
  });
  return { discovery, asked, heard, dialled, lose: () => (connected = false), clock };
}

test("after an unknown node tried to connect, the others are asked once for the topology", () => {
  const { discovery, asked, heard } = setUp();
  discovery.tick();
  expect(asked).toEqual([]);
  discovery.metUnknownNode();
  discovery.tick();
  discovery.tick();
  expect(asked).toEqual([n2]);
  expect(heard).toEqual(["aa"]);
});

test("a node without connections asks at all addresses that it ever knew", () => {
  const { discovery, dialled, lose } = setUp();
  for (let tick = 0; tick < 10; tick++) discovery.tick();
  lose();
  discovery.tick();
  discovery.tick();
  expect(dialled).toEqual([]);
  discovery.tick();
  expect(["seed:7001", "n2:7001"]).toContain(dialled[0]!);
});
