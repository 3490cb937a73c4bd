import { expect, test } from "bun:test";
import { keyspaceId, nodeId } from "../../../protocol/ids.ts";
import { type ClusterMetadata, faultOf, NO_METADATA, type SystemCommand } from "./cluster-metadata.ts";
import type { Catalog } from "./restore-commands.ts";
import { dumpMetadata, restoreMetadata, storedMetadataSchema } from "./system-encoding.ts";
import { applied } from "./system-machine.ts";

const EMPTY: ClusterMetadata = {
  ...NO_METADATA,
  clusterId: "c1",
  settings: { shards: 4, replicas: 3, virtualNodes: 1 },
};
const QUORUM = { read: "quorum", write: "quorum", conflicts: "lww" } as const;
const catalog: Catalog = {
  shards: 4,
  isPinned: false,
  nextKeyspace: keyspaceId(5),
  keyspaces: [
    { id: keyspaceId(2), name: "carts", mode: "quorum", quorum: QUORUM },
    { id: keyspaceId(3), name: "orders", mode: "raft" },
  ],
  users: [],
  libraries: [],
};
const recovery = (timeMs: number, ...lost: string[]): SystemCommand => ({
  kind: "noteRecovery",
  lost: lost.map(nodeId),
  timeMs,
});
const attempt = (token: number): SystemCommand[] => [
  { kind: "beginRestore", token, timeMs: 1000 },
  { kind: "restoreKeyspaces", token, catalog },
];
const after = (...commands: SystemCommand[]): ClusterMetadata => commands.reduce(applied, EMPTY);

test("each recovery raises the epoch once, also if the clock is behind", () => {
  expect(after(recovery(1000, "n2"), recovery(2000, "n2")).epoch).toBe(1000);
  expect(after(recovery(1000, "n2"), recovery(500, "n2", "n3")).epoch).toBe(1001);
});

test("a restore cannot finish after a recovery, which may have lost its writes", () => {
  const finish = { kind: "finishRestore", token: 1, catalog } as const;
  expect(faultOf(after(...attempt(1)), finish)).toBeUndefined();
  expect(faultOf(after(...attempt(1), recovery(2000, "n2")), finish)).toContain("recovered");
});

test("keyspaces keep their numbers, except leaderless ones in a second attempt", () => {
  const idsOf = ({ keyspaces }: ClusterMetadata) => keyspaces.live.map(({ name, id }) => `${name} ${id}`);
  expect(idsOf(after(...attempt(1)))).toEqual(["carts 2", "orders 3"]);
  expect(idsOf(after(...attempt(1), ...attempt(2)))).toEqual(["orders 3", "carts 5"]);
});

test("the epoch and a running restore survive a snapshot", () => {
  const metadata = after(recovery(10, "n2"), ...attempt(1));
  expect(restoreMetadata(storedMetadataSchema(dumpMetadata(metadata), "metadata"))).toMatchObject({
    epoch: 1000,
    lostNodes: ["n2"],
    restore: { token: 1, isRunning: true },
  });
});
