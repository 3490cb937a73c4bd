import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { PeerDirectory } from "./peer-directory.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"].map(nodeId) as [never, never, never];

function setUp() {
  const logged: string[] = [];
  const directory = new PeerDirectory(n1, { warn: (message) => void logged.push(message) });
  const update = (nodes: Readonly<Record<string, readonly string[]>>, isRemoved = false) =>
    directory.update({
      connected: Object.keys(nodes).map((id) => ({ id: nodeId(id), address: "", state: "member" })),
      addressesOf: (id) => nodes[id]!,
      isRemoved,
    });
  const known = () => [...directory.addresses].map(([id, all]) => [id, all.map(({ port }) => port)]);
  return { directory, known, logged, update };
}

test("the directory has the valid addresses of all other nodes", () => {
  const { known, update } = setUp();
  update({ n1: ["a:1"], n2: ["b:2", "no address", "b:3"], n3: ["c:4"] });
  expect(known()).toEqual([
    [n2, [2, 3]],
    [n3, [4]],
  ]);
  update({ n1: ["a:1"], n3: ["c:5"] });
  expect(known()).toEqual([[n3, [5]]]);
});

test("a removed node stops connecting once every peer refuses it, and logs that once", () => {
  const { directory, known, logged, update } = setUp();
  const nodes = { n1: ["a:1"], n2: ["b:2"], n3: ["c:3"] };
  directory.refusedAsRemoved(n2, "n1 was removed from the cluster");
  update(nodes, true);
  expect(known()).toHaveLength(2);
  directory.refusedAsRemoved(n3, "n1 was removed from the cluster");
  update(nodes, true);
  expect(known()).toEqual([]);
  expect(logged).toEqual(["n1 was removed from the cluster; this node stops once other nodes hold its data"]);
  directory.connected(n3);
  update(nodes, true);
  expect(known()).toHaveLength(2);
});
