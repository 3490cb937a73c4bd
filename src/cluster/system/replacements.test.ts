import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { oneGroup } from "../../../test/support/group-metadata.ts";
import { faultOf, replacedBy, type SystemCommand } from "./cluster-metadata.ts";
import { dumpMetadata, storedMetadataSchema } from "./system-encoding.ts";
import { applied } from "./system-machine.ts";

const join = (node: string, replaces: string): SystemCommand => ({
  kind: "admit",
  node: nodeId(node),
  incarnation: node,
  address: `${node}:2`,
  labels: {},
  replaces: nodeId(replaces),
});
const remove = (node: string, successor?: string): SystemCommand => ({
  kind: "changeState",
  node: nodeId(node),
  state: "removed",
  successor: successor === undefined ? "" : nodeId(successor),
});
const OFF: SystemCommand = { kind: "setAutoSplit", isOn: false };
const pending = applied(oneGroup(3), join("n4", "n3"));
const UNFINISHED = "n4 has joined to replace n3;";

test.each<[string, SystemCommand, string]>([
  ["an unknown node", join("n5", "n9"), "there is no node n9 to replace; the members are n1, n2, n3, n4"],
  ["a property of objects", join("n5", "constructor"), "there is no node constructor"],
  ["the new node itself", join("n5", "n5"), "there is no node n5"],
  ["a node that another one replaces", join("n5", "n3"), UNFINISHED],
  ["a node that replaces another one", join("n5", "n4"), UNFINISHED],
  ["a node by another than its successor", remove("n3", "n1"), UNFINISHED],
])("the cluster refuses to replace %s", (_, command, fault) => {
  expect(faultOf(pending, command)).toStartWith(fault);
});

test("a replacement ends with the removal of either node", () => {
  expect(replacedBy(pending.nodes, "n4")).toBe(nodeId("n3"));
  for (const end of [remove("n3", "n4"), remove("n3"), remove("n4")])
    expect(replacedBy(applied(pending, end).nodes, "n4")).toBeUndefined();
  const done = applied(pending, remove("n3", "n4"));
  expect(faultOf(done, join("n5", "n3"))).toBe("n3 is already removed; join without --replaces");
  expect(faultOf(done, join("n5", "n4"))).toBeUndefined();
});

test("a member that joins again keeps what it replaces", () => {
  expect(applied(pending, join("n4", "n3"))).toBe(pending);
  expect(replacedBy(applied(pending, join("n1", "n2")).nodes, "n1")).toBeUndefined();
});

test("a snapshot has the replacement and the setting, and a restore of a backup keeps both", () => {
  const restoring = applied(applied(pending, OFF), { kind: "beginRestore", token: 1, timeMs: 1 });
  expect(storedMetadataSchema(dumpMetadata(restoring), "metadata")).toMatchObject({
    autoSplit: false,
    nodes: { n4: { replaces: "n3" } },
    restore: { isRunning: true },
  });
});

test("a log entry that swaps a node and its replacement still applies, as in earlier versions", () => {
  expect(applied(pending, remove("n4", "n3")).nodes.n4?.state).toBe("removed");
});
