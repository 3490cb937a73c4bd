import { expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import type { ShardPlace, Topology } from "../../../../protocol/messages.ts";
import { sentinelView } from "./sentinel-view.ts";

/** Node names are single letters, so a string is a list of nodes. */
function place(leader: string | null, replicas = "abc", copies = ""): ShardPlace {
  const ids = (names: string) => [...names].map(nodeId);
  return {
    leader: leader === null ? null : nodeId(leader),
    term: 1,
    replicas: ids(replicas),
    copies: ids(copies),
  };
}

test.each([
  ["the leader", [place("b")], "abcde", "", "b", "abcde"],
  ["the first group's leader", [place("c"), place("a"), place("a")], "abc", "", "c", "abc"],
  ["a member instead of a draining leader", [place("a")], "abc", "a", "b", "bc"],
  ["none during an election", [place(null)], "abc", "", "electing", "abc"],
  ["no dead leader", [place("a")], "bc", "", "electing", "bc"],
  ["no leader that is cut off", [place("a")], "a", "", "none", ""],
  ["no leader that reaches only learners", [place("a", "abcde", "de")], "ade", "", "none", ""],
  ["the leader of a group that has a majority", [place(null), place("d", "cde")], "cde", "", "d", "cde"],
] as const)("the master is %s", (_case, shards, up, draining, master, available) => {
  const nodes = [..."abcde"].map((name) => ({
    id: nodeId(name),
    address: `${name}:7001`,
    labels: {},
    standing: draining.includes(name) ? ("draining" as const) : ("member" as const),
    isUp: true,
  }));
  const topology: Topology = { version: 1, view: 1, clusterId: "1", nodes, shards };
  const view = sentinelView(topology, {
    isUp: (node) => up.includes(node),
    isSilent: (node) => node === "e",
  });
  expect(view.master?.id ?? (view.isElecting ? "electing" : "none")).toBe(master);
  expect(view.available.map(({ id }) => id).join("")).toBe(available);
  const replicas = view.master === undefined ? "" : available.replace(master, "").replace("e", "");
  expect(view.replicas.map(({ id }) => id).join("")).toBe(replicas);
});
