import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { memberAt } from "../settings/config.ts";
import { localClusterIn } from "./local-cluster.ts";
import { type Identity, readIdentity, writeIdentity } from "./membership/identity.ts";

const fs = () => new MemoryFileSystem();

/** The identity of a node that was created with others, or joined. */
function identityOf(files: MemoryFileSystem, id: string, created: readonly string[]): Identity {
  const members = created.map((name) => memberAt(nodeId(name), "127.0.0.1", 7000 + Number(name.slice(1))));
  const dataDirectory = `data/${id}`;
  files.makeDirectory(dataDirectory);
  const seeds = created.length === 0 ? { seeds: ["127.0.0.1:7001"] } : {};
  const config = {
    id: nodeId(id),
    host: "127.0.0.1",
    port: 7001,
    dataDirectory,
    members,
    logLevel: "info",
  } as const;
  return readIdentity({ fs: files, random: seededRandom(Number(id.slice(1))) }, { ...config, ...seeds })
    .identity;
}

/** `identity`, once it knows the states of the cluster's nodes. */
function knowing(
  identity: Identity,
  version: number,
  states: Readonly<Record<string, "member" | "removed">>,
): Identity {
  const nodes = Object.fromEntries(
    Object.entries(states).map(([id, state]) => {
      return [id, { address: `127.0.0.1:700${id.slice(1)}`, labels: {}, state, successor: "" as NodeId }];
    }),
  );
  return {
    ...identity,
    metadata: { ...identity.metadata, version, clusterId: "aa", settings: identity.settings, nodes },
  };
}

test("a directory without nodes has no cluster", () => {
  const files = fs();
  expect(localClusterIn(files, "data")).toBeUndefined();
  files.makeDirectory("data/photos");
  expect(localClusterIn(files, "data")).toBeUndefined();
});

test("a cluster that is still being created has all nodes of the list", () => {
  const files = fs();
  writeIdentity(files, "data/n2", identityOf(files, "n2", ["n1", "n2", "n3"]));
  const cluster = localClusterIn(files, "data")!;
  expect(cluster).toMatchObject({ isCreated: false, isAsCreated: true });
  expect(cluster.nodes.map(({ id, address, directory }) => [id, address, directory])).toEqual([
    [nodeId("n1"), "127.0.0.1:7001", undefined],
    [nodeId("n2"), "127.0.0.1:7002", "data/n2"],
    [nodeId("n3"), "127.0.0.1:7003", undefined],
  ]);
});

test("nodes that joined belong to it, and removed ones only while they may be needed", () => {
  const files = fs();
  const created = ["n1", "n2", "n3"];
  const now = { n1: "member", n2: "removed", n3: "removed", n4: "member", n5: "member" } as const;
  writeIdentity(files, "data/n1", knowing(identityOf(files, "n1", created), 9, now));
  const before = { n1: "member", n2: "member", n3: "member" } as const;
  writeIdentity(files, "data/n2", {
    ...knowing(identityOf(files, "n2", created), 5, before),
    isRemoved: true,
  });
  writeIdentity(files, "data/n3", knowing(identityOf(files, "n3", created), 5, before));
  writeIdentity(files, "data/n4", knowing(identityOf(files, "n4", []), 8, now));
  // A node of its own that lies beside them, and one that can't be read.
  writeIdentity(files, "data/n7", identityOf(files, "n7", ["n7"]));
  files.makeDirectory("data/n8");
  files.writeFile("data/n8/identity.json", utf8("damaged"));
  const cluster = localClusterIn(files, "data")!;
  expect(cluster).toMatchObject({ isCreated: true, isAsCreated: false });
  expect(cluster.nodes.map(({ id, directory }) => [String(id), directory])).toEqual([
    ["n1", "data/n1"],
    ["n3", "data/n3"],
    ["n4", "data/n4"],
    ["n5", undefined],
  ]);
});

test("a stopped node is displaced by the node that took its address, before and after its removal", () => {
  const created = ["n1", "n2", "n3"];
  const before = { n1: "member", n2: "member", n3: "member" } as const;
  for (const state of ["member", "removed"] as const) {
    const files = fs();
    const n1 = knowing(identityOf(files, "n1", created), 9, { ...before, n2: state, n4: "member" });
    const { nodes } = n1.metadata;
    const metadata = { ...n1.metadata, nodes: { ...nodes, n4: { ...nodes.n4!, address: "127.0.0.1:7002" } } };
    writeIdentity(files, "data/n1", { ...n1, metadata });
    writeIdentity(files, "data/n2", knowing(identityOf(files, "n2", created), 5, before));
    writeIdentity(files, "data/n4", { ...identityOf(files, "n4", []), metadata });
    const cluster = localClusterIn(files, "data")!;
    expect(cluster.nodes.map(({ id }) => String(id))).toEqual(["n1", "n3", "n4"]);
    expect(cluster.displaced).toMatchObject([
      { id: "n2", directory: "data/n2", by: "n4", isRemoved: state === "removed" },
    ]);
  }
});
