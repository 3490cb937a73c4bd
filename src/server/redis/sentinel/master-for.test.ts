import { expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import { masterFor } from "./master-for.ts";

const NODES = Array.from({ length: 9 }, (_, i) => ({ id: nodeId(`n${i + 1}`) }));
const HOSTS = Array.from({ length: 1_800 }, (_, i) => `10.0.${i >> 8}.${i & 255}`);

test("consecutive addresses spread evenly", () => {
  const clients = Map.groupBy(HOSTS, (host) => masterFor(NODES, `${host}:1`));
  for (const node of NODES) expect(clients.get(node)!.length).toBeWithin(160, 240);
});

test("all connections of a host get one node, in any order of the nodes", () => {
  for (const host of HOSTS.slice(0, 50)) {
    const master = masterFor(NODES, `${host}:40000`);
    expect(masterFor(NODES, `${host}:40001`)).toBe(master);
    expect(masterFor(NODES, `[::ffff:${host}]:40002`)).toBe(master);
    expect(masterFor(NODES.toReversed(), `${host}:40000`)).toBe(master);
  }
});

test("IPv6 hosts are told apart by their last group, and not by their ports", () => {
  const masters = (port: number) =>
    HOSTS.slice(0, 100).map((_, i) => masterFor(NODES, `[fd00::${i}]:${port}`));
  expect(new Set(masters(1)).size).toBe(NODES.length);
  expect(masters(2)).toEqual(masters(1));
});

test("a missing node moves only its own clients, to all other nodes", () => {
  const rest = NODES.slice(1);
  const moved = HOSTS.filter((host) => masterFor(NODES, `${host}:1`) !== masterFor(rest, `${host}:1`));
  expect(moved).toEqual(HOSTS.filter((host) => masterFor(NODES, `${host}:1`) === NODES[0]));
  expect(new Set(moved.map((host) => masterFor(rest, `${host}:1`))).size).toBe(rest.length);
});

test("the choice is the same in every version", () => {
  expect(
    HOSTS.slice(0, 8)
      .map((host) => masterFor(NODES, `${host}:1`)!.id)
      .join(" "),
  ).toBe("n1 n2 n8 n2 n6 n5 n9 n5");
});
