import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { awaitsReplicas } from "./succession.ts";

/** Each letter is a node. The node "s" asks, and has not been ready since its start. */
function awaits(
  nodes: Record<string, object>,
  { down, system, data }: Record<"down" | "system" | "data", string>,
) {
  const group = (voters: string) => ({ voters: [...voters].map(nodeId), outgoing: [] });
  const entries = Object.entries({ a: {}, b: {}, c: {}, s: {}, ...nodes });
  return awaitsReplicas({
    self: nodeId("s"),
    wasReady: false,
    nodes: Object.fromEntries(
      entries.map(([id, node]) => [id, { address: id, labels: {}, state: "member", successor: "", ...node }]),
    ),
    isUp: (id) => !down.includes(id),
    replicas: 3,
    systemGroup: group(system),
    dataGroups: [group(data)],
  });
}

const removed = (successor = "") => ({ state: "removed", successor });

test.each([
  ["--replaces", { s: { replaces: "c" } }],
  ["the command replace", { c: removed("s") }],
  ["its address", { c: removed(), s: { address: "c" } }],
  ["a failed replacement", { c: removed("d"), d: {}, s: { replaces: "d" } }],
  ["two failed replacements", { c: removed("d"), d: removed("e"), e: {}, s: { replaces: "e" } }],
])("a successor through %s waits until every group has replaced the lost node", (_, nodes) => {
  expect(awaits(nodes, { down: "cde", system: "abs", data: "abc" })).toBe(true);
  expect(awaits(nodes, { down: "cde", system: "abc", data: "abs" })).toBe(true);
  expect(awaits(nodes, { down: "cde", system: "abs", data: "abs" })).toBe(false);
});

test("a spare node and the replacement of a running node do not wait", () => {
  expect(awaits({}, { down: "c", system: "abc", data: "abc" })).toBe(false);
  expect(awaits({ s: { replaces: "c" } }, { down: "", system: "abc", data: "abc" })).toBe(false);
});

test("a successor waits to fill groups that have shrunk, but not for a vote that it cannot get", () => {
  const nodes = { c: removed(), s: { address: "c" } };
  expect(awaits(nodes, { down: "c", system: "abs", data: "ab" })).toBe(true);
  expect(awaits(nodes, { down: "c", system: "a", data: "abs" })).toBe(true);
  expect(awaits(nodes, { down: "bc", system: "a", data: "as" })).toBe(false);
});

test("a node does not inherit a replacement that was cancelled", () => {
  const nodes = { d: { ...removed(), replaces: "c" }, s: { address: "d" } };
  expect(awaits(nodes, { down: "cd", system: "acs", data: "acs" })).toBe(false);
});
