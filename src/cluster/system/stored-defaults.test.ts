import { expect, test } from "bun:test";
import { THIS_LEVEL, THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { keyspaceId } from "../../../protocol/ids.ts";
import { oneGroup, oneGroupAtLevel9, reported } from "../../../test/support/group-metadata.ts";
import type { ClusterMetadata, SystemCommand } from "./cluster-metadata.ts";
import { isAutoSplitOn } from "./stored-defaults.ts";
import { applied } from "./system-machine.ts";

const OLD = oneGroupAtLevel9(3);
const OFF: SystemCommand = { kind: "setAutoSplit", isOn: false };
const ON: SystemCommand = { kind: "setAutoSplit", isOn: true };
const LEADERLESS = { read: "one", write: "one", conflicts: "lww" } as const;

const after = (metadata: ClusterMetadata, ...commands: SystemCommand[]) => commands.reduce(applied, metadata);
const pinned = (metadata: ClusterMetadata) => reported(metadata, 0, 64, { isPinned: true });
const create = (name: string, options = {}): SystemCommand => ({
  kind: "createKeyspace",
  name,
  token: 1,
  ...options,
});

/** Only n2 has `--keep-redelivery-off`. */
function raise(...keepRedeliveryOff: string[]): SystemCommand {
  const programs = { n1: THIS_PROGRAM, n2: { ...THIS_PROGRAM, keepRedeliveryOff }, n3: THIS_PROGRAM };
  return { kind: "raiseLevel", to: THIS_LEVEL, programs };
}

function redeliveryIn({ keyspaces }: ClusterMetadata): Record<string, boolean | undefined> {
  const created = keyspaces.live.map(({ name, redeliver }) => [name, redeliver]);
  return { default: keyspaces.defaultRedeliver, ...Object.fromEntries(created) };
}

test("a new cluster redelivers, unless a keyspace is created or changed otherwise", () => {
  const metadata = after(
    oneGroup(3),
    ...[create("a"), create("b"), create("c", { redeliver: false }), create("q", { quorum: LEADERLESS })],
    { kind: "setRedelivery", id: keyspaceId(2), isOn: false },
  );
  expect(redeliveryIn(metadata)).toEqual({ default: true, a: true, b: false, c: false, q: undefined });
});

test("below level 10, the commands store what 0.9.0 stores", () => {
  const metadata = after(
    OLD,
    create("a"),
    create("b", { redeliver: false }),
    create("c", { redeliver: true }),
  );
  const off = after(
    metadata,
    { kind: "setRedelivery", isOn: false },
    { kind: "setRedelivery", id: keyspaceId(3), isOn: false },
  );
  expect(JSON.stringify(off)).not.toMatch(/redeliver|autoSplit/i);
});

test("the rise turns redelivery on, except where a node keeps it off", () => {
  const before = after(
    OLD,
    create("1"),
    create("2"),
    create("3", { redeliver: true }),
    create("q", { quorum: LEADERLESS }),
  );
  const raised = after(before, raise("2", "3"));
  expect(redeliveryIn(raised)).toEqual({ default: true, 1: true, 2: false, 3: true, q: undefined });
  expect(raised.keyspaces.version).toBeGreaterThan(before.keyspaces.version);
  for (const name of ["0", "default"])
    expect(redeliveryIn(after(OLD, raise(name)))).toEqual({ default: false });
});

test("the rise ignores the stored program of a former member, of which a replica of 0.9.0 has lost a part", () => {
  const programs = { n4: { ...THIS_PROGRAM, keepRedeliveryOff: ["0"] } };
  expect(redeliveryIn(after(OLD, { kind: "notePrograms", programs }, raise()))).toEqual({ default: true });
});

test.each<[string, ClusterMetadata, boolean]>([
  ["one group", OLD, false],
  ["one group, and auto-split turned on", after(OLD, OFF, ON), true],
  ["a pinned group, and auto-split turned on", pinned(after(OLD, OFF, ON)), false],
  ["several groups", reported(OLD, 32, 64), true],
  ["several groups, and auto-split turned off", reported(after(OLD, OFF), 32, 64), false],
])("auto-split before and after the rise with %s", (_, before, isOn) => {
  const raised = after(before, raise());
  expect([isAutoSplitOn(before), raised.autoSplit]).toEqual([isOn, isOn]);
  expect(isAutoSplitOn(after(raised, ON))).toBe(true);
});

test("a pin that is reported after the rise has no effect", () => {
  expect(pinned(oneGroup(3)).shards[0]!.isPinned).toBeUndefined();
});

test.each([undefined, false])("a backup with redelivery %p", (redeliver) => {
  const keyspaces = [{ id: keyspaceId(1), name: "a", mode: "raft", redeliver } as const];
  const catalog = {
    shards: 64,
    isPinned: false,
    nextKeyspace: keyspaceId(2),
    keyspaces,
    users: [],
    libraries: [],
    defaultRedeliver: redeliver,
  };
  const restored = after(
    oneGroup(3),
    { kind: "beginRestore", token: 1, timeMs: 1 },
    { kind: "restoreKeyspaces", token: 1, catalog },
  );
  expect(redeliveryIn(restored)).toEqual({ default: redeliver ?? true, a: redeliver ?? true });
});
