import { expect, test } from "bun:test";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { checkRemovals } from "./removals.ts";

/** The remedies after the removal of n4, which has the address of n3. */
function remedies({ members = 3, down = ["n3"], holds = false, votes = false }): string[] {
  const system = { shard: -1, role: "leader", voters: ["n1", "n2", votes ? "n4" : "n3"], outgoing: [] };
  const nodes = ["n4", ...["n1", "n2", "n3", "n5"].slice(0, members)].map((id) => ({
    id,
    address: id === "n4" ? "n3" : id,
    standing: id === "n4" ? "removed" : "member",
    status: down.includes(id) ? null : { shards: id === "n1" ? [system] : [] },
  }));
  const shards = [{ lag: holds ? [{ node: "n4" }] : [] }];
  const status = { nodes, shards, redundancy: { replicas: 3 } } as unknown as ClusterStatus;
  return Array.from(checkRemovals(status), ({ remedy }) => remedy);
}

const orReplace = (node: string): string => `If ${node} is lost, join a new node with --replaces ${node}.`;
const SWAP = `Stop n4, which uses the address of n3, and start n3. ${orReplace("n3")}`;

test.each<[string, Parameters<typeof remedies>[0], string[]]>([
  ["keeps only its vote", { votes: true }, [SWAP]],
  ["keeps replicas", { holds: true }, [SWAP]],
  ["was stopped", { votes: true, down: ["n3", "n4"] }, [`Start n3. ${orReplace("n3")}`]],
  ["is needed for the majority", { votes: true, down: ["n2", "n3"] }, [`Start n2. ${orReplace("n2")}`]],
  ["moves its replicas to a spare", { members: 4, holds: true, votes: true }, []],
  ["waits for no member", { holds: true, down: [] }, []],
])("the remedy for a removed node that %s", (_, cluster, expected) => {
  expect(remedies(cluster)).toEqual(expected);
});
