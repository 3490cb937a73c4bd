import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { bunTransport } from "../../env/bun-transport.ts";
import { metadataOfJoined, resolveSeeds } from "./joining.ts";

test("a host name is resolved to all its addresses, each once", async () => {
  const names: Record<string, readonly string[]> = {
    store: ["10.0.0.1", "10.0.0.2", "fd00::3"],
    other: ["10.0.0.2"],
  };
  const resolve = async (host: string): Promise<readonly string[]> => names[host] ?? [host];
  const seeds = ["10.0.0.9:7001", "store:7001", "other:7001", "other:7002", "[::1]:7001"];
  expect(await resolveSeeds({ resolve }, seeds)).toEqual([
    ...["10.0.0.9:7001", "10.0.0.1:7001", "10.0.0.2:7001", "[fd00::3]:7001"],
    ...["10.0.0.2:7002", "[::1]:7001"],
  ]);
});

test("an unknown host name is kept, so that the attempt to connect reports it", async () => {
  const { resolve } = bunTransport();
  expect(await resolve("nowhere.invalid")).toEqual(["nowhere.invalid"]);
  expect(await resolve("127.0.0.1")).toEqual(["127.0.0.1"]);
  expect(await resolve("::1")).toEqual(["::1"]);
  const local = await resolve("localhost");
  expect(local.length).toBeGreaterThan(0);
  for (const address of local) expect(["127.0.0.1", "::1"]).toContain(address);
});

test("the first metadata of a new node says which node it replaces", () => {
  const [n1, n2] = [nodeId("n1"), nodeId("n2")];
  const nodes = [n1, n2].map((id) => ({ id, address: `${id}:7001` }));
  const cluster = { clusterId: "aa", nodes, shards: 4, replicas: 3, virtualNodes: 20 };
  const facts = metadataOfJoined(
    { ...cluster, requires: [], explanation: "" },
    { node: n2, replaces: n1 },
  ).nodes;
  expect([facts[n1]!.replaces, facts[n2]!.replaces]).toEqual([undefined, n1]);
});
